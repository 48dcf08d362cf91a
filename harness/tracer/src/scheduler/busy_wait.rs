//! Threads that wait for another thread in a loop, without a system call.
//!
//! Only one thread runs at a time, so such a loop would never end. A thread that computes for long
//! is interrupted and single-stepped. If its registers and the memory that it writes return to an
//! earlier state, it cannot leave the loop by itself, and other threads run.
//!
//! Runs still repeat, although the moment of the interrupt depends on the machine: a thread that
//! makes progress continues unchanged, and a thread that waits stops at a place in its loop that
//! follows from the virtual time. That place varies, because the loop may hold a lock at some.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use std::{io, mem};

use iced_x86::{Decoder, DecoderOptions, InstructionInfoFactory, Mnemonic, OpAccess, Register};

use crate::debugging::breakpoints::BREAKPOINT;
use crate::ptrace::tracee::{Registers, Stop, Tracee, Until, rewind_to_call};
use crate::ptrace::waiter::{NoStop, Waiter};
use crate::record::log::hash;
use crate::tracer::tables::Id;
use crate::tracer::world::World;
use crate::{WorldError, clock, direct};

/// Maximum number of instructions that are single-stepped in search of a loop.
const STEPS_MAX: usize = 1_000;
/// Length of the longest x86 instruction.
const INSTRUCTION_MAX: usize = 15;
/// Processor time without a stop after which a thread is stepped, in hundredths of a second. It
/// doubles with each search that finds nothing, up to [`COMPUTES_LONG_MAX`].
const COMPUTES_LONG: u64 = 2;
const COMPUTES_LONG_MAX: u64 = 100;
/// The flags that instructions compute: carry, parity, adjust, zero, sign, direction and overflow.
const COMPUTED_FLAGS: u64 = 0xcd5;

/// The state of a thread before one instruction.
struct Step {
    registers: State,
    uses_vectors: bool,
    /// The bytes that the instruction may overwrite, each with its address.
    overwritten: Vec<(u64, u8)>,
    /// Whether the instruction is atomic, and so may take or release a lock.
    is_atomic: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    instruction: u64,
    flags: u64,
    /// In the order of their numbers.
    general: [u64; 16],
    /// XMM0 to XMM15, with which compilers copy and clear small structures.
    vectors: [u32; 64],
}

impl World {
    /// Waits until a thread that was resumed stops, sleeps, is found in a busy wait, or must be preempted.
    pub(crate) fn wait_for_stop(&mut self, id: Id, has_signal: bool) -> Result<Stop, NoStop> {
        let known = self.threads.get(&id).ok_or_else(lost)?;
        let thread = known.tracee;
        if known.may_sleep {
            return self.wait_for_stop_or_sleep(thread);
        }
        let executes = matches!(known.number, libc::SYS_execve | libc::SYS_execveat);
        let others_may_end =
            has_signal || executes || matches!(known.number, libc::SYS_exit_group | libc::SYS_kill);
        // A thread that executes a program gets the id of the first one.
        let first = executes.then(|| self.processes.get(&known.process)).flatten();
        let ids = [thread, first.map_or(thread, |process| Tracee(process.outside))];
        let in_call = known.in_call;
        let mut began = None;
        let mut computed_at_first = None;
        let mut computed_before = None;
        let mut long = COMPUTES_LONG;
        loop {
            if let Some(stop) = self.waiter.wait_briefly(&ids, others_may_end, &mut began)? {
                return Ok(stop);
            }
            if in_call {
                if self.opens_named_pipe(id) {
                    return self.wait_for_stop_or_sleep(thread);
                }
                continue;
            }
            let Some(computed) = self.user_time(thread) else { continue };
            let in_turn = computed.saturating_sub(*computed_at_first.get_or_insert(computed));
            let in_turn = Duration::from_millis(10 * in_turn);
            let is_overdue = self.computation_limit(id).is_some_and(|limit| in_turn >= limit);
            if is_overdue || computed >= *computed_before.get_or_insert(computed) + long {
                computed_before = Some(computed);
                long = (2 * long).min(COMPUTES_LONG_MAX);
                if let Some(stop) = interrupt(&mut self.waiter, thread)? {
                    return Ok(stop);
                }
                // The tracer's code in the process shares its variables between threads.
                let rip = thread.registers()?.rip;
                if is_overdue && !clock::is_own_code(rip) && !direct::is_in_stub(thread, rip) {
                    return Ok(Stop::Preempted(in_turn));
                }
                if let Some(stop) = self.step_and_resume(thread)? {
                    return Ok(stop);
                }
            }
        }
    }

