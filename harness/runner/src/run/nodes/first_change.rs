//! The change of members that a cluster goes through before it moves to its addresses of the run.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use platform::NodeId;
use systems::{Admin, AdminAction, AdminError, MemberChange, MemberRole};

use super::cluster::{OPERATOR_TIMEOUT, POLL_INTERVAL};

/// Time limit of both steps together.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Demotes a node in the first group, and promotes it again.
pub(in crate::run) async fn demote_and_promote(
    admin: &dyn Admin,
    nodes: &BTreeMap<NodeId, SocketAddr>,
    node: NodeId,
) -> Result<(), AdminError> {
    let began = Instant::now();
    for change in [MemberChange::Demote { node }, MemberChange::Promote { node }] {
        let is_done = |role: &MemberRole| match change {
            MemberChange::Demote { .. } => *role == MemberRole::Learner,
            _ => role.is_voter(),
        };
        let action = AdminAction::ChangeMembers(change);
        while let Err(error) = admin.perform(nodes, 0, action, OPERATOR_TIMEOUT).await {
            // A command without an answer may have had its effect, and is then refused for ever.
            let members = admin.members(nodes, 0, OPERATOR_TIMEOUT).await;
            if members.is_ok_and(|members| members.get(&node).is_some_and(is_done)) {
                break;
            }
            if began.elapsed() > TIMEOUT {
                return Err(error);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use futures_util::future::BoxFuture;
    use systems::Members;

    use super::*;

    /// A system that answers no command, and performs every second one.
    struct Silent(Mutex<Vec<AdminAction>>);

    impl Admin for Silent {
        fn groups(&self) -> u32 {
            1
        }

        fn members<'a>(
            &'a self,
            _: &'a BTreeMap<NodeId, SocketAddr>,
            _: u32,
            _: Duration,
        ) -> BoxFuture<'a, Result<Members, AdminError>> {
            let performed = self.0.lock().unwrap().len() / 2;
            let role = if performed == 1 { MemberRole::Learner } else { MemberRole::Voter };
            Box::pin(async move { Ok([(NodeId(1), role)].into()) })
        }

        fn perform<'a>(
            &'a self,
            _: &'a BTreeMap<NodeId, SocketAddr>,
            _: u32,
            action: AdminAction,
            _: Duration,
        ) -> BoxFuture<'a, Result<String, AdminError>> {
            self.0.lock().unwrap().push(action);
            let error = AdminError { what: action.to_string(), reason: "no answer".to_owned() };
            Box::pin(async { Err(error) })
        }
    }

    #[tokio::test]
    async fn a_command_without_an_answer_is_repeated_only_until_it_has_had_its_effect() {
        let admin = Silent(Mutex::default());
        let node = NodeId(1);
        demote_and_promote(&admin, &BTreeMap::new(), node).await.unwrap();
        let demote = MemberChange::Demote { node };
        let promote = MemberChange::Promote { node };
        let expected = [demote, demote, promote, promote].map(AdminAction::ChangeMembers);
        assert_eq!(*admin.0.lock().unwrap(), expected);
    }
}
