//! The nodes' files after the simulation has ended.

use std::fs::File;
use std::io::{self, Write};

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::Pid;

/// The files of the nodes, which the tracer holds in memory until this value is dropped. Most runs
/// are valid, and copying their data would be wasted.
#[derive(Debug)]
pub struct NodeData {
    /// The tracer process; `None` once it has exited.
    pub(crate) tracer: Option<Pid>,
    /// Writing a byte to this file asks the tracer to copy the nodes' files.
    pub(crate) request: File,
}

impl NodeData {
    /// Copies the files into the folder of the run.
    ///
    /// # Errors
    /// Fails if they cannot be written there.
    pub fn keep(mut self) -> io::Result<()> {
        let Some(tracer) = self.tracer.take() else { return Ok(()) };
        // A tracer that has copied them already has ended, and its status tells.
        let _ = self.request.write_all(&[1]);
        match wait(tracer)? {
            WaitStatus::Exited(_, 0) => Ok(()),
            WaitStatus::Exited(_, errno) => Err(io::Error::from_raw_os_error(errno)),
            status => Err(io::Error::other(format!("the tracer ended: {status:?}"))),
        }
    }
}

impl Drop for NodeData {
    fn drop(&mut self) {
        if let Some(tracer) = self.tracer.take() {
            // It may have ended.
            let _ = kill(tracer, Signal::SIGKILL);
            let _ = wait(tracer);
        }
    }
}

pub(crate) fn wait(tracer: Pid) -> nix::Result<WaitStatus> {
    loop {
        match waitpid(tracer, None) {
            Err(nix::errno::Errno::EINTR) => {}
            status => return status,
        }
    }
}
