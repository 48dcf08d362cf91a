//! Reads and writes that cannot block or fail by a fault, without a stop. They are half of a server's system calls.
//! An epoll_wait(2) that has events at once, and the wake-up of a futex, need no stop either.
//! Nor do hints about files, and the flags of descriptors. Each turn has a [`Budget`] for all of them.
//!
//! ```text
//! program: jmp ──> stub: displaced instructions; is the descriptor allowed, are calls left?
//!                    ├─ yes: a marked call, which the seccomp filter lets pass ──┐
//!          syscall <─┘ no                                                        │
//!          ...     <─────────────────────────────────────────────────────────────┘
//! ```
//!
//! The jump replaces instructions in front of `syscall`. So a thread that waits is always at the
//! original instruction, where debuggers and unwinders expect it. The stubs find what they
//! need in the page of the node's clock.
//!
//! A stop costs two process switches, far more than most calls, which is why these calls are
//! patched; `--full-log` turns that off. The budget keeps a loop of such calls from stalling the
//! simulation. Whatever the tracer does in place of the kernel has a test in `tests/conformance`.

use std::collections::BTreeMap;
use std::mem::offset_of;

use crate::clock;
use crate::ptrace::tracee::{Tracee, set_arguments};
use crate::tracer::tables::{Id, Next, State};
use crate::tracer::world::{Trouble, World};

/// Only descriptors below this number can be used without a ptrace stop.
pub(crate) const DESCRIPTORS: usize = 1024;
/// The calls that a stub makes without a ptrace stop, on descriptors that the tracer has allowed.
const CALLS: [i64; 8] = [
    libc::SYS_pread64,
    libc::SYS_pwrite64,
    libc::SYS_read,
    libc::SYS_write,
    libc::SYS_readv,
    libc::SYS_writev,
    libc::SYS_sendto,
    libc::SYS_recvfrom,
];
const WRITES: [i64; 3] = [libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64];
/// The calls that a stub makes at any descriptor; fcntl(2) only from F_GETFD to F_GETFL, and
/// fadvise(2) except for POSIX_FADV_DONTNEED.
const PLAIN_CALLS: [i64; 3] = [libc::SYS_fcntl, libc::SYS_readahead, libc::SYS_fadvise64];
/// The calls that a stub makes with a timeout of zero.
pub(crate) const EPOLL_WAITS: [i64; 2] = [libc::SYS_epoll_wait, libc::SYS_epoll_pwait];
/// The bit of the first argument that marks a call as made by a stub.
pub(crate) const MARK: u32 = 62;

/// Number of ptrace stops at one instruction after which it is patched. Short-lived programs are not worth it.
const STOPS_BEFORE_PATCH: u32 = 20;
const PAGE: u64 = 4096;
/// Length of a jump, and its first byte.
const JUMP: usize = 5;
const JMP: u8 = 0xe9;

/// Capacity of the list of threads that wait at futexes.
const WAITERS: usize = 256;
/// Special entries in the list of futex waiters: end of list, woken thread, and overflow.
const END: u64 = 0;
const WOKEN: u64 = 1;
const TOO_MANY: u64 = u64::MAX;
/// The only operation at futexes that a stub performs.
const PRIVATE_WAKE: i32 = libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;

/// The calls that pass the seccomp filter if they have the [`MARK`].
pub(crate) fn marked_calls() -> impl Iterator<Item = i64> {
    EPOLL_WAITS.into_iter().chain(CALLS).chain(PLAIN_CALLS)
}

/// Whether some calls with this number need no stop.
pub(crate) fn can_make(number: i64) -> bool {
    number == libc::SYS_futex || marked_calls().any(|call| call == number)
}

/// The numbers of calls that stubs may make before the thread must stop.
#[derive(Default)]
pub(crate) struct Budget {
    pub(crate) calls: u32,
    /// Calls of epoll_wait(2) with a timeout of zero, which are not among `calls`.
    pub(crate) free_polls: u32,
}

