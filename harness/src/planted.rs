//! A real node with a planted bug, or with none.

/// Runs a real node, and returns the exit code of the process.
pub(crate) fn run_node(args: server::cli::ServeArgs) -> i32 {
    #[cfg(feature = "planted-bugs")]
    return planted_bugs::run(args);
    #[cfg(not(feature = "planted-bugs"))]
    server::cli::run(args)
}
