//! The built-in store in this executable. The crates below `harness` do not link the store, so that an
//! edit of the store does not rebuild them; [`install`] gives them the functions that they need.

mod exploration;
pub(crate) mod plans;

use planted_bugs::benchmark::{further_arguments, unpadded};

/// Makes the store known to runs, searches and `list`.
pub(crate) fn install() {
    runner::usage::BUG_CHECK
        .get_or_init(|| |bug| replica_test::worlds::check_bug_of_process(bug.map(unpadded)));
    campaign::scheduling::explorer::EXPLORER.get_or_init(|| exploration::explore);
}

/// The rows that the store adds to the tables of `list`.
pub(crate) fn rows() -> commands::list::StoreRows {
    let bugs = planted_bugs::BUGS.iter().map(|bug| (bug.name(), bug.about()));
    let further = further_arguments().map(|bug| (bug.name, bug.about));
    commands::list::StoreRows {
        bugs: bugs.chain(further).map(|(name, about)| (name.into(), about.into())).collect(),
        parameters: replica_test::PARAMETERS.iter().map(|it| it.row("simulate")).collect(),
    }
}

/// Runs a real node, and returns the exit code of the process.
#[cfg(feature = "store")]
pub(crate) fn run_node(args: server::cli::ServeArgs) -> i32 {
    // Nodes inherit the user's RUST_LOG, which must not hide the lines of the store's agreement rule.
    if let Ok(filter) = std::env::var("RUST_LOG") {
        // SAFETY: the node has not started a thread yet.
        unsafe {
            std::env::set_var("RUST_LOG", format!("{filter},server_node::driver::hosted=info"))
        };
    }
    #[cfg(all(debug_assertions, feature = "planted-bugs"))]
    return planted_bugs::run(args);
    #[cfg(not(all(debug_assertions, feature = "planted-bugs")))]
    server::cli::run(args)
}
