//! The state of a replica on its disk, and the damaged states that its starts have set aside.

use server::membership::Configuration;
use server::state_machine::{Changes, MemoryStateStore, StateStore, StateStoreError};
use server::types::LogIndex;

/// The states of one replica.
#[derive(Debug)]
pub(super) struct States {
    /// The state on disk: an earlier one, because the state store has no log of its own.
    pub(super) flushed: MemoryStateStore,
    /// Whether it is unreadable until it is mended.
    pub(super) is_damaged: bool,
    aside: Vec<AsideState>,
    first: Configuration,
}

#[derive(Debug)]
struct AsideState {
    state: MemoryStateStore,
    is_damaged: bool,
}

impl States {
    /// An empty state of a group with this first configuration.
    pub(super) fn new(first: &Configuration) -> States {
        let flushed = empty_state(first);
        States { flushed, is_damaged: false, aside: Vec::new(), first: first.clone() }
    }

    /// Deletes the state, and those that are set aside.
    pub(super) fn delete_all(&mut self) {
        *self = States::new(&self.first);
    }

    /// Ends all damage, wherever the files are now.
    pub(super) fn end_damage(&mut self) {
        self.is_damaged = false;
        self.aside.iter_mut().for_each(|aside| aside.is_damaged = false);
    }

    /// Whether the state is readable and not empty.
    pub(super) fn has_data(&self) -> bool {
        !self.is_damaged && self.flushed.applied().index.0 > 0
    }

    pub(super) fn read(&self) -> Result<&MemoryStateStore, StateStoreError> {
        match self.is_damaged {
            true => Err(StateStoreError::Corrupt("a bit has flipped".to_owned())),
            false => Ok(&self.flushed),
        }
    }

    pub(super) fn set_aside(&mut self) {
        let state = std::mem::replace(&mut self.flushed, empty_state(&self.first));
        self.aside.push(AsideState { state, is_damaged: std::mem::take(&mut self.is_damaged) });
    }

    /// Goes on with the newest intact state that was set aside, if that has the entry `least`.
    pub(super) fn bring_back(&mut self, least: LogIndex) {
        let intact = self.aside.iter().filter(|aside| !aside.is_damaged).map(|aside| &aside.state);
        let newest = intact.max_by_key(|state| state.applied());
        if let Some(state) = newest.filter(|state| state.applied().index >= least) {
            self.flushed = state.clone();
        }
    }

    pub(super) fn discard_set_aside(&mut self) {
        self.aside.clear();
    }
}

fn empty_state(first: &Configuration) -> MemoryStateStore {
    let mut state = MemoryStateStore::default();
    if *first != Configuration::default() {
        // A state from a snapshot names the members, even if no entry has changed them.
        let changes = Changes { configuration: Some(first.clone()), ..Changes::default() };
        state.write(changes).expect("memory takes every write");
    }
    state
}