    /// Continues a thread after a busy wait, which probably goes on.
    pub(crate) fn continue_busy_wait(&mut self, id: Id) -> Result<Stop, NoStop> {
        let thread = self.threads.get(&id).ok_or_else(lost)?.tracee;
        self.step_and_resume(thread)?.map_or_else(|| self.wait_for_stop(id, false), Ok)
    }

    /// Single-steps a stopped thread, and resumes it unless that gives a reason to stop.
    fn step_and_resume(&mut self, thread: Tracee) -> Result<Option<Stop>, NoStop> {
        // The kernel would unblock the signal of a step for good, and remove its handler.
        let blocked = thread.blocked_signals()?;
        thread.block_signals(blocked & !(1 << (libc::SIGTRAP - 1)))?;
        let stop = find_loop(&mut self.waiter, thread, hash(0, &self.clock.now.to_le_bytes()))?;
        if !matches!(stop, Some(Stop::Ended(_))) {
            thread.block_signals(blocked)?;
        }
        if stop.is_none() {
            thread.resume(Until::Event, 0)?;
        }
        Ok(stop)
    }

    /// The time that the process of a thread has computed outside of the kernel, in hundredths of a
    /// second.
    fn user_time(&self, thread: Tracee) -> Option<u64> {
        let stat = self.enclosure.read_proc_file(thread.0, "stat").ok()?;
        String::from_utf8_lossy(&stat).rsplit_once(')')?.1.split_whitespace().nth(11)?.parse().ok()
    }
}

fn lost() -> io::Error {
    io::Error::other(WorldError::Lost)
}

/// Stops a running thread between two instructions. Returns a stop if the thread has ended.
fn interrupt(waiter: &mut Waiter, thread: Tracee) -> Result<Option<Stop>, NoStop> {
    thread.send_stop()?;
    loop {
        match waiter.wait(thread)? {
            Stop::Signal(libc::SIGSTOP) => return Ok(None),
            // It began a call just before the signal arrived, and makes that call again later.
            Stop::Call => {
                let mut registers = thread.registers()?;
                // The kernel skips a call with the number -1.
                let number = mem::replace(&mut registers.orig_rax, u64::MAX);
                rewind_to_call(&mut registers, number);
                thread.set_registers(&registers)?;
            }
            // It ran into a breakpoint just before the signal arrived, and does so again later.
            Stop::Signal(libc::SIGTRAP) => {
                let mut registers = thread.registers()?;
                registers.rip -= 1;
                if thread.read_code(registers.rip) == [BREAKPOINT] {
                    thread.set_registers(&registers)?;
                }
            }
            // An instruction faulted just before the signal arrived, and faults again later.
            Stop::Signal(_) => {}
            other => return Ok(Some(other)),
        }
        thread.resume(Until::Event, 0)?;
    }
}

/// Single-steps a thread until its state repeats, and then on to the chosen point in that loop.
fn find_loop(waiter: &mut Waiter, thread: Tracee, choice: u64) -> Result<Option<Stop>, NoStop> {
    let mut steps: Vec<Step> = Vec::new();
    let mut place = None;
    let mut vectors = thread.vector_registers()?;
    while steps.len() < STEPS_MAX || place.is_some() && steps.len() < 2 * STEPS_MAX {
        let registers = thread.registers()?;
        if steps.last().is_some_and(|step| step.uses_vectors) {
            vectors = thread.vector_registers()?;
        }
        let now = state(&registers, vectors);
        if place.is_none()
            && let Some(earlier) = steps.iter().rposition(|step| step.registers == now)
            && memory_is_as_before(thread, &steps[earlier..])
        {
            place = place_to_wait(&steps[earlier..], choice);
        }
        if place == Some(now) {
            return Ok(Some(Stop::BusyWait));
        }
        let Some(step) = next_step(thread, &registers, now) else { return Ok(None) };
        steps.push(step);
        thread.resume(Until::Instruction, 0)?;
        match waiter.wait(thread)? {
            Stop::Signal(libc::SIGTRAP) => {}
            other => return Ok(Some(other)),
        }
    }
    Ok(None)
}

