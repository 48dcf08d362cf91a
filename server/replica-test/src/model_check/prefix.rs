//! Starting states of the explorations: each is the result of a fixed prefix of actions, so that a
//! complete leader change fits into the depth.

use super::cluster::{Cluster, Used};
use super::model::{Action, ClusterModel, run_until_idle, settle_but_snapshots};

/// A starting state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Every node has just started.
    Fresh,
    /// Node 1 leads, and all nodes know that its first entry is committed.
    Elected,
    /// Like [`Start::Elected`], after client 1's first operation was answered. Node 3 has not
    /// received it.
    Written,
    /// Like [`Start::Elected`], after all operations of client 1 were answered. The messages about
    /// them to node 3 are lost. Node 1 has compacted its log, and its snapshot to node 3 is in
    /// flight.
    SendingSnapshot,
    /// Like [`Start::Elected`], after node 2 elected node 3. Node 1 has not noticed.
    Deposed,
    /// Like [`Start::Deposed`], but before that, client 2's first operation was sent to node 1, and
    /// the answers of its followers are still in flight.
    DeposedWhileReading,
}

/// The starting states of the model, in the order of its options. The prefixes do not count towards
/// the bounds.
pub(super) fn starting_states(model: &ClusterModel) -> Vec<Cluster> {
    model.options.starts.iter().map(|start| state_of(model, *start)).collect()
}

fn state_of(model: &ClusterModel, start: Start) -> Cluster {
    let mut state = match start {
        Start::Fresh => model.initial_cluster(),
        Start::Elected => elected(model),
        Start::Written => {
            let invoke = Action::Invoke { client: 0, node: 0 };
            run_until_idle(model, act(model, elected(model), invoke), &[1, 2])
        }
        Start::SendingSnapshot => {
            let mut state = elected(model);
            for _ in &model.options.clients[0] {
                let invoke = Action::Invoke { client: 0, node: 0 };
                state = run_until_idle(model, act(model, state, invoke), &[1, 2]);
            }
            state.network.retain(|envelope| envelope.message.to != 3);
            let state = act(model, state, Action::Heartbeat(0));
            settle_but_snapshots(model, state, &[1, 3])
        }
        Start::Deposed => depose(model, elected(model)),
        Start::DeposedWhileReading => {
            let mut state = act(model, elected(model), Action::Invoke { client: 1, node: 0 });
            for to in [2, 3] {
                // A store that trusts its lease sends no messages for a read.
                let asked = state.network.iter().find(|envelope| envelope.message.to == to);
                if let Some(envelope) = asked {
                    let (from, digest) = (envelope.message.from, envelope.digest);
                    state = act(model, state, Action::Deliver { from, to, digest });
                }
            }
            depose(model, state)
        }
    };
    state.start = start;
    state.used = Used::default();
    state
}

/// Node 1 campaigns and wins.
fn elected(model: &ClusterModel) -> Cluster {
    let state = act(model, model.initial_cluster(), Action::Campaign(0));
    let mut state = run_until_idle(model, state, &[1, 2, 3]);
    state = act(model, state, Action::Heartbeat(0));
    let mut state = run_until_idle(model, state, &[1, 2, 3]);
    state.first_term = state.leader().map_or(0, |(term, _)| term);
    state
}

/// Nodes 2 and 3 stop hearing node 1, and node 2 elects node 3.
fn depose(model: &ClusterModel, mut state: Cluster) -> Cluster {
    for action in [Action::LeaseLapses(1), Action::Campaign(2)] {
        state = act(model, state, action);
    }
    run_until_idle(model, state, &[2, 3])
}

fn act(model: &ClusterModel, state: Cluster, action: Action) -> Cluster {
    model.perform(&state, action).expect("the prefix is made of actions that do something")
}