/// The memory that the stubs of the running process share with the tracer.
#[repr(C)]
pub(crate) struct Shared {
    calls_left: u64,
    polls_left: u64,
    /// Room for two registers.
    saved: [u64; 2],
    /// 1 if a stub has found that the thread's current call would block.
    must_wait: u64,
    /// The descriptor of the file that was written, or `u64::MAX`.
    written: u64,
    /// Number of bytes written to the file `written`.
    bytes: u64,
    allowed: [u8; DESCRIPTORS],
    /// The address of each thread that waits at a futex of the process, in the order of waking.
    waiters: [u64; WAITERS],
}

/// The kinds of descriptors that can be allowed; 0 stands for none.
#[derive(Clone, Copy)]
pub(crate) enum Allowed {
    Stream = 1,
    /// A file whose writes need the tracer.
    FileReads = 2,
    File = 3,
}

const fn bits(calls: &[i64]) -> u64 {
    match calls {
        [] => 0,
        [call, others @ ..] => 1 << *call | bits(others),
    }
}

std::arch::global_asm!(
    include_str!("stub.s"),
    descriptors = const DESCRIPTORS,
    calls = const bits(&CALLS),
    writes = const bits(&WRITES),
    stream = const Allowed::Stream as u8,
    written = const clock::SHARED + offset_of!(Shared, written),
    bytes = const clock::SHARED + offset_of!(Shared, bytes),
    file = const Allowed::File as u8,
    fcntl = const libc::SYS_fcntl,
    get_fd = const libc::F_GETFD,
    get_fl = const libc::F_GETFL,
    readahead = const libc::SYS_readahead,
    fadvise = const libc::SYS_fadvise64,
    dont_need = const libc::POSIX_FADV_DONTNEED,
    polls_left = const clock::SHARED + offset_of!(Shared, polls_left),
    sendto = const libc::SYS_sendto,
    epoll_wait = const libc::SYS_epoll_wait,
    epoll_pwait = const libc::SYS_epoll_pwait,
    futex = const libc::SYS_futex,
    wake = const PRIVATE_WAKE,
    wait = const libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG,
    wait_bitset = const libc::FUTEX_WAIT_BITSET | libc::FUTEX_PRIVATE_FLAG,
    must_wait = const clock::SHARED + offset_of!(Shared, must_wait),
    waiters = const clock::SHARED + offset_of!(Shared, waiters),
    saved = const clock::SHARED + offset_of!(Shared, saved),
    page = const clock::ADDRESS,
    allowed = const clock::SHARED + offset_of!(Shared, allowed),
    left = const clock::SHARED + offset_of!(Shared, calls_left),
    cost = const crate::scheduler::turns::CALL_COST,
    mark = const MARK,
);

unsafe extern "C" {
    static breakwater_tracer_stub: u8;
    static breakwater_tracer_stub_end: u8;
}

fn stub() -> &'static [u8] {
    let start = &raw const breakwater_tracer_stub;
    let end = &raw const breakwater_tracer_stub_end;
    // SAFETY: both symbols are in one section of constants, the end behind the beginning.
    unsafe { std::slice::from_raw_parts(start, end.offset_from_unsigned(start)) }
}

/// The state of one process's direct calls, which stubs make without a ptrace stop.
pub(crate) struct Direct {
    /// For each descriptor, a number of [`Allowed`].
    allowed: Box<[u8; DESCRIPTORS]>,
    /// The number of stops at each `syscall` instruction, by the address that follows it.
    stops: BTreeMap<u64, u32>,
}

impl Default for Direct {
    fn default() -> Direct {
        Direct { allowed: Box::new([0; DESCRIPTORS]), stops: BTreeMap::new() }
    }
}

impl Direct {
    pub(crate) fn forbid(&mut self, descriptor: i32) {
        if let Some(allowed) = self.allowed.get_mut(descriptor as usize) {
            *allowed = 0;
        }
    }

    pub(crate) fn forbid_all(&mut self) {
        self.allowed.fill(0);
    }
}

