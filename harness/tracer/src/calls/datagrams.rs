//! Reads and writes at UDP and netlink sockets. The tracer performs them itself.

use std::os::fd::{AsFd, OwnedFd};

use libc::*;

use super::descriptors::is_blocking;
use super::memory::{Message, read_address, read_bytes, total_length, write_address};
use super::transfers::{is_ready, is_write};
use super::{answer, perform, refuse};
use crate::network::{Datagram, Protocol, addresses, control};
use crate::tracer::tables::{Id, Kind};
use crate::tracer::world::{Action, READABLE, Trouble, World};

/// Larger datagrams are refused without reading them.
const SIZE_MAX: u64 = 1 << 16;
/// Maximum number of messages in one call (UIO_MAXIOV).
const MESSAGES_MAX: u64 = 1024;
/// Offsets of `msg_control`, `msg_controllen` and `msg_flags` in `struct msghdr`, and of `msg_len` behind it.
const CONTROL: u64 = 32;
const CONTROL_LENGTH: u64 = 40;
const FLAGS: u64 = 48;
const LENGTH: u64 = 56;

impl World {
    pub(super) fn send_or_receive(
        &mut self,
        id: Id,
        number: i64,
        key: u64,
    ) -> Result<Action, Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let file = self.process_of(id)?.duplicate_descriptor(arguments[0] as i32)?;
        let is_many = matches!(number, SYS_sendmmsg | SYS_recvmmsg);
        let count = if is_many { u64::from(arguments[2] as u32).min(MESSAGES_MAX) } else { 1 };
        for index in 0..count {
            let message = Message::of_call(tracee, number, arguments, index)?;
            let socket = self.network.socket(key)?;
            let length = match socket.error {
                0 if is_write(number) => self.send_datagram(id, key, &file, &message).map(Some),
                0 => self.receive_datagram(id, key, &file, &message),
                _ if index > 0 => Ok(None),
                _ => refuse(socket.take_error(&file)),
            };
            match (length, message.header) {
                (Ok(Some(length)), Some(header)) if is_many => {
                    tracee.write(header + LENGTH, &(length as u32).to_ne_bytes())?;
                }
                (Ok(Some(length)), _) => return answer(length as i64),
                (Ok(None) | Err(Trouble::Errno(_)), _) if index > 0 => {
                    return answer(index.cast_signed());
                }
                (Err(trouble), _) => return Err(trouble),
                (Ok(None), _)
                    if message.flags & (MSG_DONTWAIT | MSG_ERRQUEUE) != 0
                        || !is_blocking(&file)? =>
                {
                    return refuse(EAGAIN);
                }
                // Without a datagram it is readable only after shutdown(2).
                (Ok(None), _) if is_ready(&file, READABLE) => return answer(0),
                (Ok(None), _) => return self.wait_for(id, file, READABLE),
            }
        }
        answer(count.cast_signed())
    }

    fn send_datagram(
        &mut self,
        id: Id,
        key: u64,
        file: &OwnedFd,
        message: &Message,
    ) -> Result<usize, Trouble> {
        let tracee = self.caller(id)?.tracee;
        if total_length(&message.buffers) > SIZE_MAX {
            return refuse(EMSGSIZE);
        }
        let parts: Result<Vec<_>, _> =
            message.buffers.iter().map(|buffer| read_bytes(tracee, *buffer)).collect();
        let data = parts?.concat();
        let length = data.len();
        self.record_call_data(id, &data);
        let socket = self.network.socket(key)?;
        if socket.protocol == Protocol::Netlink {
            let port = self.process_of(id)?.inside.cast_unsigned();
            if self.network.ask_netlink((key, file.as_fd()), port, &data)? {
                return Ok(length);
            }
            return self.refuse_call(id, "a netlink request", EOPNOTSUPP);
        }
        let to = match message.address {
            (0, _) | (_, 0) => None,
            (at, length) => {
                let address = read_address(tracee, at, length)?;
                // An IPv6 socket takes IPv4 addresses here too.
                let family = addresses::family_of(&address).filter(|family| *family == AF_INET);
                Some(
                    addresses::decode(family.unwrap_or(socket.family), &address)
                        .map_err(Trouble::Errno)?,
                )
            }
        };
        if to.is_some_and(|to| to.ip().is_multicast()) {
            return self.refuse_call(id, "multicast", ENETUNREACH);
        }
        let [at, size] =
            message.header.map_or(Ok([0; 2]), |header| tracee.read_words(header + CONTROL))?;
        let control = read_bytes(tracee, (at, size.min(SIZE_MAX)))?;
        self.network.send_datagram(self.clock.now, (key, file.as_fd()), to, (data, &control))?;
        Ok(length)
    }

    /// Returns the result of the call; none if there is no datagram.
    fn receive_datagram(
        &mut self,
        id: Id,
        key: u64,
        file: &OwnedFd,
        message: &Message,
    ) -> Result<Option<usize>, Trouble> {
        let tracee = self.caller(id)?.tracee;
        let socket = self.network.socket(key)?;
        let next = socket.next_datagram().filter(|_| message.flags & MSG_ERRQUEUE == 0);
        let Some(Datagram { data, sender, control }) = next.cloned() else { return Ok(None) };
        if message.flags & MSG_PEEK == 0 {
            socket.drop_datagram(file.as_fd());
        }
        let mut rest = data.as_slice();
        for &(at, length) in &message.buffers {
            let part;
            (part, rest) = rest.split_at(rest.len().min(length as usize));
            tracee.write(at, part)?;
        }
        write_address(tracee, message.address.0, message.address.1, &sender)?;
        if let Some(header) = message.header {
            let [at, room] = tracee.read_words(header + CONTROL)?;
            let (control, is_cut) =
                control::pack(&control, if at == 0 { 0 } else { room as usize });
            tracee.write(at, &control)?;
            tracee.write_words(header + CONTROL_LENGTH, &[control.len() as u64])?;
            let flags =
                (i32::from(!rest.is_empty()) * MSG_TRUNC) | (i32::from(is_cut) * MSG_CTRUNC);
            tracee.write(header + FLAGS, &flags.to_ne_bytes())?;
        }
        self.record_call_data(id, &data);
        Ok(Some(data.len() - if message.flags & MSG_TRUNC == 0 { rest.len() } else { 0 }))
    }

    /// FIONREAD.
    pub(super) fn bytes_to_read(&mut self, id: Id) -> Result<Action, Trouble> {
        let (tracee, [descriptor, _, at, ..]) = self.call_of(id)?;
        let Some(Kind::Datagram(key)) =
            self.describe(id, descriptor as i32)?.map(|known| known.kind)
        else {
            return perform();
        };
        let length = self.network.socket(key)?.next_datagram().map_or(0, |next| next.data.len());
        tracee.write(at, &(length as u32).to_ne_bytes())?;
        answer(0)
    }
}
