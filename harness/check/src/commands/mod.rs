//! The subcommands. Each returns the tally of its work; an error means that input was refused.

mod check;
mod convert;
mod verify;
mod watch;

pub use self::check::check;
pub use convert::convert;
pub use verify::verify;
pub use watch::watch;