/// The number of bytes in front of a `syscall` instruction that a jump can replace. Only sequences
/// of known libraries are taken, because code cannot be decoded backwards, and a jump could lead
/// into the middle of others.
fn replaceable(before: [u8; 8], number: i64) -> Option<usize> {
    match before {
        // mov eax, NUMBER
        [.., 0xb8, low, high, 0, 0] if i64::from(u16::from_le_bytes([low, high])) == number => {
            Some(5)
        }
        // glibc's read: mov edi, [rsp + N]; xor eax, eax
        [.., 0x8b, 0x7c, 0x24, _, 0x31, 0xc0] if before[1] & 0xf0 != 0x40 => Some(6),
        // Go: mov rsi, rcx; mov rdi, rbx
        [.., 0x48, 0x89, 0xce, 0x48, 0x89, 0xdf] => Some(6),
        // Older Go, musl and newer glibc: mov between a register and [rsp + N]
        [.., 0x48 | 0x4c, 0x89 | 0x8b, operand, 0x24, _] if operand & 0xc7 == 0x44 => Some(5),
        _ => None,
    }
}

/// The nearest free page below an address, if that is in code that the process maps for itself.
fn free_page_below(maps: &str, address: u64) -> Option<u64> {
    let mut free = None;
    let mut last_end = 0;
    for line in maps.lines() {
        let (range, rest) = line.split_once(' ')?;
        let (start, end) = range.split_once('-')?;
        let start = u64::from_str_radix(start, 16).ok()?;
        if start > last_end {
            free = Some(start - PAGE);
        }
        last_end = u64::from_str_radix(end, 16).ok()?;
        if (start..last_end).contains(&address) {
            let is_near = |page: &u64| address - page < i32::MAX as u64 - PAGE;
            return free.filter(|page| rest.starts_with("r-xp") && is_near(page));
        }
    }
    None
}

/// The distance of a jump that ends at `from`.
fn distance(from: u64, to: u64) -> [u8; 4] {
    (to.wrapping_sub(from) as u32).to_le_bytes()
}

impl World {
    /// Lets further reads and writes at a descriptor pass without a stop. The thread must be at the
    /// beginning of such a call.
    pub(crate) fn allow_direct(
        &mut self,
        id: Id,
        descriptor: i32,
        kind: Allowed,
    ) -> Result<(), Trouble> {
        let Some(thread) = self.threads.get(&id) else { return Ok(()) };
        if !CALLS.contains(&thread.number) {
            return Ok(());
        }
        let Some(process) = self.processes.get_mut(&thread.process) else { return Ok(()) };
        let Some(allowed) = process.direct.allowed.get_mut(descriptor as usize) else {
            return Ok(());
        };
        *allowed = (*allowed).max(kind as u8);
        self.count_stop(id)
    }

    /// Gives the process that runs next a budget of calls that need no ptrace stop.
    pub(crate) fn begin_direct(&mut self, id: Id, budget: Budget) {
        let Some(process) = self.processes.get(&id) else { return };
        let Some(shared) = self.clock.shared_page(process.node) else { return };
        shared.calls_left = budget.calls.into();
        shared.polls_left = budget.free_polls.into();
        shared.must_wait = 0;
        shared.written = u64::MAX;
        shared.bytes = 0;
        shared.allowed = *process.direct.allowed;
        let mut places = shared.waiters.iter_mut();
        let addresses = self.threads.at_own_futexes(id).map(|(address, _)| address);
        if !addresses
            .chain([END])
            .all(|address| places.next().map(|place| *place = address).is_some())
        {
            shared.waiters[0] = TOO_MANY;
        }
    }

    /// Applies what the stubs did while a thread ran. Returns the remaining budget.
    pub(crate) fn end_direct(&mut self, thread: Id, process: Id, node: u16) -> Budget {
        let Some(shared) = self.clock.shared_page(node) else { return Budget::default() };
        let listed =
            shared.waiters.iter().take_while(|address| !matches!(**address, END | TOO_MANY));
        if listed.clone().any(|address| *address == WOKEN) {
            let waiters = self.threads.at_own_futexes(process).zip(listed);
            let woken: Vec<Id> =
                waiters.filter(|(_, address)| **address == WOKEN).map(|((_, id), _)| id).collect();
            for id in woken {
                self.threads.set_state(id, State::Ready(Next::Answer(0)));
            }
        }
        let Shared { calls_left, polls_left, must_wait, written, bytes, .. } = *shared;
        if let Some(thread) = self.threads.get_mut(&thread) {
            thread.must_wait = must_wait == 1;
        }
        if written != u64::MAX {
            self.meters.of(node).written += bytes;

            // A process that has ended meanwhile has no descriptors.
            let _ = self.note_modified(thread, written);
        }
        Budget { calls: calls_left as u32, free_polls: polls_left as u32 }
    }

