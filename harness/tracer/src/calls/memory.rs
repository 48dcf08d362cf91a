//! Structures in the memory of programs that several calls share.

use libc::{EINVAL, EMSGSIZE};

use super::refuse;
use crate::ptrace::tracee::Tracee;
use crate::tracer::world::Trouble;

/// Maximum number of buffers in one call (IOV_MAX).
const BUFFERS_MAX: u64 = 1024;
/// Size of `sockaddr_storage`.
const ADDRESS_MAX: u64 = 128;

/// The address and the length of a buffer.
pub(super) type Buffer = (u64, u64);

pub(super) fn read_bytes(tracee: Tracee, (at, length): Buffer) -> Result<Vec<u8>, Trouble> {
    let mut bytes = vec![0; length as usize];
    tracee.read(at, &mut bytes)?;
    Ok(bytes)
}

/// Reads an array of `struct iovec`.
pub(super) fn read_buffers(tracee: Tracee, at: u64, count: u64) -> Result<Vec<Buffer>, Trouble> {
    if count > BUFFERS_MAX {
        return refuse(EMSGSIZE);
    }
    let bytes = read_bytes(tracee, (at, 16 * count))?;
    let words = bytes.as_chunks::<8>().0.as_chunks::<2>().0;
    Ok(words
        .iter()
        .map(|[at, length]| (u64::from_ne_bytes(*at), u64::from_ne_bytes(*length)))
        .collect())
}

pub(super) fn total_length(buffers: &[Buffer]) -> u64 {
    buffers.iter().fold(0, |sum, (_, length)| sum.saturating_add(*length))
}

/// Reads a `sockaddr`.
pub(super) fn read_address(tracee: Tracee, at: u64, length: u64) -> Result<Vec<u8>, Trouble> {
    match u64::from(length as u32) {
        length @ ..=ADDRESS_MAX => read_bytes(tracee, (at, length)),
        _ => refuse(EINVAL),
    }
}

/// Writes a `sockaddr` as far as the program has room for it, and its length.
pub(super) fn write_address(
    tracee: Tracee,
    at: u64,
    length_at: u64,
    address: &[u8],
) -> Result<(), Trouble> {
    if at == 0 || length_at == 0 {
        return Ok(());
    }
    let room = tracee.read_u32(length_at)? as usize;
    tracee.write(at, &address[..room.min(address.len())])?;
    Ok(tracee.write(length_at, &(address.len() as u32).to_ne_bytes())?)
}

/// The arguments of a call that reads or writes one message.
pub(super) struct Message {
    pub(super) buffers: Vec<Buffer>,
    /// The address of a `sockaddr`, or 0; then its length for a write, or the address of its length for a read.
    pub(super) address: (u64, u64),
    /// The address of the `struct msghdr`, if there is one.
    pub(super) header: Option<u64>,
    pub(super) flags: i32,
}

/// The `MSG_` flags of a call that reads or writes.
pub(super) fn message_flags(number: i64, arguments: [u64; 6]) -> i32 {
    match number {
        libc::SYS_sendmsg | libc::SYS_recvmsg => arguments[2] as i32,
        libc::SYS_sendto | libc::SYS_recvfrom | libc::SYS_sendmmsg | libc::SYS_recvmmsg => {
            arguments[3] as i32
        }
        libc::SYS_preadv2 | libc::SYS_pwritev2 if arguments[5] as i32 & libc::RWF_NOWAIT != 0 => {
            libc::MSG_DONTWAIT
        }
        _ => 0,
    }
}

impl Message {
    /// The message of a call, or one of several.
    pub(super) fn of_call(
        tracee: Tracee,
        number: i64,
        arguments: [u64; 6],
        index: u64,
    ) -> Result<Message, Trouble> {
        let [_, at, length, _, address, address_length] = arguments;
        let flags = message_flags(number, arguments);
        let plain = |buffers, address| Message { buffers, address, header: None, flags };
        Ok(match number {
            libc::SYS_read | libc::SYS_write => plain(vec![(at, length)], (0, 0)),
            libc::SYS_sendto | libc::SYS_recvfrom => {
                plain(vec![(at, length)], (address, address_length))
            }
            libc::SYS_sendmsg | libc::SYS_recvmsg | libc::SYS_sendmmsg | libc::SYS_recvmmsg => {
                let header = at + index * size_of::<libc::mmsghdr>() as u64;
                let [address, length, buffers, count] = tracee.read_words(header)?;
                let is_write = matches!(number, libc::SYS_sendmsg | libc::SYS_sendmmsg);
                let address = (address, if is_write { length } else { header + 8 });
                Message {
                    header: Some(header),
                    ..plain(read_buffers(tracee, buffers, count)?, address)
                }
            }
            _ => plain(read_buffers(tracee, at, length)?, (0, 0)),
        })
    }
}
