//! The layers that plant a bug in one node, and the state that they share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use proto::client::{Pipeline, PipelineCut};
use proto::kv::pipelined_request::Request;
use server::driver::PeerSender;
use server::layers::{Forwarded, Layers, NoLayers, ReplicaLayer, StateMachineLayer};
use server::log_store::LogStore;
use server::types::{GroupId, NodeId};
use tonic::metadata::MetadataMap;

use crate::benchmark::BenchmarkBug;
use crate::commands::Commands;
use crate::log::BuggyLog;
use crate::old_state::KeptState;
use crate::published::Published;
use crate::rare::RareState;
use crate::{Bug, RARE_BUGS, replica, requests};

/// A write of the log, with its sync, that takes longer than this is late.
const LATE_WRITE: Duration = Duration::from_millis(200);
/// How long an accepted connection counts as a sign of life: less than the shortest election timeout of the preset
/// `standard`.
const OPEN: Duration = Duration::from_millis(200);
/// The length of a lease: four fifths of the shortest election timeout of the preset `standard`.
const LEASE_MS: u64 = 400;
const LEASE_TICKS: u64 = 8;

/// The layers of one node with a bug.
#[derive(Debug)]
pub struct Planted {
    pub(crate) shared: Arc<Shared>,
    /// The layers of a bug of the benchmark.
    published: Option<Published>,
    #[cfg(feature = "store")]
    pub(crate) process: crate::process::Process,
}

/// The state that the layers of a node share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) bug: Bug,
    pub(crate) node: NodeId,
    /// Time between the ticks of the node.
    pub(crate) tick: Duration,
    log_written_since: Mutex<Option<Instant>>,
    no_room: AtomicBool,
    removed: AtomicBool,
    ending: AtomicBool,
    interrupted: AtomicBool,
    pub(crate) lease: Lease,
    /// The time at which each peer last accepted a connection.
    peers_opened: Mutex<BTreeMap<NodeId, Option<Instant>>>,
}

impl Planted {
    /// The layers of a node whose clock ticks at this interval.
    pub fn new(bug: Bug, node: NodeId, tick: Duration) -> Planted {
        let shared = Shared {
            bug,
            node,
            tick,
            log_written_since: Mutex::default(),
            no_room: AtomicBool::new(false),
            removed: AtomicBool::new(false),
            ending: AtomicBool::new(false),
            interrupted: AtomicBool::new(false),
            lease: Lease::default(),
            peers_opened: Mutex::default(),
        };
        Planted {
            shared: Arc::new(shared),
            published: BenchmarkBug::from_name(bug.name())
                .map(|bug| Published::embedded(bug, tick)),
            #[cfg(feature = "store")]
            process: crate::process::Process::default(),
        }
    }
}

impl Layers for Planted {
    fn log_store(&self, store: Box<dyn LogStore>) -> Box<dyn LogStore> {
        if let Some(published) = &self.published {
            return published.log_store(store);
        }
        #[cfg(feature = "store")]
        let store = self.process.open_data(&self.shared, store);
        Box::new(BuggyLog::new(Arc::clone(&self.shared), store))
    }

    fn peer_sender(&self, peers: Box<dyn PeerSender>) -> Box<dyn PeerSender> {
        match &self.published {
            Some(published) => published.peer_sender(peers),
            None => peers,
        }
    }

    fn replica(&self, _group: GroupId) -> Box<dyn ReplicaLayer> {
        replica::layer(&self.shared)
    }

    fn state_machine(&self, group: GroupId) -> Box<dyn StateMachineLayer> {
        if let Some(published) = &self.published {
            return published.state_machine(group);
        }
        match self.shared.bug {
            Bug::RestoreWithoutClear | Bug::SnapshotIgnored => {
                Box::new(KeptState::new(self.shared.bug))
            }
            bug if Commands::handles_bug(bug) => Box::new(Commands::new(Arc::clone(&self.shared))),
            bug if RARE_BUGS.contains(&bug) => Box::new(RareState::new(bug)),
            _ => Box::new(NoLayers),
        }
    }

    fn request(&self, request: &mut Request) {
        if self.shared.reads_locally() {
            requests::read_locally(request);
        }
    }

