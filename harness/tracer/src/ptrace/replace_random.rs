//! Replaces RDRAND and RDSEED in the code of a program or library by an illegal instruction, which
//! the tracer answers.
//!
//! Their bytes may also be in the middle of another instruction. A decoder that starts in front of
//! them at many places soon finds where instructions begin, whatever the place.

use std::io;

use iced_x86::{Code, Decoder, DecoderOptions};

use crate::ptrace::tracee::Tracee;

/// Bytes that are read at once.
const CHUNK: u64 = 1 << 20;
/// Number of bytes before a candidate instruction from which decoding starts.
const BEFORE: usize = 64;

/// Finds RDRAND and RDSEED in the code between two addresses, as offsets from `start`. Unreadable code has none.
pub(crate) fn find(thread: Tracee, start: u64, end: u64) -> io::Result<Vec<u64>> {
    let mut found = Vec::new();
    let mut at = start;
    while at < end {
        let mut code = vec![0; usize::try_from((end - at).min(CHUNK)).unwrap_or(0)];
        if thread.read(at, &mut code).is_err() {
            break;
        }
        found.extend(places(&code).into_iter().map(|place| at - start + place as u64));
        // An instruction may begin in this chunk and end in the next.
        let next = at + code.len() as u64;
        at = if next < end { next - BEFORE as u64 } else { next };
    }
    found.sort_unstable();
    found.dedup();
    Ok(found)
}

/// Replaces the instruction whose bytes 0F C7 are here by UD2 with the same operand.
pub(crate) fn replace(thread: Tracee, place: u64) -> io::Result<()> {
    thread.overwrite(place + 1, &[0x0b])
}

/// The offsets of `0F C7 /6` and `0F C7 /7` with a register.
fn places(code: &[u8]) -> Vec<usize> {
    let has_register = |place: &usize| code.get(place + 2).is_some_and(|operand| *operand >= 0xf0);
    let candidates = memchr::memmem::find_iter(code, &[0x0f, 0xc7]).filter(has_register);
    candidates.filter(|&place| is_instruction(code, place)).collect()
}

/// Whether most decoders that start in front of the bytes find the instruction that ends with them.
fn is_instruction(code: &[u8], place: usize) -> bool {
    let end = place + 3;
    let starts = place.saturating_sub(BEFORE)..=place;
    let count = starts.clone().count();
    let votes = starts.filter(|&start| {
        let mut decoder = Decoder::new(64, &code[start..end], DecoderOptions::NONE);
        while decoder.can_decode() {
            let instruction = decoder.decode();
            if decoder.position() == end - start {
                return is_random(instruction.code());
            }
        }
        false
    });
    2 * votes.count() > count
}

fn is_random(code: Code) -> bool {
    matches!(
        code,
        Code::Rdrand_r16
            | Code::Rdrand_r32
            | Code::Rdrand_r64
            | Code::Rdseed_r16
            | Code::Rdseed_r32
            | Code::Rdseed_r64
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Instructions in front of those that are looked for.
    const CODE: [u8; 12] = [0x48, 0x89, 0xe5, 0x48, 0x83, 0xec, 0x20, 0x31, 0xc0, 0xff, 0xc0, 0x90];

    #[test]
    fn instructions_are_found_but_not_their_bytes_in_others() {
        let with = |bytes: &[u8]| [CODE.repeat(8).as_slice(), bytes, &CODE].concat();
        let begin = CODE.len() * 8;
        // rdrand eax; rdrand r8; rdseed ax
        assert_eq!(places(&with(&[0x0f, 0xc7, 0xf0])), [begin]);
        assert_eq!(places(&with(&[0x49, 0x0f, 0xc7, 0xf0])), [begin + 1]);
        assert_eq!(places(&with(&[0x66, 0x0f, 0xc7, 0xf8])), [begin + 1]);
        // mov eax, 0x90f0c70f; rdpid rax
        assert!(places(&with(&[0xb8, 0x0f, 0xc7, 0xf0, 0x90])).is_empty());
        assert!(places(&with(&[0xf3, 0x0f, 0xc7, 0xf8])).is_empty());
    }
}
