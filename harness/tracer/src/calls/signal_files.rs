//! signalfd(2), with which PostgreSQL wakes its processes.
//!
//! The kernel shows such a file as readable only to the process that has the signal, so the tracer
//! could not wait for it. A datagram socket that is connected to itself takes its place, and gets
//! the signals of kill(2), of alarm(2), and of children that end.

use std::os::fd::AsRawFd;

use libc::*;
use nix::sys::socket::{self, MsgFlags, UnixAddr};

use super::{answer, perform};
use crate::ptrace::tracee::Tracee;
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};

impl World {
    pub(super) fn signal_file(&mut self, id: Id) -> Result<Action, Trouble> {
        let (tracee, [descriptor, mask, _, flags, ..]) = self.call_of(id)?;
        let descriptor = descriptor as i32;
        if descriptor == -1 {
            // SFD_CLOEXEC and SFD_NONBLOCK have the values of the flags of sockets.
            self.rewrite(id, SYS_socket, [AF_UNIX as u64, SOCK_DGRAM as u64 | flags, 0, 0, 0, 0])?;
            return perform();
        }
        let known = self.process_of_mut(id)?.signal_files.get_mut(&descriptor);
        [*known.ok_or(Trouble::Errno(EINVAL))?] = tracee.read_words(mask)?;
        answer(descriptor.into())
    }

    pub(super) fn end_signal_file(&mut self, id: Id, descriptor: i32) -> Result<(), Trouble> {
        let (tracee, [_, mask, ..]) = self.call_of(id)?;
        let [mask] = tracee.read_words(mask)?;
        let name = UnixAddr::new_abstract(format!("signals{id}.{}", self.clock.now).as_bytes())?;
        let process = self.process_of_mut(id)?;
        let file = process.duplicate_descriptor(descriptor)?;
        socket::bind(file.as_raw_fd(), &name)?;
        socket::connect(file.as_raw_fd(), &name)?;
        process.forget(descriptor);
        process.signal_files.insert(descriptor, mask);
        Ok(())
    }

    /// Delivers a signal to a process that reads it through signalfd(2). Returns false if the process does not.
    pub(crate) fn signal_to_file(
        &self,
        process: Id,
        signal: i32,
        sender: i32,
    ) -> Result<bool, Trouble> {
        let (Some(process), 1..=64) = (self.processes.get(&process), signal) else {
            return Ok(false);
        };
        let bit = crate::scheduler::delivery::signal_bit(signal);
        let file = process.signal_files.iter().find(|(_, mask)| *mask & bit != 0);
        let Some((&descriptor, _)) = file else { return Ok(false) };
        if Tracee(process.outside).blocked_signals()? & bit == 0 {
            return Ok(false);
        }
        let file = process.duplicate_descriptor(descriptor)?;
        let mut record = [0; size_of::<signalfd_siginfo>()];
        // A signal that is pending is not queued again. The record stays zero if there is none.
        let peek = MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT;
        let _ = socket::recv(file.as_raw_fd(), &mut record, peek);
        if record[..4] != signal.to_ne_bytes() {
            // The fields ssi_signo and ssi_pid.
            record[..4].copy_from_slice(&signal.to_ne_bytes());
            record[12..16].copy_from_slice(&sender.to_ne_bytes());
            socket::send(file.as_raw_fd(), &record, MsgFlags::MSG_DONTWAIT)?;
        }
        Ok(true)
    }
}
