//! Makes each exception of C++ a stop, at which other threads may run.
//!
//! A loop that catches an exception and tries again has no system call, and is too long to be
//! recognised as a busy wait. MongoDB has one when it shuts down. So the first instruction of the
//! unwinder, which does nothing, becomes an illegal one that the tracer skips.

use std::ops::Range;
use std::{fs, io};

use crate::clock::SECOND;
use crate::tracee::Tracee;

/// Duration of an exception. A thread that waits in such a loop must let time pass.
pub(crate) const COST: u64 = SECOND / 10_000;
/// ENDBR64.
const FIRST: [u8; 4] = [0xf3, 0x0f, 0x1e, 0xfa];
/// UD2, and the rest of that instruction.
pub(crate) const REPLACED: [u8; 4] = [0x0f, 0x0b, 0x1e, 0xfa];

const UNWINDER: &[u8] = b"_Unwind_RaiseException\0";
/// The type of the ELF section with the dynamic symbols, and the sizes of its header and of a symbol.
const DYNAMIC_SYMBOLS: usize = 11;
const SECTION_HEADER: usize = 64;
const SYMBOL: usize = 24;

/// Replaces the instruction, if these addresses have the code of the unwinder from `offset` in `file`.
pub(crate) fn replace(thread: Tracee, file: &str, offset: u64, code: Range<u64>) -> io::Result<()> {
    if !file.contains("/libgcc_s") {
        return Ok(());
    }
    let found = fs::read(file).ok().and_then(|library| offset_of(&library, UNWINDER));
    let address =
        found.and_then(|found| (found as u64).checked_sub(offset)?.checked_add(code.start));
    match address {
        Some(address) if code.contains(&address) && thread.read_code(address) == FIRST => {
            thread.overwrite(address, &REPLACED)
        }
        _ => Ok(()),
    }
}

/// The place of a dynamic symbol in an ELF file of 64 bits; see elf(5).
fn offset_of(file: &[u8], name: &[u8]) -> Option<usize> {
    let number = |bytes: &[u8], at: usize, length: usize| {
        let bytes = bytes.get(at..at + length)?;
        Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    };
    let headers = file.get(number(file, 40, 8)?..)?.chunks_exact(SECTION_HEADER);
    let headers: Vec<&[u8]> = headers.take(number(file, 60, 2)?).collect();
    let content = |header| file.get(number(header, 24, 8)?..)?.get(..number(header, 32, 8)?);
    let symbols = headers.iter().find(|header| number(header, 4, 4) == Some(DYNAMIC_SYMBOLS))?;
    let names = content(headers.get(number(symbols, 40, 4)?)?)?;
    let has_name = |symbol: &&[u8]| {
        number(symbol, 0, 4)
            .and_then(|at| names.get(at..))
            .is_some_and(|text| text.starts_with(name))
    };
    let symbol = content(symbols)?.chunks_exact(SYMBOL).find(has_name)?;
    let section = headers.get(number(symbol, 6, 2)?)?;
    number(symbol, 8, 8)?.checked_sub(number(section, 16, 8)?)?.checked_add(number(section, 24, 8)?)
}
