//! The harness under the name by which it is installed.

fn main() {
    harness::internal::set_commit(git_commit::current!());
    std::process::exit(harness::main());
}