    fn meet(&self, headers: &mut MetadataMap) {
        if self.shared.bug == Bug::NewMemberRefused {
            headers.clear();
        }
    }

    fn forward(&self, pipeline: &Pipeline, forwarded: Forwarded) -> Result<(), PipelineCut> {
        #[cfg(feature = "store")]
        let Some(forwarded) = self.process.send_as_datagrams(forwarded) else { return Ok(()) };
        let forwarded = match self.shared.bug {
            Bug::LostSentAgain => requests::again_if_lost(forwarded),
            _ => forwarded,
        };
        NoLayers.forward(pipeline, forwarded)
    }
}

impl Shared {
    /// Records when the current log write began; `None` once it is done.
    pub(crate) fn log_is_written(&self, since: Option<Instant>) {
        *lock(&self.log_written_since) = since;
    }

    /// Does the log wait for its disk for too long?
    pub(crate) fn is_log_late(&self) -> bool {
        lock(&self.log_written_since).is_some_and(|since| since.elapsed() > LATE_WRITE)
    }

    /// Records whether there was disk space for the last snapshot.
    pub(crate) fn snapshot_had_room(&self, had_room: bool) {
        self.no_room.store(!had_room, Ordering::Relaxed);
    }

    /// Was there no room for the last snapshot?
    pub(crate) fn has_no_room(&self) -> bool {
        self.no_room.load(Ordering::Relaxed)
    }

    /// Reports whether the node was removed from its group.
    pub(crate) fn set_removed(&self, removed: bool) {
        self.removed.store(removed, Ordering::Relaxed);
    }

    /// Records that the node was told to shut down.
    #[cfg(feature = "store")]
    pub(crate) fn ends(&self) {
        self.ending.store(true, Ordering::Relaxed);
    }

    /// Was the node told to end?
    pub(crate) fn is_ending(&self) -> bool {
        self.ending.load(Ordering::Relaxed)
    }

    /// Records that the previous start was interrupted.
    #[cfg(feature = "store")]
    pub(crate) fn set_interrupted(&self) {
        self.interrupted.store(true, Ordering::Relaxed);
    }

    /// Was the start before this one cut short?
    pub(crate) fn was_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// Reports a peer, and the time at which it accepted a connection.
    #[cfg(feature = "store")]
    pub(crate) fn peer_opened(&self, peer: NodeId, at: Option<Instant>) {
        lock(&self.peers_opened).insert(peer, at);
    }

    /// Are this node and the peers that accept connections a majority?
    pub(crate) fn majority_opens(&self) -> bool {
        let peers = lock(&self.peers_opened);
        let open = peers.values().flatten().filter(|at| at.elapsed() < OPEN).count();
        2 * (open + 1) > peers.len() + 1
    }

    /// Does this node answer reads without its leader?
    fn reads_locally(&self) -> bool {
        match self.bug {
            Bug::LocalReads => true,
            Bug::RemovedReads => self.removed.load(Ordering::Relaxed),
            Bug::WallClockLease | Bug::TickLease => self.holds_lease(),
            _ => false,
        }
    }

    /// The time by which the lease is counted.
    pub(crate) fn lease_time(&self) -> u64 {
        match self.bug {
            Bug::WallClockLease => {
                let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
                since.map_or(0, |since| since.as_millis() as u64)
            }
            _ => self.lease.ticks.load(Ordering::Relaxed),
        }
    }

    /// A majority confirmed that the node led at this time.
    pub(crate) fn extend_lease(&self, from: u64) {
        let length = if self.bug == Bug::WallClockLease { LEASE_MS } else { LEASE_TICKS };
        self.lease.until.store(from + length, Ordering::Relaxed);
    }

    /// Does the lease last, whether the node still leads or not?
    pub(crate) fn holds_lease(&self) -> bool {
        self.lease_time() < self.lease.until.load(Ordering::Relaxed)
    }
}

/// A lease of leadership, which a node does not give up when it stops leading.
///
/// As long as its clock is right this does no harm with the preset `standard`: a follower that has
/// just heard from its leader refuses to vote for another node for longer than the lease lasts.
#[derive(Debug, Default)]
pub(crate) struct Lease {
    pub(crate) ticks: AtomicU64,
    until: AtomicU64,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
