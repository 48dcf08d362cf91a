//! The setup parameters of etcd: options that change none of its promises.

use super::{Parameter, Setup};

parameters! {
    pub,
    #[per_node] PRE_VOTE, "pre-vote", "1: ask for votes before an election; 0: the default", [0], [1];
    #[per_node] BATCH_LIMIT, "batch-limit", "operations in a commit of the backend; 0: the default", [0], [1, 20];
    #[per_node] BATCH_MS, "batch-ms", "time between commits of the backend; 0: the default", [0], [5, 3_000];
    #[per_node] COMPACTION_BATCH, "compaction-batch", "revisions that a compaction deletes at once; 0: the default", [0], [1, 10];
    AUTO_COMPACTION, "auto-compaction", "seconds of history that are kept; 0: all", [0], [2];
    LEASE_CHECKPOINTS, "lease-checkpoints", "does the log record the remaining time of leases? (0 or 1)", [0], [1];
}

/// The option of etcd for each parameter, and the unit of its value.
static OPTIONS: [(&Parameter, &str, &str); 6] = [
    (&PRE_VOTE, "--pre-vote", ""),
    (&BATCH_LIMIT, "--backend-batch-limit", ""),
    (&BATCH_MS, "--backend-batch-interval", "ms"),
    (&COMPACTION_BATCH, "--experimental-compaction-batch-limit", ""),
    (&AUTO_COMPACTION, "--auto-compaction-retention", "s"),
    (&LEASE_CHECKPOINTS, "--experimental-enable-lease-checkpoint", ""),
];

/// The arguments of a member (from 0) that was started `starts` times before.
pub(crate) fn arguments(setup: &Setup, member: usize, starts: u64) -> Vec<String> {
    let argument = |(parameter, option, unit): &(&Parameter, &str, &str)| {
        let value = setup.of_node(parameter, member, starts);
        (value > 0).then(|| format!("{option}={value}{unit}"))
    };
    OPTIONS.iter().filter_map(argument).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_differ_and_come_back_with_other_options() {
        let spec = "plain,batch-ms=0/5,auto-compaction=2".parse().unwrap();
        let setup = Setup::from_seed(PARAMETERS, &spec, 1);
        assert_eq!(arguments(&setup, 0, 0), ["--auto-compaction-retention=2s"]);
        let other = ["--backend-batch-interval=5ms", "--auto-compaction-retention=2s"];
        assert_eq!(arguments(&setup, 1, 0), other);
        assert_eq!(arguments(&setup, 0, 1), other);
    }
}
