//! The `harness` binary, a thin wrapper around the library.

fn main() {
    harness::host::set_commit(git_commit::current!());
    std::process::exit(harness::main());
}
