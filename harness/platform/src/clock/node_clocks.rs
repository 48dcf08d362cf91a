//! One clock for each node, and the probe that tells whether clocks can be set on this machine.

use std::collections::BTreeMap;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::sys::signal::{Signal, kill, raise};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, fork};

use super::page::ClockPage;
use super::{ClockSetting, Clocks, SetClock, inject, reach};
use crate::NodeId;
use crate::PlatformError;

/// The clocks of all nodes of a platform.
#[derive(Debug)]
pub(crate) struct NodeClocks {
    pages: BTreeMap<NodeId, ClockPage>,
}

impl NodeClocks {
    /// Creates clocks without any deviation for these nodes.
    pub(crate) fn new(nodes: impl Iterator<Item = NodeId>) -> Result<NodeClocks, PlatformError> {
        let pages = nodes.map(|node| Ok((node, ClockPage::new()?)));
        Ok(NodeClocks { pages: pages.collect::<Result<_, PlatformError>>()? })
    }

    /// The descriptor that a node's process must map.
    pub(crate) fn descriptor(&self, node: NodeId) -> Result<OwnedFd, PlatformError> {
        let file = self.page(node)?.file();
        file.try_clone_to_owned().map_err(|error| PlatformError::os("share a clock", error))
    }

    fn page(&self, node: NodeId) -> Result<&ClockPage, PlatformError> {
        let page = self.pages.get(&node);
        page.ok_or_else(|| PlatformError::Unsupported(format!("there is no {node}")))
    }
}

impl Clocks for NodeClocks {
    fn set(&self, node: NodeId, setting: ClockSetting) -> Result<SetClock, PlatformError> {
        Ok(self.page(node)?.set(setting))
    }

    fn current(&self, node: NodeId) -> Option<SetClock> {
        self.pages.get(&node).map(ClockPage::current)
    }

    fn confirm(&self, pid: i32) -> Result<String, String> {
        let processes = reach::processes(pid)?;
        match processes.iter().filter(|&&process| reach::has_clock(process)).count() {
            0 => Err(
                "the node runs on the machine's clock, which clock faults do not change\nhint: a \
                 script must start the server with `exec`"
                    .to_owned(),
            ),
            count => Ok(format!(
                "the node's fake clock is loaded in {count} of its {} processes",
                processes.len()
            )),
        }
    }

    fn check_reach(&self, pid: i32) -> Result<(), String> {
        match reach::process_without_fake_clock(&reach::processes(pid)?) {
            None => Ok(()),
            Some(name) => Err(format!(
                "its process `{name}` runs on the machine's clock\n\
                 hint: a program that another one starts does not get the clock. Start the server \
                 directly or with `exec`, or use --world simulated, where every process gets it"
            )),
        }
    }
}

/// Traces a child and maps a clock into it, as for a node. Must be called while the process has one
/// thread.
pub(crate) fn try_clocks() -> Result<(), PlatformError> {
    let page = ClockPage::new()?;
    // SAFETY: the process has one thread, so no lock can be held by another one in the child.
    let forked = unsafe { fork() };
    match forked.map_err(|e| PlatformError::os("fork a child to trace", e.into()))? {
        ForkResult::Child => {
            // The parent kills this child as soon as it has stopped. A child that cannot stop
            // exits, which the parent takes as a refusal.
            if inject::trace_me().is_ok() {
                let _ = raise(Signal::SIGSTOP);
            }
            // SAFETY: no pointers.
            unsafe { libc::_exit(1) }
        }
        ForkResult::Parent { child } => {
            let tried = inject::try_map(child.as_raw(), page.file().as_raw_fd());
            // The child may have exited already.
            let _ = kill(child, Signal::SIGKILL);
            let _ = waitpid(child, None);
            tried.map_err(|errno| {
                let source = std::io::Error::from_raw_os_error(errno);
                PlatformError::os("trace a child and map memory into it", source)
            })
        }
    }
}
