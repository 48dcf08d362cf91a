//! The limits that the logs of all groups share.

use server_core::replica::Replica;

/// The limits for the logs of all groups.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogBudget {
    memory_bytes_max: u64,
    /// Maximum size of all entries, in memory or not, while some are kept only for lagging followers.
    kept_bytes_max: u64,
}

impl LogBudget {
    pub(super) fn new(memory_bytes_max: u64, kept_bytes_max: u64) -> LogBudget {
        LogBudget { memory_bytes_max, kept_bytes_max }
    }

    /// Size of the entries that each of `groups` groups may load at the start.
    pub(super) fn share_at_start(&self, groups: usize) -> u64 {
        self.memory_bytes_max / 2 / groups.max(1) as u64
    }

    /// Enforces the limits. Groups below their share keep their entries.
    pub(super) fn enforce(&self, mut replicas: Vec<&mut Replica>) {
        let total: u64 = replicas.iter().map(|replica| replica.log_memory_bytes()).sum();
        if total > self.memory_bytes_max {
            // Frees more than necessary, so that the limit is not reached again at once.
            let mut left = self.memory_bytes_max / 8 * 7;
            replicas.sort_by_key(|replica| replica.log_memory_bytes());
            let groups = replicas.len() as u64;
            for (replica, place) in replicas.iter_mut().zip(0..) {
                let has = replica.log_memory_bytes();
                let share = has.min(left / (groups - place));
                replica.leave_log_out(has - share);
                left -= share;
            }
        }
        let mut total: u64 = replicas.iter().map(|replica| replica.log_bytes()).sum();
        if total > self.kept_bytes_max {
            replicas.sort_by_key(|replica| u64::MAX - replica.log_bytes());
            for replica in replicas {
                let before = replica.log_bytes();
                if total > self.kept_bytes_max && replica.forget_kept_log() {
                    total -= before - replica.log_bytes();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::driver::tests::replica_config;
    use server_core::command::{Command, LogCommand, Put};
    use server_core::log_store::RecoveredLog;
    use server_core::membership::Configuration;
    use server_core::replica::{AppliedState, Input, ReplicaConfig};
    use server_core::types::RequestId;

    /// A replica that has written and applied this many entries of a kilobyte each.
    fn replica(entries: u64) -> Replica {
        let config = ReplicaConfig { is_single: true, ..replica_config() };
        let configuration = Configuration { voters: vec![1], ..Configuration::default() };
        let state = AppliedState { configuration, ..AppliedState::default() };
        let mut replica = Replica::new(config, RecoveredLog::default(), &state).unwrap();
        for request in 0..entries {
            let put = Put { key: "key".into(), value: vec![7; 1 << 10].into(), lease: 0 };
            let command = LogCommand::new(0, 0, Command::Put(put));
            replica.step(Input::Write { request: RequestId(request), command });
            while let Some(batch) = replica.take_effects().persist.last() {
                replica.step(Input::Persisted(batch.number));
            }
            let index = replica.commit_index();
            replica.step(Input::Applied { index, entries: Vec::new(), leases: Vec::new() });
        }
        replica
    }

    #[test]
    fn all_groups_share_one_limit_and_small_ones_keep_what_they_have() {
        let mut replicas = [replica(10), replica(90), replica(50)];
        let budget = LogBudget { memory_bytes_max: 80 << 10, kept_bytes_max: u64::MAX };
        budget.enforce(replicas.iter_mut().collect());
        let memory = replicas.each_ref().map(Replica::log_memory_bytes);
        assert!(memory.iter().sum::<u64>() <= 80 << 10, "{memory:?}");
        assert_eq!(memory[0], replicas[0].log_bytes());
        assert!(memory[1].abs_diff(memory[2]) < 2 << 10, "{memory:?}");
        assert!(replicas[1].log_bytes() > 90 << 10, "nothing is lost");
    }
}
