//! The table of all options: the long name, the field and the setter of each. Every text form of a
//! specification is made from it.

use std::path::PathBuf;
use std::time::Duration;

use nemesis::plan::Program;
use platform::disk::DiskModel;
use platform::{FabricChoice, PlatformChoice};
use report::metrics::Limit;
use systems::setup::SetupSpec;
use systems::{FsyncMode, ReadMode, StorageMode};
use tracer::halt::Halt;

use super::value::OptionValue;
use super::{Breakage, Ending, FinalReads, FirstStart, RunSpec, SpareClients, World};
use crate::run::spec::observation::Observation;
use crate::scenario::Step;

/// The options that no command line has. Commands set them for the runs that they start.
pub(super) const INTERNAL: [&str; 9] = [
    "stop-at",
    "rate-probe",
    "control",
    "full-log",
    "leak-clock",
    "branch",
    "observe",
    "halt",
    "disposable",
];

/// A row is `"long-name" field: fn setter(Parameter);`. With `as Owned` after it, the parameter is
/// converted to that type first.
macro_rules! options {
    ($($name:literal $field:ident: $visibility:vis fn $setter:ident($given:ty) $(as $owned:ty)?;)*) => {
        /// The long names of all options.
        pub(super) const NAMES: &[&str] = &[$($name),*];

        /// The long name of the option in this field.
        pub(super) fn name_of_field(field: &str) -> Option<&'static str> {
            match field {
                $(stringify!($field) => Some($name),)*
                _ => None,
            }
        }

        impl RunSpec {
            $(
                #[doc = concat!("Sets `--", $name, "`.")]
                #[allow(dead_code, reason = "an internal option may come from files alone")]
                $visibility fn $setter(mut self, value: $given) -> RunSpec {
                    $(let value: $owned = value.into();)?
                    self.$field = value.into();
                    self
                }
            )*

            pub(super) fn value(&self, name: &str) -> Option<&dyn OptionValue> {
                match name {
                    $($name => Some(&self.$field),)*
                    _ => None,
                }
            }

            pub(super) fn value_mut(&mut self, name: &str) -> Option<&mut dyn OptionValue> {
                match name {
                    $($name => Some(&mut self.$field),)*
                    _ => None,
                }
            }

            pub(super) fn copy_option(&mut self, name: &str, other: &RunSpec) {
                match name {
                    $($name => self.$field.clone_from(&other.$field),)*
                    _ => {}
                }
            }

            /// The long names of the options in which this run differs from another.
            pub fn differences(&self, other: &RunSpec) -> Vec<&'static str> {
                let mut names = Vec::new();
                $(if self.$field != other.$field {
                    names.push($name);
                })*
                names
            }
        }
    };
}

