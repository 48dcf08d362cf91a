//! Makes each exception of C++ a stop, at which other threads may run.
//!
//! A loop that catches an exception and tries again has no system call, and is too long to be
//! recognised as a busy wait. MongoDB has one when it shuts down. So the first instruction of the
//! unwinder, which does nothing, becomes an illegal one that the tracer skips.

use std::io;

use crate::calls::Mapping;
use crate::clock::SECOND;
use crate::functions;
use crate::ptrace::tracee::Tracee;

/// Virtual time that an exception takes, so that a thread which throws in a loop lets time pass.
pub(crate) const COST: u64 = SECOND / 10_000;
/// ENDBR64.
const FIRST: [u8; 4] = [0xf3, 0x0f, 0x1e, 0xfa];
/// UD2, and the rest of that instruction.
pub(crate) const REPLACED: [u8; 4] = [0x0f, 0x0b, 0x1e, 0xfa];

const UNWINDER: &str = "_Unwind_RaiseException";

/// The offset of the unwinder in this file, if the file has it.
pub(crate) fn find_unwinder(file: &str) -> Option<u64> {
    let all = file.contains("/libgcc_s").then(|| functions::read(file.as_ref()).ok())??;
    Some(all.iter().find(|function| function.name == UNWINDER)?.offset)
}

/// Replaces the unwinder's ENDBR64 by UD2, if this mapping contains the unwinder at this offset.
pub(crate) fn patch_unwinder(
    thread: Tracee,
    mapping: &Mapping<'_>,
    offset: Option<u64>,
) -> io::Result<()> {
    match offset.and_then(|offset| mapping.address_of(offset)) {
        Some(address) if thread.read_code(address) == FIRST => thread.overwrite(address, &REPLACED),
        _ => Ok(()),
    }
}
