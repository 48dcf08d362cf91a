//! The bugs of the [benchmark](crate::benchmark), which are modelled on published ones.
//!
//! A node has the code of all of them at once. Each watches the node, and asks the [`Switch`] at the
//! last moment before it would change anything. Up to that question no code may depend on which bug
//! is on, and after a no it must leave everything as it is.

mod blind_retries;
mod detached_keys;
mod handover;
mod joint;
mod log;
mod old_leases;
mod overwritten;
mod reads;
mod replica;
mod retries;
mod saved_position;
mod silent_peers;
#[cfg(feature = "store")]
mod start;
mod state;
mod switch;
mod transfers;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use server::driver::PeerSender;
use server::layers::{Layers, ReplicaLayer, StateMachineLayer};
use server::log_store::LogStore;
use server::types::GroupId;

use crate::benchmark::{BenchmarkBug, WATCH_SKIPS_SNAPSHOT};

use log::PublishedLog;
use replica::PublishedReplica;
use saved_position::SavedPosition;
#[cfg(feature = "store")]
pub(crate) use start::run;
use state::PublishedState;
use switch::Switch;
use transfers::ReportsFailures;

/// The layers of one node with the bugs of the benchmark.
#[derive(Debug)]
pub(crate) struct Published {
    switch: Arc<Switch>,
    /// Time between the ticks of the node.
    tick: Duration,
    /// The data directory, if the node has one.
    data: Option<PathBuf>,
    /// Has this process installed a snapshot?
    has_installed: Arc<AtomicBool>,
}

impl Published {
    /// The layers of a node without a process of its own, which writes no lines.
    pub(crate) fn embedded(bug: BenchmarkBug, tick: Duration) -> Published {
        Published::new(Arc::new(Switch::silent(bug)), tick, None)
    }

    fn new(switch: Arc<Switch>, tick: Duration, data: Option<PathBuf>) -> Published {
        Published { switch, tick, data, has_installed: Arc::default() }
    }
}

impl Layers for Published {
    fn log_store(&self, store: Box<dyn LogStore>) -> Box<dyn LogStore> {
        #[cfg(feature = "store")]
        if let Some(data) = &self.data {
            start::rewrite_map(data);
        }
        Box::new(PublishedLog { switch: Arc::clone(&self.switch), store })
    }

    fn peer_sender(&self, peers: Box<dyn PeerSender>) -> Box<dyn PeerSender> {
        Box::new(ReportsFailures { switch: Arc::clone(&self.switch), peers })
    }

    fn replica(&self, _group: GroupId) -> Box<dyn ReplicaLayer> {
        Box::new(PublishedReplica::new(Arc::clone(&self.switch), self.tick))
    }

    fn state_machine(&self, group: GroupId) -> Box<dyn StateMachineLayer> {
        let directory = self.data.as_ref().map(|data| data.join("state").join(group.0.to_string()));
        Box::new(PublishedState {
            switch: Arc::clone(&self.switch),
            has_installed: Arc::clone(&self.has_installed),
            position: directory.map(|directory| SavedPosition { directory }),
            detached: Default::default(),
            retries: Default::default(),
        })
    }

    fn watch_skips_gap(&self) -> bool {
        self.has_installed.load(Ordering::Relaxed) && self.switch.may_act(WATCH_SKIPS_SNAPSHOT)
    }
}
