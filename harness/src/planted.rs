//! A real node with a planted bug, or with none.

/// Runs a real node, and returns the exit code of the process.
pub(crate) fn run_node(args: server::cli::ServeArgs) -> i32 {
    #[cfg(all(debug_assertions, feature = "planted-bugs"))]
    return planted_bugs::run(args);
    #[cfg(not(all(debug_assertions, feature = "planted-bugs")))]
    server::cli::run(args)
}
