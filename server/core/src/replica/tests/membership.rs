//! Members come and go.

use raft::eraftpb::{Message, MessageType};

use super::cluster::{Cluster, ELECTION_TICKS, rejected};
use crate::replica::{Input, MemberChange, MemberError, MemberRole, Rejection, Reply};
use crate::types::{NodeId, Role};

fn add(node: u64, stay_learner: bool) -> MemberChange {
    MemberChange::Add { node: NodeId(node), address: format!("n{node}"), stay_learner }
}

fn remove(node: u64) -> MemberChange {
    MemberChange::Remove { node: NodeId(node) }
}

#[test]
fn a_group_grows_from_one_to_five_and_shrinks_back() {
    let mut cluster = Cluster::led(1);
    for id in 2..=5 {
        assert!(cluster.put(1, "key", &id.to_string()).is_some());
        let configuration = cluster.add(1, id);
        assert_eq!(configuration.voters.len() as u64, id);
        assert_eq!(configuration.addresses[&id], format!("n{id}"));
        assert!(configuration.joining.is_empty());
    }
    cluster.tick(3);
    cluster.assert_equal(&[1, 2, 3, 4, 5]);
    for id in (2..=5).rev() {
        let configuration = cluster.change_wholly(1, remove(id));
        assert_eq!(configuration.voters, (1..id).collect::<Vec<_>>());
        assert!(matches!(cluster.put(1, "key", "value"), Some(Reply::Applied { .. })));
    }
}

#[test]
fn a_new_node_neither_campaigns_nor_votes() {
    let mut cluster = Cluster::led(2);
    cluster.join(3);
    cluster.tick(10 * ELECTION_TICKS);
    let status = cluster.node(3).replica.status();
    assert_eq!((status.role, status.term.0), (Role::Follower, 0));
    assert!(!status.removed, "it never was a member");
}

#[test]
fn a_learner_can_stay_one_and_has_no_vote() {
    let mut cluster = Cluster::led(2);
    cluster.join(3);
    let configuration = cluster.change_wholly(1, add(3, true));
    assert_eq!(configuration.learners, vec![3]);
    cluster.tick(10 * ELECTION_TICKS);
    let members = cluster.node(1).replica.status().members;
    let roles: Vec<MemberRole> = members.iter().map(|member| member.role).collect();
    assert_eq!(roles, vec![MemberRole::Leader, MemberRole::Voter, MemberRole::Learner]);
    // One of two voters is no majority, whether the learner answers or not.
    cluster.isolated.insert(2);
    assert_eq!(cluster.put(1, "key", "value"), None);
    cluster.isolated.clear();
    cluster.until("there is a leader", |it| it.leader().is_some());
    let leader = cluster.leader().expect("there is one");
    let promoted = cluster.change_wholly(leader, MemberChange::Promote { node: NodeId(3) });
    assert_eq!(promoted.voters, vec![1, 2, 3]);
    let demoted = cluster.change_wholly(leader, MemberChange::Demote { node: NodeId(3) });
    assert_eq!((demoted.voters, demoted.learners), (vec![1, 2], vec![3]));
}

#[test]
fn a_learner_that_missed_its_removal_does_not_count_as_up_to_date() {
    let mut cluster = Cluster::led(2);
    cluster.join(3);
    cluster.change_wholly(1, add(3, true));
    cluster.tick(10 * ELECTION_TICKS);
    assert!(cluster.node(3).replica.status().is_up_to_date());
    cluster.isolated.insert(3);
    cluster.change_wholly(1, remove(3));
    cluster.tick(2 * ELECTION_TICKS);
    let status = cluster.node(3).replica.status();
    assert!(!status.removed && !status.is_up_to_date(), "{status:?}");
    cluster.isolated.clear();
    cluster.until("the leader has told it", |cluster| cluster.node(3).replica.status().removed);
}

