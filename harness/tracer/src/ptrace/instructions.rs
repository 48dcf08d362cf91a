//! Instructions that read the clock or random numbers of the processor.
//!
//! RDTSC is a signal, because the tracer has asked for that. RDRAND and RDSEED cannot be trapped:
//! they are replaced by an illegal instruction when a program or library is mapped.

use std::io;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use crate::ptrace::throws;
use crate::ptrace::tracee::{Registers, Tracee};

/// Maximum length of an instruction that is inspected.
const LENGTH_MAX: usize = 6;
/// Ticks of the time-stamp counter in a nanosecond.
const TICKS: u64 = 2;

/// The instruction that caused a signal.
pub(crate) enum Emulated {
    /// The signal was not caused by an emulated instruction.
    No,
    /// The clock was read.
    Clock,
    /// A random number was drawn.
    Random,
    /// An exception is thrown.
    Throw,
}

/// Emulates the instruction that caused a signal, if it is one of those in `Emulated`.
pub(crate) fn emulate(
    thread: Tracee,
    signal: i32,
    now: u64,
    random: &mut ChaCha8Rng,
) -> io::Result<Emulated> {
    let mut registers = thread.registers()?;
    let code: [u8; LENGTH_MAX] = thread.read_code(registers.rip);
    let emulated = match (signal, code) {
        (libc::SIGSEGV, [0x0f, 0x31, ..]) => {
            set_ticks(&mut registers, now);
            registers.rip += 2;
            Emulated::Clock
        }
        (libc::SIGSEGV, [0x0f, 0x01, 0xf9, ..]) => {
            set_ticks(&mut registers, now);
            registers.rcx = 0;
            registers.rip += 3;
            Emulated::Clock
        }
        (libc::SIGILL, code) if code.starts_with(&throws::REPLACED) => {
            registers.rip += throws::REPLACED.len() as u64;
            Emulated::Throw
        }
        (libc::SIGILL, code) => match replaced(&code) {
            Some(draw) => {
                draw.perform(&mut registers, random.next_u64());
                Emulated::Random
            }
            None => Emulated::No,
        },
        _ => Emulated::No,
    };
    if !matches!(emulated, Emulated::No) {
        thread.set_registers(&registers)?;
    }
    Ok(emulated)
}

fn set_ticks(registers: &mut Registers, now: u64) {
    let ticks = now * TICKS;
    registers.rax = ticks & 0xffff_ffff;
    registers.rdx = ticks >> 32;
}

/// A RDRAND or RDSEED whose second byte was replaced.
struct Draw {
    length: u64,
    register: u8,
    bits: u32,
}

/// Recognises `[66] [REX] 0F 0B /6 or /7` with a register.
fn replaced(code: &[u8; LENGTH_MAX]) -> Option<Draw> {
    let mut rest = &code[..];
    let is_short = rest[0] == 0x66;
    if is_short {
        rest = &rest[1..];
    }
    let rex = if rest[0] & 0xf0 == 0x40 { rest[0] } else { 0 };
    if rex != 0 {
        rest = &rest[1..];
    }
    let [0x0f, 0x0b, operand @ 0xf0..=0xff, ..] = *rest else { return None };
    let bits = match (rex & 8 != 0, is_short) {
        (true, _) => 64,
        (false, true) => 16,
        (false, false) => 32,
    };
    let length = (LENGTH_MAX - rest.len() + 3) as u64;
    Some(Draw { length, register: operand & 7 | (rex & 1) << 3, bits })
}

impl Draw {
    fn perform(&self, registers: &mut Registers, drawn: u64) {
        let target = match self.register {
            0 => &mut registers.rax,
            1 => &mut registers.rcx,
            2 => &mut registers.rdx,
            3 => &mut registers.rbx,
            4 => &mut registers.rsp,
            5 => &mut registers.rbp,
            6 => &mut registers.rsi,
            7 => &mut registers.rdi,
            8 => &mut registers.r8,
            9 => &mut registers.r9,
            10 => &mut registers.r10,
            11 => &mut registers.r11,
            12 => &mut registers.r12,
            13 => &mut registers.r13,
            14 => &mut registers.r14,
            _ => &mut registers.r15,
        };
        *target = match self.bits {
            64 => drawn,
            32 => drawn & 0xffff_ffff,
            _ => *target & !0xffff | drawn & 0xffff,
        };
        // The carry flag says that there was a number; the other arithmetic flags are cleared.
        registers.eflags = registers.eflags & !0x8d5 | 1;
        registers.rip += self.length;
    }
}
