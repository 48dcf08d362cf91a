//! The `harness` binary, a thin wrapper around the library.

fn main() {
    harness::internal::set_commit(git_commit::current!());
    std::process::exit(harness::main());
}