#[test]
fn a_learner_that_is_added_again_must_catch_up_again() {
    let mut cluster = Cluster::led(2);
    cluster.join(3);
    cluster.change(1, add(3, false));
    cluster.until("the learner has entries", |it| {
        let members = it.node(1).replica.status().members;
        members[2].progress.as_ref().is_some_and(|progress| progress.match_index.0 > 0)
    });
    // The learner is ready for its promotion while its removal waits for node 2.
    cluster.isolated.insert(2);
    cluster.change(1, remove(3));
    cluster.tick(4);
    cluster.isolated.clear();
    cluster.until("it is removed", |it| it.node(1).replica.configuration().members().len() == 2);
    // Before the next tick it loses its data, and is added again.
    cluster.stop(3);
    cluster.change(1, add(3, false));
    let configuration = cluster.node(1).replica.configuration();
    assert_eq!((&configuration.voters[..], &configuration.learners[..]), (&[1, 2][..], &[3][..]));
    cluster.join(3);
    cluster.until("it votes", |it| it.node(3).replica.configuration().voters == [1, 2, 3]);
}

#[test]
fn a_change_of_address_keeps_the_member_s_role() {
    let mut cluster = Cluster::led(2);
    cluster.join(3);
    cluster.change_wholly(1, add(3, true));
    for node in [1, 2, 3] {
        let address = format!("moved{node}");
        let change = MemberChange::Update { node: NodeId(node), address: address.clone() };
        let configuration = cluster.change_wholly(1, change);
        assert_eq!(configuration.addresses[&node], address);
        assert_eq!((configuration.voters, configuration.learners), (vec![1, 2], vec![3]));
    }
}

#[test]
fn a_dead_member_is_replaced_in_one_step() {
    let mut cluster = Cluster::led(3);
    cluster.put(1, "key", "value");
    cluster.stop(3);
    cluster.join(4);
    let change = MemberChange::Replace { old: NodeId(3), new: NodeId(4), address: "n4".to_owned() };
    let configuration = cluster.change_wholly(1, change);
    assert_eq!(configuration.voters, vec![1, 2, 4]);
    assert_eq!(cluster.get(4, "key").as_deref(), Some(&b"value"[..]));
}

#[test]
fn a_replacement_is_completed_by_the_next_leader() {
    let mut cluster = Cluster::led(3);
    cluster.isolated.insert(3);
    cluster.join(4);
    cluster.isolated.insert(4);
    let change = MemberChange::Replace { old: NodeId(3), new: NodeId(4), address: "n4".to_owned() };
    let (request, _) = cluster.change(1, change);
    cluster.tick(5);
    assert_eq!(cluster.node(2).replica.configuration().joining.get(&4), Some(&3));
    // The leader that was asked is gone, and the others are back.
    cluster.isolated = [1].into();
    cluster.until("there is another leader", |it| it.leader().is_some_and(|it| it != 1));
    cluster.until("the replacement is complete", |it| {
        let configuration = it.node(2).replica.configuration();
        configuration.voters == [1, 2, 4] && !configuration.is_joint()
    });
    cluster.isolated.clear();
    cluster.until("node 1 answers", |it| it.node(1).replies.contains_key(&request));
    let reply = cluster.node(1).replies.get(&request).cloned();
    assert_eq!(rejected(reply), Some(Rejection::Uncertain));
}

#[test]
fn a_joint_configuration_is_left_by_the_next_leader() {
    let mut joint = 0;
    // The leader that was asked is cut off after each number of messages.
    for messages in 0..60 {
        let mut cluster = Cluster::led(3);
        cluster.add(1, 4);
        cluster.messages_left = Some(messages);
        cluster.change(1, remove(4));
        cluster.messages_left = None;
        cluster.isolated.insert(1);
        let nodes = cluster.nodes.values();
        joint += nodes.filter(|node| node.replica.configuration().is_joint()).count();
        cluster.until("there is another leader", |it| it.leader().is_some_and(|it| it != 1));
        cluster.until("the configuration is joint no more", |it| {
            let mut others = it.nodes.iter().filter(|(id, _)| **id != 1 && **id != 4);
            others.all(|(_, node)| !node.replica.configuration().is_joint())
        });
        let leader = cluster.leader().expect("there is one");
        assert!(matches!(cluster.put(leader, "key", "value"), Some(Reply::Applied { .. })));
    }
    assert!(joint > 0, "no leader was cut off in a joint configuration");
}

