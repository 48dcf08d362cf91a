//! What a run of the built-in store leaves untested, so that its "Valid" promises no more than it has seen. Pure.

use nemesis::FaultClass::{self, *};

use super::resolved::ResolvedRun;

const FAULTS: [(&str, &[FaultClass]); 6] = [
    ("outages", &[Outage]),
    ("restarts", &[Restart]),
    ("power losses", &[PowerLoss]),
    ("disk faults", &[DiskFull, DiskError, DamagedFile]),
    ("clock faults", &[Clock]),
    ("changes of members", &[Membership]),
];

/// The untested parts of the store, such as `restarts, clock faults, and all workloads but register`.
pub(in crate::run) fn untested_parts(run: &ResolvedRun) -> String {
    let classes = run.plan.iter().filter_map(|planned| FaultClass::of(planned.kind.name));
    let classes = Vec::from_iter(classes.flat_map(FaultClass::and_milder));
    let lacking = FAULTS.iter().filter(|(_, any)| !any.iter().any(|it| classes.contains(it)));
    let operations = run.spec.rate * run.spec.time_limit.as_secs_f64();
    let is_short = 0.0 < operations && operations < run.snapshot_entries() as f64;
    let snapshots = (is_short && !classes.contains(&Snapshot)).then_some("snapshots");
    let others = format!("all workloads but {}", run.workload_name());
    Vec::from_iter(lacking.map(|(name, _)| *name).chain(snapshots).chain([&*others])).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunSpec;

    #[test]
    fn a_run_names_the_faults_and_workloads_that_it_lacks() {
        let untested = |spec| untested_parts(&ResolvedRun::resolve(spec).unwrap());
        assert_eq!(
            untested(RunSpec::default()),
            "restarts, power losses, disk faults, clock faults, changes of members, all workloads but register"
        );
        let other = RunSpec::default().workload("set").faults("power-loss,disk-full,clock,wipe");
        assert_eq!(untested(other.snapshot_entries(20_000)), "snapshots, all workloads but set");
    }
}
