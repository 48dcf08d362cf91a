//! Calls that close descriptors or change their behaviour, and what the tracer knows about each.

use std::os::fd::OwnedFd;

use libc::*;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::socket::{SockType, getsockopt, sockopt};
use nix::sys::stat::fstat;

use super::perform;
use crate::network::Protocol;
use crate::scheduler::timers::Name;
use crate::tracer::files::Opened;
use crate::tracer::tables::{Descriptor, Id, Kind, Process};
use crate::tracer::world::{Action, Trouble, World};

/// The ioctls about network interfaces.
const ABOUT_INTERFACES: std::ops::RangeInclusive<u64> = SIOCGIFNAME..=0x89ff;

pub(super) fn flags_of(file: &OwnedFd) -> Result<OFlag, Trouble> {
    Ok(OFlag::from_bits_retain(fcntl(file, FcntlArg::F_GETFL)?))
}

pub(super) fn is_blocking(file: &OwnedFd) -> Result<bool, Trouble> {
    Ok(!flags_of(file)?.contains(OFlag::O_NONBLOCK))
}

impl World {
    /// The facts about a descriptor of the caller; none if it has no such descriptor.
    pub(super) fn describe(
        &mut self,
        id: Id,
        descriptor: i32,
    ) -> Result<Option<Descriptor>, Trouble> {
        let process = self.process_of(id)?;
        if let Some(known) = process.descriptors.get(&descriptor) {
            return Ok(Some(*known));
        }
        let Ok(file) = process.duplicate_descriptor(descriptor) else { return Ok(None) };
        let status = fstat(&file)?;
        let key = status.st_ino;
        let kind = match status.st_mode & S_IFMT {
            S_IFSOCK => match self.network.socket(key).map(|socket| socket.protocol) {
                Ok(Protocol::Tcp) => Kind::Tcp(key),
                Ok(_) => Kind::Datagram(key),
                Err(_) => Kind::Unix {
                    is_stream: getsockopt(&file, sockopt::SockType) == Ok(SockType::Stream),
                },
            },
            S_IFIFO | 0 => Kind::Pipe,
            // Devices in memory, such as /dev/null, have the major number 1.
            S_IFCHR if major(status.st_rdev) != 1 => Kind::Pipe,
            _ => Kind::File,
        };
        let may_block = kind != Kind::File && is_blocking(&file)?;
        let known = Descriptor { kind, may_block, opened: Opened::of(&status) };
        self.process_of_mut(id)?.descriptors.insert(descriptor, known);
        Ok(Some(known))
    }

    /// Handles calls after which a descriptor may refer to another file.
    pub(super) fn close(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (_, [first, second, third, ..]) = self.call_of(id)?;
        let closed = match number {
            SYS_close => first as u32..=first as u32,
            SYS_close_range if third & u64::from(CLOSE_RANGE_CLOEXEC) != 0 => return self.leave(),
            SYS_close_range => first as u32..=second as u32,
            _ if first as i32 == second as i32 => return self.leave(),
            _ => second as u32..=second as u32,
        };
        let is_closed = |descriptor: i32| closed.contains(&descriptor.cast_unsigned());
        let process = self.caller(id)?.process;
        if [SYS_dup2, SYS_dup3].contains(&number)
            && let Some(Process { earlier_output, outside, .. }) = self.processes.get_mut(&process)
        {
            earlier_output.note(self.enclosure.proc(), *outside, first as i32, second as i32);
        }
        self.timers
            .remove(process, |name| matches!(name, Name::Descriptor(timer) if is_closed(timer)));
        let process = self.process_of_mut(id)?;
        if number == SYS_close_range {
            process.forget_all();
            process.signal_files.retain(|descriptor, _| !is_closed(*descriptor));
        } else {
            process.forget(closed.start().cast_signed());
        }
        self.leave()
    }

    /// fcntl(2) and ioctl(2).
    pub(super) fn fcntl_or_ioctl(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [descriptor, command, value, ..]) = self.call_of(id)?;
        let descriptor = descriptor as i32;
        let command = u64::from(command as u32);
        let blocks = match (number, command as i32) {
            (SYS_fcntl, F_SETLKW | F_OFD_SETLKW) => return self.perform_or_sleep(id),
            (SYS_fcntl, F_GETFD..=F_GETFL) => {
                return self.count_stop(id).and_then(|()| self.leave());
            }
            (SYS_fcntl, F_SETFL) => value as i32 & O_NONBLOCK == 0,
            (SYS_ioctl, _) if command == FIONBIO => tracee.read_u32(value)? == 0,
            (SYS_ioctl, _) if command == FIONREAD => return self.bytes_to_read(id),
            (SYS_ioctl, _) if ABOUT_INTERFACES.contains(&command) => {
                return self.about_interface(id, command);
            }
            (SYS_ioctl, _) => return perform(),
            _ => return self.leave(),
        };
        let Some(before) = self.describe(id, descriptor)? else { return self.leave() };
        self.process_of_mut(id)?.descriptors.remove(&descriptor);
        let is_direct = number == SYS_fcntl && value as i32 & O_DIRECT != 0;
        let needs_tracer = if before.kind == Kind::File { is_direct } else { blocks };
        if needs_tracer {
            // Other descriptors and processes may share the flag.
            let node = self.node_of(id);
            for process in self.processes.values_mut().filter(|process| process.node == node) {
                process.descriptors.clear();
                process.direct.forbid_all();
            }
        }
        self.leave()
    }
}
