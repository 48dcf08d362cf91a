//! System calls of nodes that wait for the harness: user notifications of seccomp(2).
//!
//! A filter belongs to one thread, and passes to all processes that the thread forks. So the thread that
//! forks the nodes installs it, and no descriptor has to travel from a node to the harness.

use std::io;
use std::mem::offset_of;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::time::Instant;

use nix::errno::Errno;

use crate::wait::wait_readable;

/// AUDIT_ARCH of this program. Programs with 32 bits number their calls differently, and are left alone.
const ARCHITECTURE: u32 = if cfg!(target_arch = "aarch64") { 0xc000_00b7 } else { 0xc000_003e };
const CALLS: [libc::c_long; 4] =
    [libc::SYS_sync, libc::SYS_syncfs, libc::SYS_wait4, libc::SYS_waitid];
/// The calls that are intercepted only if the argument at this position has this value.
const CALLS_WITH_ARGUMENT: [(libc::c_long, usize, u32); 2] =
    [(libc::SYS_ftruncate, 1, 0), (libc::SYS_fadvise64, 3, libc::POSIX_FADV_DONTNEED as u32)];

/// The descriptor at which the system calls that the seccomp filter intercepts arrive.
#[derive(Debug)]
pub(super) struct Listener(OwnedFd);

/// An intercepted system call that waits for the harness's response.
#[derive(Debug, Clone, Copy)]
pub(super) struct Call {
    id: u64,
    /// The caller, as the harness sees it.
    pub(super) thread: i32,
    pub(super) kind: CallKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallKind {
    /// sync(2).
    Sync,
    /// syncfs(2).
    SyncFileSystem { descriptor: i32 },
    /// ftruncate(2) to the length 0.
    Truncate { descriptor: i32 },
    /// fadvise(2) with POSIX_FADV_DONTNEED.
    Evict { descriptor: i32, offset: u64, length: u64 },
    /// wait4(2) or waitid(2).
    Wait,
}

impl Listener {
    /// Installs the filter on the calling thread. Needs CAP_SYS_ADMIN in the user namespace, and fails
    /// under another filter with a listener.
    pub(super) fn install() -> io::Result<Listener> {
        let mut filter = filter();
        let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
        let install = |more: libc::c_ulong| {
            let flags =
                libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
            let mode = libc::SECCOMP_SET_MODE_FILTER;
            // SAFETY: the program and its instructions live until the call returns.
            Errno::result(unsafe {
                libc::syscall(libc::SYS_seccomp, mode, flags | more, &raw const program)
            })
        };
        // Since Linux 5.19 a signal need not interrupt a call that has arrived.
        let listener =
            install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0))?;
        // SAFETY: the kernel has just created it for this process.
        Ok(Listener(unsafe { OwnedFd::from_raw_fd(listener as i32) }))
    }

    /// The next call; none at the deadline, or if its caller has gone.
    pub(super) fn next(&self, deadline: Instant) -> Option<Call> {
        if !wait_readable(self.0.as_fd(), deadline).ok()? {
            return None;
        }
        // SAFETY: the struct has only numbers, and the kernel wants them to be zero.
        let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: the request has the size of this struct in its number.
        let result = unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call)
        };
        let kind = match libc::c_long::from(call.data.nr) {
            libc::SYS_sync => CallKind::Sync,
            libc::SYS_syncfs => CallKind::SyncFileSystem { descriptor: call.data.args[0] as i32 },
            libc::SYS_ftruncate => CallKind::Truncate { descriptor: call.data.args[0] as i32 },
            libc::SYS_fadvise64 => {
                let [descriptor, offset, length, ..] = call.data.args;
                CallKind::Evict { descriptor: descriptor as i32, offset, length }
            }
            _ => CallKind::Wait,
        };
        (result == 0).then_some(Call { id: call.id, thread: call.pid.cast_signed(), kind })
    }

    /// Whether the caller still waits.
    pub(super) fn is_awaited(&self, call: Call) -> bool {
        let request = libc::SECCOMP_IOCTL_NOTIF_ID_VALID;
        // SAFETY: the kernel reads one number.
        unsafe { libc::ioctl(self.0.as_raw_fd(), request, &raw const call.id) == 0 }
    }

    /// Lets the kernel perform the call.
    pub(super) fn pass_on(&self, call: Call) {
        self.answer(call, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32);
    }

    /// Lets the call return 0.
    pub(super) fn reply_success(&self, call: Call) {
        self.answer(call, 0);
    }

    fn answer(&self, call: Call, flags: u32) {
        let mut answer = libc::seccomp_notif_resp { id: call.id, val: 0, error: 0, flags };
        // SAFETY: the request has the size of this struct in its number. It fails only if the caller
        // has gone.
        unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut answer) };
    }
}

fn filter() -> Vec<libc::sock_filter> {
    let instruction = |code: u32, value: u32, yes: u8| libc::sock_filter {
        code: code as u16,
        jt: yes,
        jf: 0,
        k: value,
    };
    let load = |at: usize| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, at as u32, 0);
    let skip_if = |value, skipped| instruction(libc::BPF_JMP | libc::BPF_JEQ, value, skipped);
    let allow = instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0);
    let mut filter = vec![
        load(offset_of!(libc::seccomp_data, arch)),
        skip_if(ARCHITECTURE, 1),
        allow,
        load(offset_of!(libc::seccomp_data, nr)),
    ];
    let notify = instruction(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF, 0);
    let skip_unless = |value, skipped| libc::sock_filter { jf: skipped, ..skip_if(value, 0) };
    for call in CALLS {
        filter.extend([skip_unless(call as u32, 1), notify]);
    }
    for (call, position, value) in CALLS_WITH_ARGUMENT {
        let argument = load(offset_of!(libc::seccomp_data, args) + position * size_of::<u64>());
        filter.extend([
            skip_unless(call as u32, 4),
            argument,
            skip_unless(value, 1),
            notify,
            allow,
        ]);
    }
    filter.push(allow);
    filter
}
