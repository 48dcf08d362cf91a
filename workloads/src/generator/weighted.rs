//! Operations that a user defines, drawn by their weights.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use history::effect::Effects;
use history::{Event, Value};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::key_groups::KeyGroups;
use super::{Generator, GeneratorOptions, Invocation};

/// Clients that share an object.
pub(crate) const CLIENTS_PER_KEY: usize = 3;
/// Number of unique values of a key from which [`Argument::Recent`] draws.
const RECENT_MAX: usize = 4;

/// The way in which the argument of an operation is drawn.
#[derive(Debug, Clone, PartialEq)]
pub enum Argument {
    /// An integer that no other operation has.
    Unique,
    /// One of the last unique integers of the same key; 0 before the first.
    Recent,
    /// An integer of a range that is not empty.
    Range(RangeInclusive<i64>),
    /// One of these values; null if there is none.
    OneOf(Vec<Value>),
    /// A list of arguments.
    List(Vec<Argument>),
    /// A map of arguments.
    Map(BTreeMap<String, Argument>),
}

impl Argument {
    /// Whether no two operations may have the same value of it.
    fn is_unique(&self) -> bool {
        match self {
            Argument::Unique => true,
            Argument::Recent | Argument::Range(_) | Argument::OneOf(_) => false,
            Argument::List(parts) => parts.iter().any(Argument::is_unique),
            Argument::Map(fields) => fields.values().any(Argument::is_unique),
        }
    }
}

/// A function with its share of the operations.
#[derive(Debug, Clone, PartialEq)]
pub struct WeightedOperation {
    f: &'static str,
    weight: u32,
    argument: Argument,
    is_final: bool,
}

impl WeightedOperation {
    /// An operation that is drawn in proportion to its weight.
    pub fn new(f: &'static str, weight: u32, argument: Argument) -> WeightedOperation {
        WeightedOperation { f, weight, argument, is_final: false }
    }

    /// Marks the operation as final too: each client also applies it to its last keys at the end of a run.
    pub fn also_final(self) -> WeightedOperation {
        WeightedOperation { is_final: true, ..self }
    }
}

/// Draws operations on objects with integer keys.
#[derive(Debug)]
pub struct WeightedGenerator {
    operations: Vec<WeightedOperation>,
    /// None if there is one object, without a key.
    keys: Option<KeyGroups>,
    values: Values,
    effects: Effects,
}

#[derive(Debug)]
struct Values {
    rng: ChaCha8Rng,
    last_unique: i64,
    /// The last unique values of each group of workers.
    recent: Vec<VecDeque<i64>>,
}

impl WeightedGenerator {
    /// A generator of these operations.
    ///
    /// # Panics
    /// If no operation has a weight.
    pub fn new(options: &GeneratorOptions, operations: Vec<WeightedOperation>) -> Self {
        assert!(
            operations.iter().any(|operation| operation.weight > 0),
            "no operation has a weight"
        );
        let keys = KeyGroups::new(options, CLIENTS_PER_KEY);
        let rng = ChaCha8Rng::seed_from_u64(options.seed);
        let values = Values { rng, last_unique: 0, recent: vec![VecDeque::new(); keys.len()] };
        Self { operations, keys: Some(keys), values, effects: Effects::default() }
    }

    /// The same generator for operations with these effects.
    pub fn with_effects(self, effects: Effects) -> Self {
        Self { effects, ..self }
    }

    /// The same generator for one object, whose operations have no key.
    pub fn without_keys(self) -> Self {
        Self { keys: None, ..self }
    }
}

impl Values {
    fn invocation(
        &mut self,
        operation: &WeightedOperation,
        group: usize,
        key: Option<u64>,
    ) -> Invocation {
        let value = self.draw(&operation.argument, group);
        Invocation { f: operation.f, key: key.map(Value::from), value }
    }

