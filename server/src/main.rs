//! The `server` binary. All code is in the library.

fn main() {
    server::exit(server::cli::main());
}
