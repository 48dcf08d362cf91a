//! The released items at the root of the crate.

pub use ::check::{self, budget, promise as judge};
pub use ::nemesis::pausable;
pub use ::record::output;
pub use ::report::{exit_code, latency};
pub use ::systems::seed;
pub use ::workloads::plural;

pub use self::commands::{bench, checker_bench, compare, exec, replay, serve, shrink, suite};
pub use super::run::{
    cluster, command_line as repeat, options, progress, recorder, runner, scheduler,
};

pub mod commands {
    pub use crate::compat::commands::*;
}

pub mod disk {
    pub use ::platform::disk::{DiskConditions as Trouble, *};
}

pub mod launch {
    pub use crate::cli::main;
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
    pub use ::report::recorded_run::{
        ReadRunError, RecordedRun, faults, info, lines, results, workload,
    };

    pub use crate::run::records::find_runs::find_runs as find;
}

pub mod role_watch {
    pub use ::report::results::{NodeRole, RoleSample};

    pub use crate::run::watchers::role_watch::RoleWatch;
}

pub mod run_store {
    pub use crate::run::records::run_folder::{
        RunFolder as RunStore, RunFolderError as RunStoreError,
    };
}

pub mod running {
    pub use crate::run::records::live_run::{
        LiveRun as Running, LiveRunRecord as RunningRecord, NotRunning, find,
    };
}

pub mod several_runs {
    pub use crate::compat::run::run_series::{RunSeriesError as SeveralRunsError, run};
}

pub mod stop {
    pub use ::platform::own_process::hangup_is_ignored;

    pub use crate::run::process::stop::Stop;
}

pub mod system {
    pub use ::report::results::ignores_option as is_without;
    pub use ::systems::{MISSING_SYSTEMS as LEFT_OUT, *};
}
