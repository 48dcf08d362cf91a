//! The open and cut links, as all proxies see them.

use std::collections::BTreeSet;

use parking_lot::RwLock;
use tokio::sync::watch;

use crate::Link;

/// The set of cut links.
#[derive(Debug)]
pub(super) struct Gates {
    cut: RwLock<BTreeSet<Link>>,
    changed: watch::Sender<()>,
}

impl Gates {
    /// All links open.
    pub(super) fn new() -> Gates {
        Gates { cut: RwLock::default(), changed: watch::Sender::new(()) }
    }

    /// Closes these links and opens all others. Waits for every write in progress.
    pub(super) fn set_closed_links(&self, links: &BTreeSet<Link>) {
        *self.cut.write() = links.clone();
        self.changed.send_replace(());
    }

    /// Runs a step that does not block, while the link is guaranteed to stay open. None if it is
    /// cut.
    pub(super) fn while_open<T>(&self, link: Link, step: impl FnOnce() -> T) -> Option<T> {
        let cut = self.cut.read();
        (!cut.contains(&link)).then(step)
    }

    /// Waits until all these links are open at the same time.
    pub(super) async fn wait_open(&self, links: &[Link]) {
        // Subscribed before the first check, so that no change is missed.
        let mut changes = self.changed.subscribe();
        while self.is_cut(links) {
            changes.changed().await.expect("the sender lives as long as self");
        }
    }

    fn is_cut(&self, links: &[Link]) -> bool {
        let cut = self.cut.read();
        links.iter().any(|link| cut.contains(link))
    }
}