    /// Patches the instruction at which a thread has stopped, if that happened often enough. A stub
    /// must be able to make such calls.
    pub(crate) fn count_stop(&mut self, id: Id) -> Result<(), Trouble> {
        if self.options.full_log {
            return Ok(());
        }
        let Some(thread) = self.threads.get(&id) else { return Ok(()) };
        let Some(process) = self.processes.get_mut(&thread.process) else { return Ok(()) };
        let stops = process.direct.stops.entry(thread.call.rip).or_default();
        *stops = stops.saturating_add(1);
        if *stops != STOPS_BEFORE_PATCH {
            return Ok(());
        }
        let tracee = thread.tracee;
        let call = thread.call;
        let instruction = call.rip - 2;
        let mut before = [0; 8];
        let is_read = tracee.read(instruction - 8, &mut before).is_ok();
        let Some(length) = replaceable(before, thread.number).filter(|_| is_read) else {
            return Ok(());
        };
        let maps = self.enclosure.read_proc_file(tracee.0, "maps")?;
        let Some(page) = free_page_below(&String::from_utf8_lossy(&maps), instruction) else {
            return Ok(());
        };
        let mut mapping = call;
        mapping.orig_rax = libc::SYS_mmap as u64;
        let protection = (libc::PROT_READ | libc::PROT_EXEC) as u64;
        let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE) as u64;
        set_arguments(&mut mapping, [page, PAGE, protection, flags, u64::MAX, 0]);
        let mapped = tracee.perform_instead(&mapping)?;
        tracee.begin_again(&call)?;
        if mapped == page {
            patch(tracee, instruction, &before[8 - length..], page)?;
        }
        Ok(())
    }
}

/// Whether an address of a thread is in the page of a stub.
pub(crate) fn is_in_stub(thread: Tracee, address: u64) -> bool {
    /// Covers the displaced instructions, and enough of the stub to recognise it.
    const START: usize = 128;
    let start: [u8; START] = thread.read_code(address - address % PAGE);
    memchr::memmem::find(&start, &stub()[..START / 4]).is_some()
}

/// Writes a stub to a new page, and a jump to it over the instructions in front of `instruction`.
fn patch(thread: Tracee, instruction: u64, displaced: &[u8], page: u64) -> std::io::Result<()> {
    let mut code = [displaced, stub()].concat();
    let end = code.len();
    for (jump_end, target) in [(end - JUMP, instruction + 2), (end, instruction)] {
        code[jump_end - 4..jump_end].copy_from_slice(&distance(page + jump_end as u64, target));
    }
    thread.overwrite(page, &code)?;
    let start = instruction - displaced.len() as u64;
    thread.overwrite(start, &[&[JMP][..], &distance(start + JUMP as u64, page)].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_instructions_are_replaced() {
        let write = [0x8b, 0x3c, 0x24, 0xb8, 1, 0, 0, 0];
        assert_eq!(replaceable(write, libc::SYS_write), Some(5));
        assert_eq!(replaceable(write, libc::SYS_read), None, "these bytes are something else");
        assert_eq!(replaceable([0x89, 0xc0, 0x8b, 0x7c, 0x24, 8, 0x31, 0xc0], 0), Some(6));
        assert_eq!(replaceable([0xc0, 0x48, 0x8b, 0x7c, 0x24, 8, 0x31, 0xc0], 0), None, "a prefix");
        assert_eq!(replaceable([0x0e, 0, 0, 0, 0x74, 0x17, 0x31, 0xc0], 0), None, "a branch");
    }

    #[test]
    fn a_stub_is_near_private_code() {
        let maps = "400000-401000 r--p 0 00:01 1 /a\n401000-402000 r-xp 0 00:01 1 /a\n\
                    500000-501000 r-xs 0 00:01 1 /b\n501000-90000000 ---p 0 00:00 0\n\
                    90000000-90001000 r-xp 0 00:01 1 /c\n";
        assert_eq!(free_page_below(maps, 0x40_1234), Some(0x3f_f000));
        assert_eq!(free_page_below(maps, 0x50_0010), None, "shared");
        assert_eq!(free_page_below(maps, 0x9000_0010), None, "too far");
    }
}
