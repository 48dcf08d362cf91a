//! The stack of a thread, in the form that failures store.

use serde::{Deserialize, Serialize};

use crate::source_name;

/// The signals whose default action is a crash: SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV and SIGSYS.
pub const CRASH_SIGNALS: [i32; 7] = [4, 5, 6, 7, 8, 11, 31];

/// Maximum number of frames in a [`Stack`], and (below) of characters in the name of a function.
const FRAMES_MAX: usize = 40;
const NAME_MAX: usize = 300;
/// Number of frames from which a stack may have overflowed.
const OVERFLOW_MIN: usize = 100;
/// Number of the innermost own frames in which a recursion is looked for, and (below) of the calls that show one.
const RECURSION_WINDOW: usize = 32;
const RECURSION_MIN: usize = 3;
/// The functions with which a statically linked C library ends a program.
const ABORTING: [&str; 4] = ["abort", "gsignal", "pthread_kill", "raise"];

/// One call on the stack of a thread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// `None` if the file has no symbol for the address.
    pub function: Option<String>,
    /// The name of the program or library, without its folder.
    pub file: String,
    /// The address within the file, as `addr2line` takes it.
    pub address: u64,
    /// Whether the code belongs neither to the operating system, nor to an interpreter or a language's runtime.
    pub is_own: bool,
}

/// The innermost frames of a thread, as text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stack {
    /// The function of the innermost frame that is the program's own, if it has a symbol. After a stack
    /// overflow, the function that has called itself.
    pub function: Option<String>,
    /// One line for each frame, the innermost first, such as `#0 db::Log::append (server+0x11a9)`.
    pub lines: Vec<String>,
}

impl Stack {
    /// Describes `frames`, of which the innermost comes first.
    pub fn new(frames: &[Frame]) -> Stack {
        let name = |frame: &Frame| {
            let name = source_name(frame.function.as_ref()?);
            Some(name.chars().filter(|it| !it.is_control()).take(NAME_MAX).collect::<String>())
        };
        let is_own = |frame: &&Frame| {
            frame.is_own && frame.function.as_deref().is_none_or(|it| !ABORTING.contains(&it))
        };
        let line = |(number, frame): (usize, &Frame)| {
            let name = name(frame).unwrap_or_else(|| "??".to_owned());
            format!("#{number} {name} ({}+{:#x})", frame.file.escape_debug(), frame.address)
        };
        let own = Vec::from_iter(frames.iter().filter(is_own).filter_map(name));
        let recursing = if frames.len() >= OVERFLOW_MIN { recursing_function(&own) } else { None };
        Stack {
            function: recursing.cloned().or_else(|| frames.iter().find(is_own).and_then(name)),
            lines: frames.iter().take(FRAMES_MAX).enumerate().map(line).collect(),
        }
    }
}

/// The function that identifies a recursion among the `own` functions of a stack, the innermost first. The
/// stack may overflow in any function of the cycle, or in one that they call, so this is the first of the cycle
/// by name.
pub fn recursing_function<T: Ord>(own: &[T]) -> Option<&T> {
    let innermost = &own[..own.len().min(RECURSION_WINDOW)];
    let repeats = |name: &&T| innermost.iter().filter(|it| it == name).count() >= RECURSION_MIN;
    innermost.iter().filter(repeats).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_function_is_that_of_the_innermost_own_frame() {
        let frame = |function: Option<&str>, is_own| Frame {
            function: function.map(str::to_owned),
            file: "db".to_owned(),
            address: 26,
            is_own,
        };
        let [runtime, abort] = [frame(None, false), frame(Some("abort"), true)];
        let own = frame(Some("db::apply [clone .cold]"), true);
        let stack = Stack::new(&[runtime, abort, own.clone()]);
        assert_eq!(stack.function.as_deref(), Some("db::apply"));
        assert_eq!(
            stack.lines,
            ["#0 ?? (db+0x1a)", "#1 abort (db+0x1a)", "#2 db::apply (db+0x1a)"]
        );
        assert_eq!(Stack::new(&[frame(None, true), own]).function, None, "a caller is not blamed");

        let overflow = |innermost: &[&str]| {
            let cycle = ["odd", "even"].into_iter().cycle().take(OVERFLOW_MIN);
            let names = innermost.iter().copied().chain(cycle);
            Stack::new(&Vec::from_iter(names.map(|it| frame(Some(it), true)))).function.unwrap()
        };
        assert_eq!([&[][..], &["even"], &["add"]].map(overflow), ["even"; 3]);
    }
}
