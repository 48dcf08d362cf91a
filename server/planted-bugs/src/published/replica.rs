//! The layer in front of a replica, which passes its inputs and effects through several bugs.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use server::layers::ReplicaLayer;
use server::replica::{Effects, Input, Replica};

use super::Switch;
use super::handover::EndlessHandover;
use super::joint::JointAtStart;
use super::old_leases::OldLeases;
use super::overwritten::OverwrittenWrites;
use super::reads::ReadsBeforeCommit;
use super::silent_peers::SilentPeers;

/// One bug of a replica.
pub(super) trait ReplicaBug: Debug + Send {
    /// Sees an input before the replica does. Returns false if the replica must not get it.
    fn admits(&mut self, _switch: &Switch, _replica: &mut Replica, _input: &Input) -> bool {
        true
    }

    /// Sees the replica after an input.
    fn after_step(&mut self, _switch: &Switch, _replica: &mut Replica) {}

    /// Sees the effects before the driver does.
    fn amend(&mut self, _switch: &Switch, _replica: &mut Replica, _effects: &mut Effects) {}
}

#[derive(Debug)]
pub(super) struct PublishedReplica {
    switch: Arc<Switch>,
    bugs: Vec<Box<dyn ReplicaBug>>,
}

impl PublishedReplica {
    pub(super) fn new(switch: Arc<Switch>, tick: Duration) -> PublishedReplica {
        let bugs: Vec<Box<dyn ReplicaBug>> = vec![
            Box::new(OldLeases::new(tick)),
            Box::new(ReadsBeforeCommit::default()),
            Box::new(EndlessHandover::default()),
            Box::new(OverwrittenWrites::default()),
            Box::new(SilentPeers::new(tick)),
            Box::new(JointAtStart::default()),
        ];
        PublishedReplica { switch, bugs }
    }
}

impl ReplicaLayer for PublishedReplica {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        if self.bugs.iter_mut().all(|bug| bug.admits(&self.switch, replica, &input)) {
            replica.step(input);
        }
        for bug in &mut self.bugs {
            bug.after_step(&self.switch, replica);
        }
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let mut effects = replica.take_effects();
        for bug in &mut self.bugs {
            bug.amend(&self.switch, replica, &mut effects);
        }
        effects
    }
}
