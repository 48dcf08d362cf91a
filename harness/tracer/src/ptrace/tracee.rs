//! One traced thread: its registers and memory, and how it runs on until its next stop.

use std::io;
use std::mem::MaybeUninit;

/// The general registers.
pub(crate) type Registers = libc::user_regs_struct;

/// Moves a thread that is stopped in a system call back, so that it makes the call `number` next.
pub(crate) fn rewind_to_call(registers: &mut Registers, number: u64) {
    // The instruction `syscall` has two bytes.
    registers.rip -= 2;
    registers.rax = number;
}

/// The arguments of a system call.
pub(crate) fn arguments(call: &Registers) -> [u64; 6] {
    [call.rdi, call.rsi, call.rdx, call.r10, call.r8, call.r9]
}

pub(crate) fn set_arguments(call: &mut Registers, arguments: [u64; 6]) {
    [call.rdi, call.rsi, call.rdx, call.r10, call.r8, call.r9] = arguments;
}

/// A `siginfo_t`, which begins with the signal, an error, a code, a gap and the number of a timer.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub(crate) struct SignalInfo([i32; 32]);

impl SignalInfo {
    /// The timer that sent the signal, if one did.
    pub(crate) fn timer(&self) -> Option<i32> {
        (self.0[2] == libc::SI_TIMER).then_some(self.0[4])
    }
}

/// Size of a page of memory.
const PAGE: u64 = 4096;

/// A thread that this process traces, by its id outside of the world.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tracee(pub(crate) i32);

/// The stop up to which a thread runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    /// To the next event: a system call, a signal, a new thread, or the end.
    Event,
    /// To the end of its current system call.
    CallEnd,
    /// To the end of its next instruction.
    Instruction,
}

/// The reason why a thread stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It has ended with this status: an exit code, or 128 + signal.
    Ended(i32),
    /// It is about to make a system call.
    Call,
    /// Its system call ended.
    CallEnd,
    /// It made a new thread or process.
    Made {
        /// Whether the parent waits in vfork(2) for the new process.
        waits: bool,
    },
    /// It executes another program.
    Executed,
    /// It is about to receive a signal.
    Signal(i32),
    /// It waits for another thread in a loop, without a system call.
    BusyWait,
    /// It was interrupted, after it had computed for this long without a stop.
    Preempted(std::time::Duration),
    /// It sleeps in the kernel until another thread wakes it.
    Sleeps,
    /// A stop that the tracer ignores.
    Other,
}