options! {
    "system" system: pub fn system(&str);
    "adapter" adapter: pub fn adapter(impl Into<PathBuf>) as PathBuf;
    "settings" settings: pub fn settings(&str) as String;
    "nodes" nodes: pub fn nodes(u16);
    "programs" programs: pub fn programs(impl Into<PathBuf>) as PathBuf;
    "search-path" search_path: pub fn search_path(&str) as String;
    "upgrade-to" upgrade_to: pub fn upgrade_to(impl Into<PathBuf>) as PathBuf;
    "read-mode" read_mode: pub fn read_mode(ReadMode);
    "storage" storage: pub fn storage(StorageMode);
    "fsync" fsync: pub fn fsync(FsyncMode);
    "shards" shards: pub fn shards(u16);
    "snapshot-entries" snapshot_entries: pub fn snapshot_entries(u64);
    "setup" setup: pub fn setup(SetupSpec);
    "bug" bug: pub fn bug(&str) as String;

    "workload" workload: pub fn workload(&str);
    "rate" rate: pub fn rate(f64);
    "concurrency" concurrency: pub fn concurrency(u16);
    "keys" keys: pub fn keys(u16);
    "read-only-nodes" read_only_nodes: pub fn read_only_nodes(u16);
    "without-operations" without_operations: pub fn without_operations(&str) as String;
    "with-operations" with_operations: pub fn with_operations(&str) as String;
    "vary-load" vary_load: pub fn vary_load(bool);
    "bursts" bursts: pub fn bursts(bool);
    "operation-timeout" operation_timeout: pub fn operation_timeout(Duration);

    "faults" faults: pub fn faults(&str);
    "scenario" scenario: pub fn scenario(impl Into<PathBuf>) as PathBuf;
    "interval" interval: pub fn interval(Duration);
    "fault-order" program: pub fn fault_order(Program);
    "faults-at-once" faults_at_once: pub fn faults_at_once(u8);
    "keep-quorum" keep_quorum: pub fn keep_quorum(bool);
    "disk-model" disk_model: pub fn disk_model(DiskModel);
    "first-start" first_start: pub fn first_start(FirstStart);
    "step" steps: pub fn steps(Vec<Step>);
    "near" near: pub fn near(&str) as String;
    "episodes" episodes: pub fn episodes(bool);
    "await-recovery" await_recovery: pub fn await_recovery(bool);
    "episode-gap" episode_gap: pub fn episode_gap(Duration);
    "mixed" mixed: pub fn mixed(Duration);
    "ending" ending: pub fn ending(Ending);

    "property" property: pub fn property(&str) as String;
    "judge-as" judge_as: pub fn judge_as(ReadMode);
    "recovery-limit" recovery_limit: pub fn recovery_limit(Duration);
    "waive" waive: pub fn waive(&str) as String;
    "limit" limits: pub fn limits(Vec<Limit>);
    "warm-up" warm_up: pub fn warm_up(Duration);
    "settle" settle: pub fn settle(Duration);
    "final-reads" final_reads: pub fn final_reads(FinalReads);
    "compare-every" compare_every: pub fn compare_every(Duration);
    "check-budget" check_time_budget: pub fn check_budget(Duration);
    "check-memory-budget" check_memory_budget: pub fn check_memory_budget(usize);

    "out" out: pub fn out(impl Into<PathBuf>);
    "json" json: pub fn json(bool);
    "quiet" quiet: pub fn quiet(bool);
    "keep-data" keep_data: pub fn keep_data(bool);

    "time-limit" time_limit: pub fn duration(Duration);
    "world" world: pub fn world(World);
    "seed" seed: pub fn seed(u64);
    "runs" runs: pub fn runs(u32);
    "fail-fast" fail_fast: pub fn fail_fast(bool);
    "platform" platform: pub fn platform(PlatformChoice);
    "fabric" fabric: pub fn fabric(FabricChoice);
    "hold" hold: pub fn hold(bool);

    "paced" paced: pub fn paced(bool);
    "spares" spares: pub fn spares(SpareClients);
    "stop-at" stop_at: pub fn stop_at(Duration);
    "stop-at-crash" stop_at_crash: pub fn stop_at_crash(bool);
    "crash-stacks" crash_stacks: pub fn crash_stacks(bool);
    "rate-probe" rate_probe: pub fn rate_probe(bool);
    "control" control: pub fn control(Breakage);
    "election-limit" election_limit: pub fn election_limit(Duration);
    "role-interval" role_interval: pub fn role_interval(Duration);
    "full-log" full_log: pub fn full_log(bool);
    "leak-clock" leak_clock: pub fn leak_clock(bool);
    "branch" branch: pub fn branch([u64; 2]);
    "observe" observe: pub fn observe(Observation);
    "halt" halt: pub fn halt(Halt);
    "disposable" is_disposable: pub fn disposable(bool);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory;

    use super::*;

    #[test]
    fn every_option_of_the_command_line_has_a_row() {
        let command = RunSpec::command();
        let declared: BTreeSet<&str> =
            command.get_arguments().filter_map(clap::Arg::get_long).chain(INTERNAL).collect();
        assert!(command.get_arguments().all(|option| !option.is_hide_set()));
        assert_eq!(declared, NAMES.iter().copied().collect());
    }
}
