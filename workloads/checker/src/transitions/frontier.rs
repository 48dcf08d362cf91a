//! All states that an object may have at a moment, with the open operations that have taken effect.
//! Event by event, as in the just-in-time linearization of Lowe (2017).

use rustc_hash::FxHashSet;

use crate::linearizable::Meter;
use crate::model::Model;

/// The configurations after the events so far.
#[derive(Clone)]
pub(crate) struct Frontier<M: Model> {
    model: M,
    /// States, each with the open operations that have taken effect (sorted).
    configurations: FxHashSet<(M::State, Vec<u64>)>,
    open: Vec<(u64, M::Op)>,
}

impl<M: Model + Clone> Frontier<M> {
    /// The moment before the first event.
    pub(crate) fn new(model: &M) -> Self {
        let initial = (model.initial(), Vec::new());
        Self {
            model: model.clone(),
            configurations: FxHashSet::from_iter([initial]),
            open: Vec::new(),
        }
    }

    /// An operation begins. Its result must be known.
    pub(crate) fn invoke(&mut self, id: u64, op: M::Op) {
        self.open.push((id, op));
    }

    /// An operation ends, so it has taken effect. Returns false, and changes nothing, if that is
    /// impossible. The error names the exhausted budget.
    pub(crate) fn complete(&mut self, id: u64, meter: &mut Meter<'_>) -> Result<bool, String> {
        let mut pending: Vec<_> = self.configurations.iter().cloned().collect();
        let mut visited = self.configurations.clone();
        let mut after = FxHashSet::default();
        while let Some((state, mut done)) = pending.pop() {
            if let Ok(place) = done.binary_search(&id) {
                done.remove(place);
                after.insert((state, done));
                continue;
            }
            for (other, op) in &self.open {
                let Err(place) = done.binary_search(other) else { continue };
                meter.step(|| visited.len() * (size_of::<(M::State, Vec<u64>)>() + 32))?;
                let Some(next) = self.model.step(&state, op) else { continue };
                let mut done = done.clone();
                done.insert(place, *other);
                if visited.insert((next.clone(), done.clone())) {
                    pending.push((next, done));
                }
            }
        }
        if after.is_empty() {
            return Ok(false);
        }
        self.configurations = after;
        self.open.retain(|(other, _)| *other != id);
        Ok(true)
    }

    /// The possible states, if no operation is open.
    pub(crate) fn at_rest(&self) -> Option<impl Iterator<Item = M::State> + '_> {
        self.open.is_empty().then(|| self.configurations.iter().map(|(state, _)| state.clone()))
    }

    /// Renames all states and operations.
    pub(crate) fn map_states_and_ops(
        &mut self,
        model: impl Fn(&M) -> M,
        state: impl Fn(&M::State) -> M::State,
        op: impl Fn(&M::Op) -> M::Op,
    ) {
        self.model = model(&self.model);
        self.configurations =
            self.configurations.drain().map(|(it, done)| (state(&it), done)).collect();
        self.open.iter_mut().for_each(|(_, it)| *it = op(it));
    }

    /// The possible states in words.
    pub(crate) fn describe(&self) -> String {
        const SHOWN: usize = 4;
        let mut states: Vec<String> = self
            .configurations
            .iter()
            .map(|(state, _)| self.model.describe_holding(state))
            .collect();
        states.sort_unstable();
        states.dedup();
        states.truncate(SHOWN);
        states.join(", or ")
    }

    /// An open operation in words.
    pub(crate) fn describe_op(&self, id: u64) -> String {
        let op = self.open.iter().find(|(other, _)| *other == id);
        op.map_or(String::new(), |(_, op)| self.model.describe_op(op))
    }
}