#[test]
fn a_leader_that_removes_itself_answers_and_another_leads_at_once() {
    let mut cluster = Cluster::led(3);
    let configuration = cluster.change_wholly(1, remove(1));
    assert_eq!(configuration.voters, vec![2, 3]);
    // Without waiting for an election timeout.
    let leader = cluster.leader().expect("the best of the others was told to campaign");
    assert_ne!(leader, 1);
    let status = cluster.node(1).replica.status();
    assert!(status.removed && status.role == Role::Follower, "{status:?}");
    assert!(matches!(cluster.put(leader, "key", "value"), Some(Reply::Applied { .. })));
}

#[test]
fn a_successor_learns_from_the_removed_leader_that_the_removal_is_committed() {
    let mut were_stuck = 0;
    for delivered in 0..12 {
        let mut cluster = Cluster::led(2);
        cluster.messages_left = Some(delivered);
        cluster.change(1, remove(1));
        cluster.messages_left = Some(0);
        // Only the leader gets this entry. Then a late acknowledgement commits the removal.
        cluster.put(1, "key", "lost");
        let status = cluster.node(2).replica.status();
        let message = |kind, from, to| {
            let mut message = Message { from, to, term: status.term.0, ..Message::default() };
            message.set_msg_type(kind);
            Input::Message(Message { index: status.last_index.0, ..message })
        };
        cluster.step(1, message(MessageType::MsgAppendResponse, 2, 1));
        cluster.step(2, message(MessageType::MsgTimeoutNow, 1, 2));

        let [old, new] = [1, 2].map(|id| cluster.node(id).replica.status());
        let needs_old = new.voters.contains(&old.id) && new.last_index < old.last_index;
        were_stuck += u32::from(needs_old && old.removed && old.term < new.term);
        // Its request for a vote is lost, so the old leader does not learn the new term.
        cluster.messages_left = None;
        cluster.until("a node leads the new term", |cluster| {
            cluster.leader().is_some_and(|id| cluster.node(id).replica.term() >= new.term)
        });
    }
    assert!(were_stuck > 0);
}

#[test]
fn a_removal_outlasts_a_crash_that_loses_the_applied_state() {
    let mut cluster = Cluster::led(2);
    let old_state = cluster.node(1).disk.state.clone();
    cluster.change_wholly(1, remove(2));
    cluster.stop(2);
    cluster.stop(1).state = old_state;
    cluster.start(1).unwrap();
    cluster.until("the remaining node leads", |cluster| cluster.leader() == Some(1));
}

#[test]
fn the_only_voter_sends_nothing_in_a_term_that_is_not_durable() {
    let mut cluster = Cluster::led(1);
    cluster.join(2);
    cluster.change_wholly(1, add(2, true));
    let old_term = cluster.node(1).replica.term();
    // A heartbeat of a later term deposes it.
    let mut message = Message { from: 2, to: 1, term: old_term.0 + 1, ..Message::default() };
    message.set_msg_type(MessageType::MsgHeartbeat);
    cluster.step(1, Input::Message(message));

    let replica = &mut cluster.nodes.get_mut(&1).unwrap().replica;
    (0..2 * ELECTION_TICKS + 1).for_each(|_| replica.step(Input::Tick));
    assert_eq!((replica.role(), replica.term().0), (Role::Leader, old_term.0 + 2));
    let effects = replica.take_effects();
    assert_eq!(effects.messages, []);
    replica.step(Input::Persisted(effects.persist.last().unwrap().number));
    assert!(!replica.take_effects().messages.is_empty());
}

#[test]
fn a_node_with_a_new_disk_gets_no_snapshot_in_which_it_was_a_voter() {
    let mut cluster = Cluster::led(1);
    cluster.join(2);
    cluster.change_wholly(1, add(2, true));
    cluster.until("the learner has the state", |it| it.node(2).machine.last_applied().index.0 > 0);
    let (_, taken) = cluster.ask(2, |request| Input::TakeSnapshot { request });
    std::assert_matches!(taken, Some(Reply::SnapshotTaken { .. }));
    cluster.tick(ELECTION_TICKS);
    cluster.change_wholly(1, MemberChange::Promote { node: NodeId(2) });
    cluster.change_wholly(1, remove(1));
    cluster.until("the other node leads", |cluster| cluster.leader() == Some(2));
    cluster.tick(ELECTION_TICKS);

    cluster.stop(1);
    cluster.join(1);
    cluster.change_wholly(2, add(1, true));
    cluster.tick(2 * ELECTION_TICKS);
    cluster.assert_equal(&[1, 2]);
    let is_snapshot = |it: &&Message| it.to == 1 && it.get_msg_type() == MessageType::MsgSnapshot;
    let sent = cluster.delivered.iter().find(is_snapshot).expect("a new node needs a snapshot");
    assert_eq!(sent.get_snapshot().get_metadata().get_conf_state().voters, [2]);
}