/// Chooses where in a loop the thread waits, independently of where stepping began: at the lowest state, or after an
/// atomic instruction.
fn place_to_wait(steps: &[Step], choice: u64) -> Option<State> {
    let following = steps.iter().zip(steps.iter().cycle().skip(1));
    let after_atomic = following.filter(|(step, _)| step.is_atomic).map(|(_, next)| next.registers);
    let lowest = steps.iter().map(|step| step.registers).min()?;
    let places: BTreeSet<State> = after_atomic.chain([lowest]).collect();
    places.iter().nth((choice % places.len() as u64) as usize).copied()
}

fn state(of: &Registers, vectors: [u32; 64]) -> State {
    let general = [
        of.rax, of.rcx, of.rdx, of.rbx, of.rsp, of.rbp, of.rsi, of.rdi, of.r8, of.r9, of.r10,
        of.r11, of.r12, of.r13, of.r14, of.r15,
    ];
    State { instruction: of.rip, flags: of.eflags & COMPUTED_FLAGS, general, vectors }
}

fn memory_is_as_before(thread: Tracee, steps: &[Step]) -> bool {
    // In reverse, so that the oldest value of each address stays.
    let before: BTreeMap<u64, u8> =
        steps.iter().rev().flat_map(|step| step.overwritten.iter().copied()).collect();
    before.into_iter().all(|(address, byte)| read_byte(thread, address).ok() == Some(byte))
}

/// The step of the next instruction. None if the instruction has effects that a
/// [`Step`] does not record, or would show the program that it is being stepped.
fn next_step(thread: Tracee, registers: &Registers, state: State) -> Option<Step> {
    let code: [u8; INSTRUCTION_MAX] = thread.read_code(registers.rip);
    let instruction = Decoder::with_ip(64, &code, registers.rip, DecoderOptions::NONE).decode();
    let mut factory = InstructionInfoFactory::new();
    let info = factory.info(&instruction);
    let is_in_state = |register: Register| {
        register.is_gpr()
            || register.is_segment_register()
            || (Register::XMM0..=Register::XMM15).contains(&register)
    };
    let is_special = matches!(
        instruction.mnemonic(),
        Mnemonic::INVALID | Mnemonic::Syscall | Mnemonic::Int | Mnemonic::Int3 | Mnemonic::Pushfq
    );
    if is_special || !info.used_registers().iter().all(|used| is_in_state(used.register())) {
        return None;
    }
    let value = |register: Register, _, _| match register {
        Register::FS => Some(registers.fs_base),
        Register::GS => Some(registers.gs_base),
        _ if register.is_segment_register() => Some(0),
        _ => register.is_gpr64().then(|| state.general[register.number()]),
    };
    let mut bytes = Vec::new();
    for used in info.used_memory() {
        if matches!(used.access(), OpAccess::Read | OpAccess::CondRead) {
            continue;
        }
        let size = Some(used.memory_size().size()).filter(|&size| size > 0)?;
        for address in (used.virtual_address(0, value)?..).take(size) {
            bytes.push((address, read_byte(thread, address).ok()?));
        }
    }
    let is_atomic = instruction.has_lock_prefix() || instruction.mnemonic() == Mnemonic::Xchg;
    let uses_vectors = info.used_registers().iter().any(|used| used.register().is_xmm());
    Some(Step { registers: state, uses_vectors, overwritten: bytes, is_atomic })
}

fn read_byte(thread: Tracee, address: u64) -> io::Result<u8> {
    let mut byte = [0];
    thread.read(address, &mut byte).map(|()| byte[0])
}