    fn draw(&mut self, argument: &Argument, group: usize) -> Value {
        match argument {
            Argument::Unique => {
                self.last_unique += 1;
                self.recent[group].push_front(self.last_unique);
                self.recent[group].truncate(RECENT_MAX);
                self.last_unique.into()
            }
            Argument::Recent => {
                let recent = self.recent[group].make_contiguous();
                recent.choose(&mut self.rng).copied().unwrap_or(0).into()
            }
            Argument::Range(range) => self.rng.random_range(range.clone()).into(),
            Argument::OneOf(values) => values.choose(&mut self.rng).cloned().unwrap_or_default(),
            Argument::List(parts) => Value::list(parts.iter().map(|part| self.draw(part, group))),
            Argument::Map(fields) => {
                let field =
                    |(name, part): (&String, _)| (name.as_str().into(), self.draw(part, group));
                Value::Map(fields.iter().map(field).collect())
            }
        }
    }
}

impl Generator for WeightedGenerator {
    fn next(&mut self, worker: usize) -> Invocation {
        let group = self.keys.as_ref().map_or(0, |keys| keys.group(worker));
        if self.keys.as_mut().is_some_and(|keys| keys.use_key(group)) {
            self.values.recent[group].clear();
        }
        let weights = || self.operations.iter().map(|operation| u64::from(operation.weight));
        let drawn = self.values.rng.random_range(0..weights().sum::<u64>());
        let sums = weights().scan(0, |sum, weight| {
            *sum += weight;
            Some(*sum)
        });
        let operation = &self.operations[sums.take_while(|&sum| sum <= drawn).count()];
        self.values.invocation(operation, group, self.keys.as_ref().map(|keys| keys.key(group)))
    }

    fn observe(&mut self, _worker: usize, _completion: &Event) {}

    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        let group = self.keys.as_ref().map_or(0, |keys| keys.group(worker));
        let keys = self.keys.as_ref().map(|keys| keys.final_keys(worker).map(Some).collect());
        let mut invocations = Vec::new();
        for key in keys.unwrap_or_else(|| vec![None]) {
            for operation in self.operations.iter().filter(|operation| operation.is_final) {
                invocations.push(self.values.invocation(operation, group, key));
            }
        }
        invocations
    }

    /// The final operations, without those that may be meant for the end only, or cannot be repeated.
    fn current_reads(&mut self) -> Vec<Invocation> {
        let is_usable = |operation: &&WeightedOperation| {
            operation.is_final
                && (operation.weight > 0 || self.effects.only_reads(operation.f, &Value::Null))
                && !operation.argument.is_unique()
        };
        let keys = self.keys.as_ref().map(|keys| keys.current_keys().map(Some).collect());
        let mut invocations = Vec::new();
        for (group, key) in keys.unwrap_or_else(|| vec![None]).into_iter().enumerate() {
            for operation in self.operations.iter().filter(is_usable) {
                invocations.push(self.values.invocation(operation, group, key));
            }
        }
        invocations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_follow_their_weights_and_arguments() {
        let pair = Argument::List(vec![Argument::Recent, Argument::Range(7..=7)]);
        let operations = vec![
            WeightedOperation::new("size", 0, Argument::OneOf(Vec::new())).also_final(),
            WeightedOperation::new("push", 3, Argument::Unique),
            WeightedOperation::new("swap", 1, pair),
        ];
        let options = GeneratorOptions { concurrency: 1, keys: 1, seed: 1 };
        let mut generator = WeightedGenerator::new(&options, operations);
        let mut pushed = 0;
        for _ in 0..280 {
            let Invocation { f, value, .. } = generator.next(0);
            if f == "push" {
                pushed += 1;
                assert_eq!(value.as_i64(), Some(pushed));
            } else {
                assert_eq!((f, value[1].as_i64()), ("swap", Some(7)));
                assert!((pushed - 3..=pushed).contains(&value[0].as_i64().unwrap()));
            }
        }
        assert!((180..240).contains(&pushed), "{pushed}");
        let last = generator.final_operations(0);
        assert_eq!(last, [Invocation { f: "size", key: Some(0_u64.into()), value: Value::Null }]);
        let mut generator = generator.without_keys();
        assert!((0..400).all(|_| generator.next(0).key.is_none()));
        assert_eq!(generator.final_operations(0), [Invocation { key: None, ..last[0].clone() }]);
    }
}
