//! Real nodes with a bug, and the bugs that need a node's environment: its data directory, its peers and the signals of
//! its process.

use std::error::Error;
use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal, raise};
use server::cli::{self, ServeArgs};
use server::layers::Forwarded;
use server::log_store::LogStore;
use server::state_machine::{Changes, RocksdbStateStores, StateStore, StateStores};
use server::{ServerConfig, Storage};

use crate::benchmark::{self, BenchmarkBug, OBSERVE};
use crate::datagrams::Datagrams;
use crate::planted::Shared;
use crate::{BUGS, Bug, Planted, published};

/// With `ending-acks`, the time that a node goes on after SIGTERM.
const ENDING: Duration = Duration::from_millis(150);
/// With `interrupted-start`, a start that lasted longer was not cut short.
const START: Duration = Duration::from_secs(1);
/// With `knock-reads`, the interval between two probing connections to a peer.
const KNOCK_INTERVAL: Duration = Duration::from_millis(50);
/// With `knock-reads`, the time that a peer may take to accept a probing connection.
const KNOCK_TIMEOUT: Duration = Duration::from_millis(100);

/// The environment of a node that runs as a process. A node of the in-process test has none.
#[derive(Debug, Default)]
pub(crate) struct Process {
    config: Option<ServerConfig>,
    datagrams: Option<&'static Datagrams>,
}

/// Runs a node like [`cli::run`], with the bug that its options name, if they name one. Must be called
/// before the process has other threads.
pub fn run(mut args: ServeArgs) -> i32 {
    let Some(name) = args.bug.take() else { return cli::run(args) };
    let benchmarked = BenchmarkBug::from_name(benchmark::unpadded(&name));
    if benchmarked.is_some() || benchmark::unpadded(&name) == OBSERVE {
        return published::run(args, benchmarked);
    }
    let Some(bug) = Bug::from_name(&name) else {
        let further = benchmark::further_arguments().map(|bug| bug.name);
        let names: Vec<&str> = BUGS.iter().map(|bug| bug.name()).chain(further).collect();
        eprintln!("error: there is no bug {name:?}\nhint: one of {}", names.join(", "));
        return cli::EXIT_USAGE;
    };
    if bug == Bug::NoRoomPassedOver {
        // Otherwise no entries would come while the disk is full.
        args.sets.push("limits.disk-reserve-bytes=0".to_owned());
    }
    // The store reports options that are wrong.
    let Ok(config) = args.clone().into_config() else { return cli::run(args) };
    let mut planted = Planted::new(bug, config.node, config.tick);
    planted.process = Process::start(&planted.shared, config);
    cli::run_layered(args, Arc::new(planted))
}

impl Process {
    fn start(shared: &Arc<Shared>, config: ServerConfig) -> Process {
        match shared.bug {
            Bug::EndingAcks => end_late(Arc::clone(shared)),
            Bug::KnockReads => knock(shared, &config),
            Bug::FoundersForget => {
                if let Some(data) = data_directory(&config) {
                    restore_identity(data);
                }
            }
            _ => {}
        }
        let datagrams = Datagrams::open(shared.bug, &config);
        Process { config: Some(config), datagrams }
    }

    /// Called with the log store when it was opened, and before the states are.
    pub(crate) fn open_data(
        &self,
        shared: &Arc<Shared>,
        mut log: Box<dyn LogStore>,
    ) -> Box<dyn LogStore> {
        let Some(config) = &self.config else { return log };
        let Some(data) = data_directory(config) else { return log };
        match shared.bug {
            Bug::InterruptedStart => notice_interrupted_start(shared, data),
            Bug::FoundersForget => {
                // Without the copy the bug does not show.
                let _ = fs::copy(data.join("meta.json"), data.with_extension("identity"));
            }
            Bug::DamagedStateAnew => {
                if let Err(error) = begin_damaged_states_anew(config, data, &mut *log) {
                    tracing::warn!("begin the states anew: {error}");
                }
            }
            _ => {}
        }
        log
    }

    /// Sends a request as datagrams, if it goes that way; otherwise returns it.
    pub(crate) fn send_as_datagrams(&self, forwarded: Forwarded) -> Option<Forwarded> {
        match self.datagrams {
            Some(datagrams) => datagrams.send(forwarded),
            None => Some(forwarded),
        }
    }
}

/// The data directory, if the node has one.
pub(crate) fn data_directory(config: &ServerConfig) -> Option<&Path> {
    match &config.storage {
        Storage::Rocksdb { data } => Some(data),
        Storage::Memory => None,
    }
}

/// Delays SIGTERM: the store gets another terminating signal a little later.
fn end_late(shared: Arc<Shared>) {
    let mut signals = SigSet::empty();
    signals.add(Signal::SIGTERM);
    // All later threads inherit this, so that only the one below gets the signal.
    if signals.thread_block().is_err() {
        return;
    }
    thread::spawn(move || {
        if signals.wait().is_ok() {
            shared.ends();
            thread::sleep(ENDING);
            let _ = raise(Signal::SIGINT);
        }
    });
}

/// Probes all peers by connecting to them repeatedly.
fn knock(shared: &Arc<Shared>, config: &ServerConfig) {
    for (peer, address) in config.peers.iter().filter(|(peer, _)| **peer != config.node) {
        let Ok(address) = address.parse::<SocketAddr>() else { continue };
        let (peer, shared) = (*peer, Arc::clone(shared));
        shared.peer_opened(peer, None);
        thread::spawn(move || {
            loop {
                if TcpStream::connect_timeout(&address, KNOCK_TIMEOUT).is_ok() {
                    shared.peer_opened(peer, Some(Instant::now()));
                }
                thread::sleep(KNOCK_INTERVAL);
            }
        });
    }
}

/// Gives an empty data directory the identity of the one before it.
fn restore_identity(data: &Path) {
    let (meta, copy) = (data.join("meta.json"), data.with_extension("identity"));
    if !meta.exists() && copy.exists() {
        let _ = fs::create_dir_all(data).and_then(|()| fs::copy(copy, meta));
    }
}

/// Looks for a file that is there only while a node starts, and creates it for this start.
fn notice_interrupted_start(shared: &Shared, data: &Path) {
    let file = data.join("starting");
    if file.exists() {
        shared.set_interrupted();
    }
    // Without the file the bug does not show.
    if fs::write(&file, b"").is_ok() {
        thread::spawn(move || {
            thread::sleep(START);
            let _ = fs::remove_file(file);
        });
    }
}

/// Replaces each state that cannot be opened by an empty one that claims to be where its log begins.
fn begin_damaged_states_anew(
    config: &ServerConfig,
    data: &Path,
    log: &mut dyn LogStore,
) -> Result<(), Box<dyn Error>> {
    let mut states = RocksdbStateStores::new(data.join("state"), config.rocksdb.clone());
    for group in log.groups()? {
        let Err(error) = states.open(group) else { continue };
        tracing::warn!(group = group.0, "begins the state anew: {error}");
        let applied = log.load(group)?.base;
        states.remove(group)?;
        states.open(group)?.write(Changes { applied, ..Changes::default() })?;
    }
    Ok(())
}