#[test]
fn a_removed_node_that_was_not_told_does_not_disturb_the_others() {
    let mut cluster = Cluster::led(3);
    cluster.isolated.insert(3);
    cluster.change_wholly(1, remove(3));
    cluster.isolated.clear();
    let term = cluster.node(1).replica.term();
    cluster.delivered.clear();
    cluster.tick(10 * ELECTION_TICKS);
    let asked = cluster.delivered.iter().any(|message| message.from == 3);
    assert!(asked, "it believes that it is a member, and asks for votes");
    assert_eq!(cluster.leader(), Some(1));
    assert_eq!(cluster.node(1).replica.term(), term, "pre-vote and check-quorum keep it out");
    assert_eq!(cluster.node(2).replica.term(), term);
}

#[test]
fn changes_that_would_stop_the_group_are_refused() {
    let mut cluster = Cluster::led(3);
    cluster.stop(3);
    cluster.tick(3 * ELECTION_TICKS);
    let (_, reply) = cluster.change(1, remove(2));
    let refused = Rejection::Members(MemberError::WouldLoseQuorum { active: 1, voters: 2 });
    assert_eq!(rejected(reply), Some(refused));
    let configuration = cluster.change_wholly(1, remove(3));
    assert_eq!(configuration.voters, vec![1, 2]);
}

#[test]
fn one_change_at_a_time() {
    let mut cluster = Cluster::led(3);
    cluster.isolated.extend([2, 3]);
    cluster.change(1, add(4, true));
    let (_, reply) = cluster.change(1, remove(3));
    let refused = Rejection::Members(MemberError::ChangeInProgress);
    assert_eq!(rejected(reply), Some(refused));
}

#[test]
fn a_learner_that_lags_is_not_promoted() {
    let mut cluster = Cluster::led(1);
    cluster.change_wholly(1, add(2, true));
    for _ in 0..600 {
        cluster.put(1, "key", "value");
    }
    let (_, reply) = cluster.change(1, MemberChange::Promote { node: NodeId(2) });
    let Some(Rejection::Members(MemberError::LearnerLags { node, lag })) = rejected(reply) else {
        panic!("it has nothing at all");
    };
    assert!(node == NodeId(2) && lag > 600);
}

#[test]
fn a_member_without_an_answer_ends_the_wait_and_not_the_change() {
    let mut cluster = Cluster::led(1);
    let (request, reply) = cluster.change(1, add(2, false));
    assert_eq!(reply, None);
    cluster.tick(600);
    let reply = cluster.node(1).replies.get(&request).cloned();
    assert_eq!(rejected(reply), Some(Rejection::Timeout));
    cluster.join(2);
    cluster.until("node 2 is a voter", |it| it.node(1).replica.configuration().voters == [1, 2]);
}

#[test]
fn a_follower_refuses_and_names_the_leader() {
    let mut cluster = Cluster::led(3);
    let (_, reply) = cluster.change(2, remove(3));
    let leader = Some(NodeId(1));
    assert_eq!(rejected(reply), Some(Rejection::NotLeader { leader }));
}

#[test]
fn a_configuration_survives_restarts_of_all_members() {
    let mut cluster = Cluster::led(1);
    cluster.add(1, 2);
    cluster.add(1, 3);
    cluster.tick(3);
    for id in 1..=3 {
        cluster.stop(id);
    }
    for id in 1..=3 {
        cluster.start(id).expect("nothing was lost");
        assert_eq!(cluster.node(id).replica.configuration().voters, vec![1, 2, 3]);
    }
    cluster.until("there is a leader", |it| it.leader().is_some());
    let leader = cluster.leader().expect("there is one");
    assert!(matches!(cluster.put(leader, "key", "value"), Some(Reply::Applied { .. })));
}
