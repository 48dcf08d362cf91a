//! The paths of release 734c631, for programs that were written against it. Code in this workspace
//! does not use them. `.ci/api` checks them, and `.ci/released` lists the remaining differences.

pub use crate::commands::{
    bench, checker_bench, compare, exec, findings, replay, serve, shrink, suite,
};
pub use crate::run::{
    cluster, command_line as repeat, options, progress, recorder, runner, scheduler,
};
pub use ::{check, report};
pub use ::check::{budget, promise as judge};
pub use ::nemesis::pausable;
pub use ::record::output;
pub use ::report::{exit_code, latency};
pub use ::systems::seed;
pub use ::workloads::plural;

pub mod disk {
    pub use ::platform::disk::{DiskConditions as Trouble, *};
}

pub mod nemesis {
    pub use ::nemesis::*;
    pub use ::systems::ClockReading;

    pub mod fault {
        pub use ::nemesis::fault::{ClusterShape as Situation, Requirement as Arrangement, *};
    }
}

pub mod node_id {
    pub use ::record::NodeId;
}

pub mod node_process {
    pub use ::platform::own_process::own_binary;
}

pub mod platform {
    pub use ::platform::{
        LinkCounters as Carried, LinkMeasurement as Measured, PacketTrain as Train, *,
    };
}

pub mod recorded_run {
    pub use crate::run::find_runs::find_runs as find;
    pub use ::report::recorded_run::{
        ReadRunError, RecordedRun, faults, info, lines, results, workload,
    };
}

pub mod role_watch {
    pub use crate::run::role_watch::RoleWatch;
    pub use ::report::results::{NodeRole, RoleSample};
}

pub mod run_store {
    pub use crate::run::run_folder::{RunFolder as RunStore, RunFolderError as RunStoreError};
}

pub mod running {
    pub use crate::run::live_run::{
        LiveRun as Running, LiveRunRecord as RunningRecord, NotRunning, find,
    };
}

pub mod several_runs {
    pub use crate::run::run_series::{RunSeriesError as SeveralRunsError, run};
}

pub mod stop {
    pub use crate::run::stop::Stop;
    pub use ::platform::own_process::hangup_is_ignored;
}

pub mod system {
    pub use ::report::results::ignores_option as is_without;
    pub use ::systems::{MISSING_SYSTEMS as LEFT_OUT, *};
}

/// Exported by `commands`, beside the modules of the same names.
pub(crate) mod command_functions {
    pub use crate::commands::list::list;
    pub use crate::commands::report::report;
}
