//! `server serve`: one node of a cluster; `server config`: its settings file.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;

pub use crate::config::{Peers, ServeArgs, StorageKind, UsageError};

use crate::config::{SAMPLE, ServerConfig, Settings};
use crate::driver::EXIT_STORAGE;
use crate::error::ServerError;
use crate::layers::{Layers, NoLayers};
use crate::listeners::Listeners;
use crate::server::Server;
use crate::space::SpaceLimits;

use super::network::NetworkRuntime;
use super::{EXIT_FAILURE, EXIT_OK, EXIT_USAGE, fail};

/// Time for closing the stores, out of the two seconds within which the process ends after a signal.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(1_800);

/// Prints a settings file with every key, its default and what it means.
pub(super) fn print_sample() -> i32 {
    print(SAMPLE)
}

/// Runs a server until a signal ends it, and returns the exit code. Starts its own tokio runtime.
/// Threads of the node may outlive the call, so a program should then end with [`crate::exit`].
pub fn run(args: ServeArgs) -> i32 {
    run_layered(args, Arc::new(NoLayers))
}

/// Like [`run`], with layers between the parts of the node.
pub fn run_layered(args: ServeArgs, layers: Arc<dyn Layers>) -> i32 {
    start_logging();
    abort_on_panic();
    let print_config = args.print_config;
    let (config, space) = match args.into_config_and_space() {
        Ok(both) => both,
        Err(error) => return fail(&error, EXIT_USAGE),
    };
    let settings = Settings::of(&config).with_space_limits(space).to_toml();
    if print_config {
        return match config.check().and_then(|()| space.check(&config)) {
            Ok(()) => print(&settings),
            Err(error) => fail(&error, EXIT_USAGE),
        };
    }
    tracing::info!("settings in force:\n{settings}");
    crate::open_files::raise_limit();
    // Keeps all files private, also those that RocksDB creates.
    // SAFETY: the call touches no memory and cannot fail.
    unsafe { libc::umask(0o077) };
    let runtime = match NetworkRuntime::start() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format_args!("start the runtime: {error}"), EXIT_FAILURE),
    };
    let code = match runtime.block_on(serve(config, space, layers)) {
        Ok(()) => EXIT_OK,
        Err(ServerError::Config(error)) => fail(&error, EXIT_USAGE),
        Err(error) if error.is_of_storage() => fail(&error, EXIT_STORAGE),
        Err(error) => fail(&error, EXIT_FAILURE),
    };
    runtime.shutdown_timeout(Duration::from_millis(100));
    code
}

async fn serve(
    config: ServerConfig,
    space: SpaceLimits,
    layers: Arc<dyn Layers>,
) -> Result<(), ServerError> {
    // The handlers come first, so that a signal during the start is not lost.
    let mut terminate = signal(SignalKind::terminate()).map_err(ServerError::Signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(ServerError::Signals)?;
    config.check()?;
    let listeners = Listeners::bind(&config)?;
    let mut signalled = std::pin::pin!(async {
        tokio::select! {
            _ = terminate.recv() => tracing::info!("SIGTERM: stopping"),
            _ = interrupt.recv() => tracing::info!("SIGINT: stopping"),
        }
    });
    let server = tokio::select! {
        started = Server::start_within(space, config, listeners, layers) => started?,
        // A start may end at any point, as it does in a crash.
        () = &mut signalled => return Ok(()),
    };
    let end = tokio::select! {
        () = signalled => Ok(()),
        () = server.stop_wanted() => {
            tracing::info!("stopping at the request of an operator");
            Ok(())
        }
        second = server.wait_for_older_cluster() => Err(second.into()),
    };
    if tokio::time::timeout(SHUTDOWN_TIMEOUT, server.shutdown()).await.is_err() {
        tracing::warn!("closing the stores takes too long; the log will be replayed");
    }
    end
}

/// Makes a panic in any thread end the process. Tokio would only drop the task, and the node would
/// go on without it.
fn abort_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
}

/// Logs to stderr as set in RUST_LOG, unless the program has set up logging already.
fn start_logging() {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
    let color = std::io::IsTerminal::is_terminal(&std::io::stderr())
        && std::env::var_os("NO_COLOR").is_none();
    let _ = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(color)
        .try_init();
}

fn print(text: &str) -> i32 {
    match std::io::stdout().write_all(text.as_bytes()) {
        Ok(()) => EXIT_OK,
        Err(_) => EXIT_FAILURE,
    }
}
