//! The output of a node: a pipe that the tracer copies to the log. A program that opens /dev/stderr
//! again could erase a file, but not a pipe.
//!
//! Invariant: the pipe is emptied after each turn of the node, so others always find the whole log.

use std::fs::File;
use std::io::{self, Read, Write};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::unistd::pipe2;

use crate::WorldError;
use crate::tracer::world::World;

const BUFFER_BYTES: usize = 4 << 10;

/// The tracer's end of the pipe, and the log.
pub(crate) struct LogPipe {
    pipe: File,
    log: File,
}

impl LogPipe {
    /// Also returns the node's end.
    pub(crate) fn new(log: File) -> io::Result<(LogPipe, File)> {
        let (pipe, output) = pipe2(OFlag::O_CLOEXEC)?;
        fcntl(&pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        Ok((LogPipe { pipe: pipe.into(), log }, output.into()))
    }

    /// Returns whether the pipe had something. No writer runs meanwhile, so it ends.
    fn empty(&mut self) -> io::Result<bool> {
        let mut buffer = [0; BUFFER_BYTES];
        let mut had_output = false;
        while let Ok(length @ 1..) = self.pipe.read(&mut buffer) {
            self.log.write_all(&buffer[..length])?;
            had_output = true;
        }
        Ok(had_output)
    }
}

impl World {
    /// Copies the new output of a node to its log, and wakes the threads that waited for room.
    pub(crate) fn copy_output(&mut self, node: u16) -> Result<(), WorldError> {
        let Some(pipe) = self.log_pipes.get_mut(&node) else { return Ok(()) };
        if pipe.empty().map_err(WorldError::Log)? {
            self.threads.wake_polled();
        }
        Ok(())
    }
}
