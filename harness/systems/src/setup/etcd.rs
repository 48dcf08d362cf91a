//! The setup parameters of etcd: options that change none of its guarantees.

parameters! {
    pub,
    #[per_node] PRE_VOTE, "pre-vote", "1: ask for votes before an election; 0: the default", [0], [1];
    #[per_node] BATCH_LIMIT, "batch-limit", "operations in a commit of the backend; 0: the default", [0], [1, 20];
    #[per_node] BATCH_MS, "batch-ms", "time between commits of the backend; 0: the default", [0], [5, 3_000];
    #[per_node] COMPACTION_BATCH, "compaction-batch", "revisions that a compaction deletes at once; 0: the default", [0], [1, 10];
    AUTO_COMPACTION, "auto-compaction", "seconds of history that are kept; 0: all", [0], [2];
    LEASE_CHECKPOINTS, "lease-checkpoints", "does the log record the remaining time of leases? (0 or 1)", [0], [1];
    FILLER, "filler-mib", "MiB of data to write before the test; one WAL file holds 61", [0], [];
}