fn check(result: libc::c_long) -> io::Result<libc::c_long> {
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

impl Tracee {
    /// Asks for the events that this crate knows. The thread dies with the tracer.
    pub(crate) fn set_options(self) -> io::Result<()> {
        let options = libc::PTRACE_O_TRACESYSGOOD
            | libc::PTRACE_O_TRACESECCOMP
            | libc::PTRACE_O_TRACECLONE
            | libc::PTRACE_O_TRACEFORK
            | libc::PTRACE_O_TRACEVFORK
            | libc::PTRACE_O_TRACEEXEC
            | libc::PTRACE_O_EXITKILL;
        // SAFETY: passes numbers only.
        check(unsafe { libc::ptrace(libc::PTRACE_SETOPTIONS, self.0, 0, options) }).map(drop)
    }

    pub(crate) fn registers(self) -> io::Result<Registers> {
        let mut registers = MaybeUninit::<Registers>::uninit();
        // SAFETY: the kernel fills the structure, which has the size that it expects.
        unsafe {
            check(libc::ptrace(libc::PTRACE_GETREGS, self.0, 0, registers.as_mut_ptr()))?;
            Ok(registers.assume_init())
        }
    }

    /// XMM0 to XMM15.
    pub(crate) fn vector_registers(self) -> io::Result<[u32; 64]> {
        let mut registers = MaybeUninit::<libc::user_fpregs_struct>::uninit();
        // SAFETY: the kernel fills the structure, which has the size that it expects.
        unsafe {
            check(libc::ptrace(libc::PTRACE_GETFPREGS, self.0, 0, registers.as_mut_ptr()))?;
            Ok(registers.assume_init().xmm_space)
        }
    }

    pub(crate) fn set_registers(self, registers: &Registers) -> io::Result<()> {
        // SAFETY: the kernel reads the structure, which has the size that it expects.
        check(unsafe { libc::ptrace(libc::PTRACE_SETREGS, self.0, 0, &raw const *registers) })
            .map(drop)
    }

    /// Lets the thread run. `signal` is delivered to it, if it is not 0.
    pub(crate) fn resume(self, until: Until, signal: i32) -> io::Result<()> {
        let request = match until {
            Until::Event => libc::PTRACE_CONT,
            Until::CallEnd => libc::PTRACE_SYSCALL,
            Until::Instruction => libc::PTRACE_SINGLESTEP,
        };
        // SAFETY: passes numbers only.
        check(unsafe { libc::ptrace(request, self.0, 0, libc::c_long::from(signal)) }).map(drop)
    }

    /// Ends the tracing of a thread that is stopped.
    pub(crate) fn detach(self) -> io::Result<()> {
        // SAFETY: passes numbers only.
        check(unsafe { libc::ptrace(libc::PTRACE_DETACH, self.0, 0, 0) }).map(drop)
    }

    /// Sends SIGSTOP to this thread alone.
    pub(crate) fn send_stop(self) -> io::Result<()> {
        // SAFETY: passes numbers only.
        check(unsafe { libc::syscall(libc::SYS_tkill, self.0, libc::SIGSTOP) }).map(drop)
    }

    /// The id of a new thread, after [`Stop::Made`].
    pub(crate) fn new_thread(self) -> io::Result<Tracee> {
        let mut message: libc::c_ulong = 0;
        // SAFETY: the kernel writes one word.
        check(unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, self.0, 0, &raw mut message) })?;
        i32::try_from(message).map(Tracee).map_err(io::Error::other)
    }

    /// Waits for the next stop of exactly this thread.
    pub(crate) fn wait(self) -> io::Result<Stop> {
        let mut status = 0;
        loop {
            // SAFETY: the kernel writes one word.
            if unsafe { libc::waitpid(self.0, &raw mut status, libc::__WALL) } == self.0 {
                return Ok(stop(status));
            }
            let error = io::Error::last_os_error();
            if error.raw_os_error() != Some(libc::EINTR) {
                return Err(error);
            }
        }
    }

    /// Lets the kernel perform this call in place of the one at whose beginning the thread is.
    /// Returns its result.
    pub(crate) fn perform_instead(self, call: &Registers) -> io::Result<u64> {
        self.set_registers(call)?;
        self.resume(Until::CallEnd, 0)?;
        match self.wait()? {
            Stop::CallEnd => Ok(self.registers()?.rax),
            other => Err(io::Error::other(format!("{other:?} at a system call"))),
        }
    }

    /// Moves the thread from the end of a system call back to the beginning of this one. Signals
    /// stay pending.
    pub(crate) fn begin_again(self, call: &Registers) -> io::Result<()> {
        let blocked = self.blocked_signals()?;
        self.block_signals(u64::MAX)?;
        let mut registers = *call;
        rewind_to_call(&mut registers, call.orig_rax);
        self.set_registers(&registers)?;
        loop {
            self.resume(Until::Event, 0)?;
            match self.wait()? {
                Stop::Call => return self.block_signals(blocked),
                Stop::Signal(libc::SIGSTOP) => {}
                other => return Err(io::Error::other(format!("{other:?} before a system call"))),
            }
        }
    }

    /// Reads an instruction, or as much of it as is mapped. The rest stays zero.
    pub(crate) fn read_code<const N: usize>(self, address: u64) -> [u8; N] {
        let mut code = [0; N];
        if self.read(address, &mut code).is_err() {
            let in_page = N.min((PAGE - address % PAGE) as usize);
            let _ = self.read(address, &mut code[..in_page]);
        }
        code
    }

    /// Reads memory. Fails unless all of it is mapped.
    pub(crate) fn read(self, address: u64, into: &mut [u8]) -> io::Result<()> {
        if into.is_empty() {
            return Ok(());
        }
        let local = libc::iovec { iov_base: into.as_mut_ptr().cast(), iov_len: into.len() };
        let remote = libc::iovec { iov_base: address as *mut _, iov_len: into.len() };
        // SAFETY: the local part is the given slice; the other part is checked by the kernel.
        let done = unsafe { libc::process_vm_readv(self.0, &local, 1, &remote, 1, 0) };
        complete(done, into.len())
    }

    /// Writes memory that the program may write itself.
    pub(crate) fn write(self, address: u64, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let local =
            libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
        let remote = libc::iovec { iov_base: address as *mut _, iov_len: bytes.len() };
        // SAFETY: the local part is the given slice; the other part is checked by the kernel.
        let done = unsafe { libc::process_vm_writev(self.0, &local, 1, &remote, 1, 0) };
        complete(done, bytes.len())
    }

    /// Writes memory that may be read-only for the program, such as its code.
    pub(crate) fn overwrite(self, address: u64, bytes: &[u8]) -> io::Result<()> {
        for (chunk, at) in bytes.chunks(8).zip((address..).step_by(8)) {
            let mut word = [0; 8];
            self.read(at, &mut word)?;
            word[..chunk.len()].copy_from_slice(chunk);
            // SAFETY: the kernel checks the address, which is not one of this process.
            check(unsafe {
                libc::ptrace(libc::PTRACE_POKEDATA, self.0, at, u64::from_ne_bytes(word))
            })?;
        }
        Ok(())
    }

    pub(crate) fn read_words<const N: usize>(self, address: u64) -> io::Result<[u64; N]> {
        let mut words = [[0; 8]; N];
        self.read(address, words.as_flattened_mut())?;
        Ok(words.map(u64::from_ne_bytes))
    }

    pub(crate) fn write_words(self, address: u64, words: &[u64]) -> io::Result<()> {
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_ne_bytes()).collect();
        self.write(address, &bytes)
    }

    pub(crate) fn read_u32(self, address: u64) -> io::Result<u32> {
        let mut bytes = [0; 4];
        self.read(address, &mut bytes)?;
        Ok(u32::from_ne_bytes(bytes))
    }

    /// Reads a string that ends with a zero byte, or its first `limit` bytes.
    pub(crate) fn read_string(self, address: u64, limit: usize) -> io::Result<Vec<u8>> {
        let mut text = Vec::new();
        while text.len() < limit {
            let at = address + text.len() as u64;
            // Never across a page, because the next one may not be mapped.
            let length = usize::try_from((PAGE - at % PAGE).min(128)).unwrap_or(128);
            let mut part = vec![0; length];
            self.read(at, &mut part)?;
            if let Some(end) = part.iter().position(|&byte| byte == 0) {
                text.extend_from_slice(&part[..end]);
                break;
            }
            text.extend_from_slice(&part);
        }
        text.truncate(limit);
        Ok(text)
    }

    /// The signals that the thread blocks, one bit each.
    pub(crate) fn blocked_signals(self) -> io::Result<u64> {
        let mut mask = 0_u64;
        // SAFETY: the kernel writes 8 bytes.
        check(unsafe { libc::ptrace(libc::PTRACE_GETSIGMASK, self.0, 8, &raw mut mask) })?;
        Ok(mask)
    }

    /// Sets the signals that the thread blocks.
    pub(crate) fn block_signals(self, mask: u64) -> io::Result<()> {
        // SAFETY: the kernel reads 8 bytes.
        check(unsafe { libc::ptrace(libc::PTRACE_SETSIGMASK, self.0, 8, &raw const mask) })
            .map(drop)
    }

    /// The signals that wait for the thread alone, or for any thread of its process.
    pub(crate) fn pending_signal_infos(self, of_process: bool) -> io::Result<Vec<SignalInfo>> {
        /// Maximum number of pending signals that are read.
        const MOST: usize = 64;
        let arguments =
            libc::ptrace_peeksiginfo_args { off: 0, flags: u32::from(of_process), nr: MOST as i32 };
        let mut found = [SignalInfo([0; 32]); MOST];
        // SAFETY: the kernel writes at most `nr` structures of this size.
        let count = check(unsafe {
            libc::ptrace(libc::PTRACE_PEEKSIGINFO, self.0, &raw const arguments, found.as_mut_ptr())
        })?;
        Ok(found[..usize::try_from(count).unwrap_or(0).min(MOST)].to_vec())
    }

    /// Like `pending`, but as a bit set.
    pub(crate) fn pending_signals(self, of_process: bool) -> io::Result<u64> {
        let pending = self.pending_signal_infos(of_process)?;
        Ok(pending
            .iter()
            .fold(0, |set, info| set | crate::scheduler::delivery::signal_bit(info.0[0])))
    }
}

fn complete(done: isize, wanted: usize) -> io::Result<()> {
    match usize::try_from(done) {
        Err(_) => Err(io::Error::last_os_error()),
        Ok(done) if done < wanted => Err(io::Error::from_raw_os_error(libc::EFAULT)),
        Ok(_) => Ok(()),
    }
}

pub(crate) fn stop(status: i32) -> Stop {
    if libc::WIFEXITED(status) {
        return Stop::Ended(libc::WEXITSTATUS(status));
    }
    if libc::WIFSIGNALED(status) {
        return Stop::Ended(128 + libc::WTERMSIG(status));
    }
    let signal = libc::WSTOPSIG(status);
    match status >> 16 {
        0 if signal == libc::SIGTRAP | 0x80 => Stop::CallEnd,
        0 => Stop::Signal(signal),
        libc::PTRACE_EVENT_SECCOMP => Stop::Call,
        libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK => Stop::Made { waits: false },
        libc::PTRACE_EVENT_VFORK => Stop::Made { waits: true },
        libc::PTRACE_EVENT_EXEC => Stop::Executed,
        _ => Stop::Other,
    }
}
