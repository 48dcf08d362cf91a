//! A real node with a planted bug, or with none.

/// Runs a real node, and returns the exit code of the process.
pub(crate) fn run_node(args: server::cli::ServeArgs) -> i32 {
    // Nodes inherit the user's RUST_LOG, which must not hide the lines of the store's agreement rule.
    if let Ok(filter) = std::env::var("RUST_LOG") {
        // SAFETY: the node has not started a thread yet.
        unsafe { std::env::set_var("RUST_LOG", format!("{filter},server::driver::hosted=info")) };
    }
    #[cfg(all(debug_assertions, feature = "planted-bugs"))]
    return planted_bugs::run(args);
    #[cfg(not(all(debug_assertions, feature = "planted-bugs")))]
    server::cli::run(args)
}
