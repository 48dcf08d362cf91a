//! Commands that are printed for the user to copy into a shell.

use record::program::{CARGO_RUN, VARIABLE, command};

pub use record::program::quoted;

/// A variable that replaces the name of this program in printed commands. Child runs get it.
pub const PROGRAM: &str = VARIABLE;

/// The shell command with which this program was called. Under `cargo run` it names these features.
pub fn program(features: &[&str]) -> String {
    let called = command();
    if features.is_empty() || called != CARGO_RUN || std::env::var_os(PROGRAM).is_some() {
        return called;
    }
    format!("cargo run -p harness --features {} --", features.join(","))
}
