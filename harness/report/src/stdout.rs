//! Results on stdout, for commands that must not pass if their results are lost.

use std::io::{ErrorKind, IsTerminal, Write};

use record::output;

use crate::exit_code::{Exit, Tally};

/// Prints like [`output::result`]. A file that cannot be written counts as bad usage, like one that
/// is named on the command line. A closed pipe does not count.
pub fn print(text: &str, tally: &mut Tally) {
    let mut out = std::io::stdout().lock();
    if out.is_terminal() {
        return output::result(text);
    }
    match out.write_all(output::printable(text).as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            output::note(&format!("error: cannot write to stdout: {error}"));
            tally.add(Exit::BadUsage);
        }
        Ok(()) | Err(_) => {}
    }
}
