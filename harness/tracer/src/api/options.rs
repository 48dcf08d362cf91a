//! The options of a world.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::FixedPlaces;
use crate::events::Observe;
use crate::halt::Halt;
use crate::storms::Listed;
use crate::triggers::Effect;
use crate::triggers::Strike;

/// The options of a world.
#[derive(Debug, Clone)]
pub struct WorldOptions {
    /// The folder of the run. Inside of the world it is [`RUN`](crate::RUN).
    pub folder: PathBuf,
    /// The first program, which starts the nodes and injects faults through requests to the tracer.
    pub program: PathBuf,
    /// Its arguments, with its name.
    pub arguments: Vec<OsString>,
    /// The environment of all programs.
    pub environment: Vec<(OsString, OsString)>,
    /// The seed of all random choices of the simulation.
    pub seed: u64,
    /// Virtual time after which the world ends without a result.
    pub limit: Duration,
    /// Whether all calls are traced, with the data that they read and write. Slower.
    pub full_log: bool,
    /// Whether nodes may have disks that can fail. Slower.
    pub has_disks: bool,
    /// Whether the files of the nodes are kept, and not only their logs.
    pub keeps_data: bool,
    /// Whether the output of the first program is shown on stderr.
    pub shows_output: bool,
    /// Exposes the real modification times of files: deliberate nondeterminism, for tests.
    pub leaks_clock: bool,
}

/// An alternative continuation of a simulation. The run is unchanged up to `at`; then its choices follow from another
/// seed, and its first program gets SIGUSR1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Branch {
    /// The moment on the wall clock of the first program, in nanoseconds since 1970.
    pub at: u64,
    /// The seed from then on.
    pub seed: u64,
}

/// Further options of a world, which have defaults.
#[derive(Debug, Clone, Default)]
pub struct Setup {
    /// Continues with another seed from a given time on.
    pub branch: Option<Branch>,
    /// The point at which the simulation halts for a debugger.
    pub halt: Option<Halt>,
    /// The number of processors that programs see, up to 64. By default it follows from the seed.
    pub processors: Option<u32>,
    /// The faults that events trigger.
    pub strikes: Vec<Strike>,
    /// Whether all `strikes` wait for [`Request::ArmStrike`](crate::requests::Request::ArmStrike), and not only those
    /// with `of same`.
    pub holds_strikes: bool,
    /// The decisions of storms, as far as they are given.
    pub listed: Listed,
    /// Asks for records of events.
    pub observe: Option<Observe>,
    /// Folders that never change. Each appears read-only in [`IMAGES`](crate::IMAGES) under its base name, wherever it
    /// is on the host.
    pub images: Vec<PathBuf>,
    /// The first argument that identifies a launcher, which only prepares a node's start. Launchers cause no events.
    pub launcher_argument: Option<String>,
    /// Whether a node that spins ends the world with [`Outcome::spin`](crate::Outcome::spin), in
    /// place of an error.
    pub reports_spins: bool,
    /// The CPU time for which a thread may compute without a system call before it is preempted; see
    /// [`Outcome::preempted`](crate::Outcome::preempted). The default is five seconds.
    pub computation_limit: Option<Duration>,
    /// Gives each node its own /tmp, /dev/shm and IPC namespace, and a pipe for its output. The tracer calls the
    /// function once, inside the simulation's file system.
    pub own_machines: Option<fn(&WorldOptions) -> PrepareTmp>,
    /// Makes the simulation identical across checkouts and users: these files appear at fixed paths, the umask is
    /// fixed, and the log omits addresses, owners and permissions.
    pub fixed_places: Option<FixedPlaces>,
    /// Whether the time between two reads of a clock varies, as on a real machine.
    pub has_clock_jitter: bool,
    /// The addresses and names of the nodes, if they are not the usual ones.
    pub hosts: Option<::record::hosts::Hosts>,
    /// The node groups within which a triggered fault counts a majority. If empty, all nodes form one group that may
    /// get every effect.
    pub groups: Vec<NodeGroup>,
    /// Absolute paths that programs need. An entry of the host's /mnt is visible only if it contains such a path.
    pub needed: Vec<PathBuf>,
}

/// Nodes with the same task.
#[derive(Debug, Clone, Default)]
pub struct NodeGroup {
    /// Each node with the effects that it may get.
    pub nodes: BTreeMap<u16, Vec<Effect>>,
}

/// Prepares /tmp for one start of a node, given its command and its log; `None` lets the node share the simulation's
/// /tmp. It runs in the tracer, so the files that it reads are not recorded as inputs.
pub type PrepareTmp = Box<dyn FnMut(&[OsString], &Path) -> io::Result<Option<OwnTmp>>>;

/// The /tmp of a node.
#[derive(Debug, Clone)]
pub struct OwnTmp {
    /// The folder that the node sees there.
    pub folder: PathBuf,
    /// The entries of the shared /tmp that the node sees too. Each needs a mount point in `folder`.
    pub shown: Vec<OsString>,
}
