//! The server under the name by which it is installed.

fn main() {
    server::exit(server::cli::main());
}
