//! Observes nodes for the invariants and the trace, and catches panics in the store's code.

use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use raft::eraftpb::{Message, MessageType};
use server::state_machine::LeaseChange;
use server::types::Role;

use super::coverage::Counter;
use super::disk::Crash;
use super::invariants::{InvariantViolation, NodeView};
use super::node::{ReplicaId, Running};
use super::options::Checks;
use super::report::Violation;
use super::story::Topic;
use super::world::World;

thread_local! {
    /// Whether this thread is inside [`World::catch_panic`].
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
    /// The file and line of the store's panic that is unwinding this thread.
    static PANIC_LOCATION: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Makes the panics of the store record their location, instead of printing it. A panic in this
/// crate is a defect of the simulation, and stays a panic.
fn install_panic_hook() {
    let (previous, own_folder) = (panic::take_hook(), file!().trim_end_matches("observe.rs"));
    panic::set_hook(Box::new(move |info| {
        match info.location().filter(|it| IS_CATCHING.get() && !it.file().starts_with(own_folder)) {
            Some(at) => PANIC_LOCATION.set(Some(format!("{}:{}", at.file(), at.line()))),
            None => previous(info),
        }
    }));
}

impl World {
    /// Passes the state of the replica to the invariants.
    pub(super) fn check_invariants(&mut self, at: ReplicaId) {
        let target = &self.nodes[at.node];
        let (running, group) = (target.running(at.group), self.groups.get_mut(&at.group));
        let (Some(Running { replica, machine, observed }), Some(group)) = (running, group) else {
            return;
        };
        let (before, role) = (observed.role, replica.role());
        let newly_elected = role == Role::Leader && before != Role::Leader;
        let view = NodeView {
            id: target.id,
            role,
            term: replica.term(),
            committed: replica.commit_index(),
            applied: machine.last_applied().index,
            log: &observed.log,
            newly_elected,
        };
        let has_new_role = before != view.role;
        if has_new_role {
            let (role, term) = (view.role.name(), view.term);
            self.trace.record_event(self.now, format_args!("{at} {role} of {term}"));
        }
        if newly_elected {
            let topic = Topic::Leader(view.term.0);
            self.trace.note(self.now, topic, at, format_args!("leads in term {}", view.term));
        }
        let result = group.watch.on_step(view);
        self.observed_mut(at).into_iter().for_each(|observed| observed.role = role);
        if newly_elected && self.last_leader.insert(at.group, at.node) != Some(at.node) {
            self.coverage.count(Counter::LeaderChanges);
        }
        self.must_hold(result);
        self.sense_conditions(at, has_new_role);
    }

    /// Passes the applied state to the invariants, after changes of leases.
    pub(super) fn see_state(&mut self, at: ReplicaId, leases: &[LeaseChange]) {
        let (id, stride) = (self.nodes[at.node].id, self.states_seen);
        let group = self.groups.get_mut(&at.group);
        let running = self.nodes[at.node].running(at.group);
        let (Some(Running { machine, .. }), Some(group)) = (running, group) else { return };
        let index = machine.last_applied().index;
        if index.0.is_multiple_of(stride) {
            let result = group.watch.has_state(id, index, machine.store());
            self.must_hold(result);
        }
        for change in leases {
            if let LeaseChange::Ended { id } = change {
                self.coverage.count(Counter::LeasesEnded);
                let result = self.lease_kept.on_ended(*id, self.now);
                self.must_hold(result);
            }
        }
    }

    /// Notes the vote that `message` carries, if it carries one.
    pub(super) fn note_vote(&mut self, at: ReplicaId, message: &Message) {
        let candidate = match message.get_msg_type() {
            MessageType::MsgRequestVote => message.from,
            MessageType::MsgRequestVoteResponse if !message.reject => message.to,
            _ => return,
        };
        let event = format_args!("votes for n{candidate} in term {}", message.term);
        self.trace.note(self.now, Topic::Vote(message.term), at, event);
    }

    /// Notes that the replica does something with the log entries from `first` to `last`.
    pub(super) fn note_entries(&mut self, at: ReplicaId, does: &str, first: u64, last: u64) {
        let topic = Topic::Entries(first..=last);
        if first == last {
            self.trace.note(self.now, topic, at, format_args!("{does} entry {last}"));
        } else if first < last {
            self.trace.note(self.now, topic, at, format_args!("{does} entries {first} to {last}"));
        }
    }

    /// Runs code of the store, and reports a panic as a violation.
    pub(super) fn catch_panic<T>(
        &mut self,
        node: usize,
        action: impl FnOnce(&mut World) -> T,
    ) -> Option<T> {
        static HOOK: Once = Once::new();
        HOOK.call_once(install_panic_hook);
        let was_catching = IS_CATCHING.replace(true);
        let result = panic::catch_unwind(AssertUnwindSafe(|| action(self)));
        IS_CATCHING.set(was_catching);
        match result {
            Ok(result) => Some(result),
            Err(panic) => {
                let location @ Some(_) = PANIC_LOCATION.take() else { panic::resume_unwind(panic) };
                let message = panic
                    .downcast_ref::<String>()
                    .cloned()
                    .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
                    .unwrap_or_else(|| "a panic without a message".to_owned());
                let node = self.nodes[node].id.0;
                self.report_violation(Violation::Crash { node, message, location });
                None
            }
        }
    }

    pub(super) fn must_hold(&mut self, result: Result<(), InvariantViolation>) {
        if let Err(violation) = result
            && self.options.checks == Checks::All
        {
            self.report_violation(Violation::Invariant(violation));
        }
    }

    /// Ends the run with a violation, unless it already has one. With [`Checks::History`] a broken
    /// node stays down, and clients continue.
    pub(super) fn report_violation(&mut self, violation: Violation) {
        self.trace.record_event(self.now, format_args!("found {violation}"));
        if self.options.checks == Checks::History {
            if let Violation::Crash { node, .. } | Violation::Recovery { node, .. } = violation {
                self.nodes[node as usize - 1].crash(Crash::Kill, self.now, &mut self.disk_rng);
            }
            return;
        }
        self.violation.get_or_insert(violation);
    }
}

/// Formats a Raft message in a few words, with everything that determines its effect.
pub(super) struct DisplayMessage<'a>(pub(super) &'a Message);

impl std::fmt::Display for DisplayMessage<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let message = self.0;
        write!(
            f,
            "{:?} {} {}/{} c{} r{}/{} +{}",
            message.get_msg_type(),
            message.term,
            message.index,
            message.log_term,
            message.commit,
            u8::from(message.reject),
            message.reject_hint,
            message.entries.len(),
        )?;
        for byte in &message.context[..] {
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}
