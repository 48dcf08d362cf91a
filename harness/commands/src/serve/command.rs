//! The subcommand `serve`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use platform::output;
use report::exit_code::Tally;
use runner::run::start::{log_to_stderr, runtime};
use runner::usage::bad_usage;
use tokio::net::TcpListener;

use super::router::router;

/// Options of `serve`.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// The folder that holds runs
    #[arg(default_value = "results", value_name = "FOLDER")]
    pub folder: PathBuf,
    /// The port on 127.0.0.1; 0: any that is free
    #[arg(long, default_value_t = 8099)]
    pub port: u16,
}

/// The folder cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The folder does not exist.
    #[error("cannot open {}: {source}\nhint: give the results folder, as passed to --out", folder.display())]
    Folder {
        /// The folder.
        folder: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The port is in use, or not allowed.
    #[error("cannot listen on {address}: {source}\nhint: --port 0 picks a free port")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The server ended by itself.
    #[error("serve: {0}")]
    Serve(#[source] std::io::Error),
}

pub fn run(args: ServeArgs) -> anyhow::Result<Tally> {
    log_to_stderr();
    runtime()?.block_on(serve(args)).map_err(bad_usage)
}

/// Serves until Ctrl-C.
pub async fn serve(args: ServeArgs) -> Result<Tally, ServeError> {
    let folder = args.folder.clone();
    // Canonical, so that the targets of links can be compared with it.
    let root = std::fs::canonicalize(&folder)
        .and_then(|root| std::fs::read_dir(&root).map(|_| root))
        .map_err(|source| ServeError::Folder { folder, source })?;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, args.port));
    let listen = |source| ServeError::Listen { address, source };
    let listener = TcpListener::bind(address).await.map_err(listen)?;
    let address = listener.local_addr().map_err(listen)?;
    output::result(&format!("http://{address}/\n"));
    axum::serve(listener, router(root, address.port())).await.map_err(ServeError::Serve)?;
    Ok(Tally::single_success())
}
