//! The services of a system, as a run needs to know them. An adapter file with `[node]` has one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use platform::NodeId;
use serde::Deserialize;

/// Heals all faults, and lets none begin before this time. Returns whether the heal has succeeded.
pub type StopFaults = Arc<dyn Fn(Instant) -> bool + Send + Sync>;

/// Nodes with one program.
#[derive(Debug, Clone)]
pub struct Service {
    /// Its name in the adapter file.
    pub name: String,
    /// The name of the service's group: the services among whose nodes a leader and a majority count.
    pub group: String,
    /// Its nodes, in ascending order.
    pub nodes: Vec<NodeId>,
    /// The port of its addresses, if it is not that of the platform.
    pub port: Option<u16>,
    /// Whether clients talk to the service.
    pub is_served: bool,
    /// Whether the service must exit with status 0 before the load begins.
    pub is_job: bool,
    /// Whether the service only runs test commands against other services.
    pub is_load: bool,
    /// Whether a node that was started again has recovered only once it stays up.
    pub must_stay_up: bool,
    /// The nodes that get disk faults together with its nodes, because they share a volume.
    pub disk_sharers: Vec<NodeId>,
    /// Whether it may end with status 0 at any time, and then stays down.
    pub may_finish: bool,
    /// Whether the service has `may-finish` in the adapter file, which then takes precedence over its restart policy.
    pub(crate) has_rule_for_end: bool,
    /// The services that its first start waits for.
    pub after: BTreeMap<String, Condition>,
    /// Whether the first start of its other nodes waits until its first node is ready.
    pub waits_for_first: bool,
    /// Whether [`Nodes::check_health`](crate::Nodes::check_health) says anything about its nodes.
    pub has_health_check: bool,
    /// Time in which its nodes must be healthy, or its job done.
    pub start_timeout: Duration,
    /// The classes of faults that the service gets.
    pub exposures: BTreeSet<Exposure>,
    /// The ends after which a node is started again.
    pub restarts: RestartPolicy,
    /// Maximum number of restarts in a row, if there is a limit.
    pub restart_limit: Option<u32>,
    /// The signal that asks the main process of a node to end; none for SIGTERM to all its processes.
    pub stop_signal: Option<i32>,
    /// The time that a node may take to exit after the stop signal, if the adapter file says so.
    pub stop_timeout: Option<Duration>,
}

/// The state of a service that another one waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    /// The service's nodes were started.
    Started,
    /// The service's nodes have passed their health check.
    Ready,
    /// The service's nodes have exited with status 0.
    Done,
}

/// The treatment of a node that ends by itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartPolicy {
    /// The exit counts as a crash.
    #[default]
    Never,
    /// The node is restarted, unless its status is 0.
    OnFailure,
    /// The node is always restarted.
    Always,
}

/// A class of faults from which a service can be exempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exposure {
    /// Cut and shaped links.
    Network,
    /// SIGKILL and power losses.
    Kill,
    /// Pauses, and a slow processor.
    Pause,
    /// Requests to end.
    Stop,
    /// Disks that fail, and power losses.
    Disk,
    /// Wrong clocks.
    Clock,
}

impl Exposure {
    /// All classes, each with its word in `spare`.
    pub(crate) const ALL: [(&str, Exposure); 6] = [
        ("network", Exposure::Network),
        ("kill", Exposure::Kill),
        ("pause", Exposure::Pause),
        ("stop", Exposure::Stop),
        ("disk", Exposure::Disk),
        ("clock", Exposure::Clock),
    ];
}

/// The lowest exit status that stands for a signal.
const SIGNALLED: i32 = 128;
/// The statuses that stand for SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV and SIGSYS.
pub const CRASH_STATUSES: [i32; 7] = [132, 133, 134, 135, 136, 139, 159];
/// Time in which the nodes of a service must be healthy, unless it has its own.
const START_TIMEOUT: Duration = Duration::from_secs(60);

impl Service {
    /// The only service of a cluster with this number of equal nodes.
    pub fn single(nodes: u16) -> Service {
        Service {
            name: "node".to_owned(),
            group: "node".to_owned(),
            nodes: (1..=nodes).map(NodeId).collect(),
            port: None,
            is_served: true,
            is_job: false,
            is_load: false,
            must_stay_up: false,
            disk_sharers: Vec::new(),
            restart_limit: None,
            may_finish: false,
            has_rule_for_end: false,
            after: BTreeMap::new(),
            waits_for_first: false,
            has_health_check: false,
            start_timeout: START_TIMEOUT,
            exposures: Exposure::ALL.map(|(_, exposure)| exposure).into(),
            restarts: RestartPolicy::Never,
            stop_signal: None,
            stop_timeout: None,
        }
    }

    /// Whether other nodes use the disks of its nodes, or the other way round.
    pub fn shares_disk(&self) -> bool {
        !self.disk_sharers.is_empty()
    }

    /// Whether a node that has ended with this status has done its work.
    pub fn is_finished_by(&self, status: i32) -> bool {
        status == 0
            && (self.is_job
                || self.may_finish
                || self.restarts == RestartPolicy::OnFailure
                    && !self.is_served
                    && !self.has_rule_for_end)
    }

    /// Whether a node that has ended with this status is started again. No policy covers a signal.
    pub fn restarts_after(&self, status: i32) -> bool {
        match self.restarts {
            RestartPolicy::Never => false,
            RestartPolicy::OnFailure => (1..SIGNALLED).contains(&status),
            RestartPolicy::Always => (0..SIGNALLED).contains(&status),
        }
    }
}

/// The network counters of a container.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Number of connections that were not accepted.
    pub refused: u64,
    /// Number of TCP segments with data, and of datagrams other than name lookups.
    pub sent: u64,
}

impl Traffic {
    pub fn since(self, earlier: Traffic) -> Traffic {
        Traffic {
            refused: self.refused.saturating_sub(earlier.refused),
            sent: self.sent.saturating_sub(earlier.sent),
        }
    }
}
