//! A node as a program of its own.

use clap::Parser;
use omnipaxos_store::NodeArgs;

/// A node of a small replicated key-value store on OmniPaxos.
#[derive(Parser)]
#[command(version)]
struct Cli {
    #[command(flatten)]
    node: NodeArgs,
}

fn main() {
    omnipaxos_store::exit(omnipaxos_store::run(&Cli::parse().node));
}
