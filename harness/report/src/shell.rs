//! Commands that are printed for the user to copy into a shell.

use record::program::{VARIABLE, command};

pub use record::program::quoted;

/// A variable that replaces the name of this program in printed commands. Child runs get it.
pub const PROGRAM: &str = VARIABLE;

/// The shell command with which this program was called. Under `cargo run` it names these features.
#[doc(hidden)]
pub fn program(features: &[&str]) -> String {
    let called = command();
    let is_own = std::env::var_os(PROGRAM).is_none();
    match called.strip_suffix(" --").filter(|_| is_own && !features.is_empty()) {
        Some(cargo) => format!("{cargo} --features {} --", features.join(",")),
        None => called,
    }
}
