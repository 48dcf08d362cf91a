//! Moves the keys of a workload to a range that no other workload of the run uses, and on a running
//! cluster to a range that no earlier run has used.
//!
//! Keys stay integers, so clients need not know of it, and the history has the keys that they were
//! given. Other keys are not moved, because only one workload has each kind of them: the accounts of
//! `bank`, which lie below all ranges, and the texts of `hot-key` and `watch`. On a running cluster
//! those texts get a prefix.

use systems::seed::stream_seed;
use workloads::generator::{Generator, Invocation};
use workloads::history::{Event, Value};

/// The size of each workload's key range. A history with more keys would not fit into memory. A multiple of the groups
/// of `long-fork`, and small enough for clients that keep keys in 32 bits.
const KEYS_MAX: u64 = 10_000_000;

/// The size of the groups of `long-fork`.
const GROUP: u64 = 8;

/// Gives the generator of the workload at this position its own keys.
pub(super) fn with_own_keys(generator: Box<dyn Generator>, position: usize) -> Box<dyn Generator> {
    Box::new(KeyOffsetGenerator {
        generator,
        first: (position as u64 + 1) * KEYS_MAX,
        prefix: String::new(),
    })
}

/// Like `separate`, but at a random offset that does not depend on the seed. Two runs with a thousand keys each overlap
/// once in 500,000 times.
pub(super) fn with_random_keys(
    generator: Box<dyn Generator>,
    position: usize,
) -> Box<dyn Generator> {
    let random = stream_seed(jiff::Timestamp::now().as_nanosecond() as u64, "keys");
    let first = (position as u64 + 1) * KEYS_MAX + random % (100 * KEYS_MAX) / GROUP * GROUP;
    Box::new(KeyOffsetGenerator { generator, first, prefix: format!("{first}-") })
}

struct KeyOffsetGenerator {
    generator: Box<dyn Generator>,
    first: u64,
    /// Goes before each key that is a text.
    prefix: String,
}

impl KeyOffsetGenerator {
    fn invocation(&self, Invocation { f, key, value }: Invocation) -> Invocation {
        match (key, value.as_list()) {
            (Some(key), _) => Invocation { f, key: Some(self.key(&key)), value },
            (None, Some(steps)) if matches!(f, "txn" | "send" | "poll") => {
                let value = Value::list(steps.iter().map(|step| self.step(step)));
                Invocation { f, key: None, value }
            }
            (None, Some([key, rest @ ..]))
                if matches!(f, "put" | "read-put") && key.as_str().is_some() =>
            {
                let value = Value::list([self.key(key)].into_iter().chain(rest.iter().cloned()));
                Invocation { f, key: None, value }
            }
            (None, _) if f == "delete" && value.as_str().is_some() => {
                Invocation { f, key: None, value: self.key(&value) }
            }
            (None, _) => {
                let moved = |(name, it): &(Value, Value)| {
                    (
                        name.clone(),
                        if name.as_str() == Some("prefix") { self.key(it) } else { it.clone() },
                    )
                };
                let fields = value.as_map().map(|all| Value::Map(all.iter().map(moved).collect()));
                Invocation { f, key: None, value: fields.unwrap_or(value) }
            }
        }
    }

    /// Moves the key of a transaction step, which is its second element. A poll has a map there, with keys as texts.
    fn step(&self, step: &Value) -> Value {
        let mut elements = step.as_list().unwrap_or_default().to_vec();
        elements[1] = match step[1].as_map() {
            Some(logs) => {
                let moved = |(log, messages): &(Value, Value)| {
                    let number = log.as_str().and_then(|text| text.parse().ok());
                    let number = number.expect("the name of a log is a number");
                    (Value::from(self.number(number).to_string()), messages.clone())
                };
                Value::Map(logs.iter().map(moved).collect())
            }
            None => self.key(&step[1]),
        };
        Value::from(elements)
    }

    fn key(&self, key: &Value) -> Value {
        match key.as_str() {
            Some(text) => Value::from(format!("{}{text}", self.prefix)),
            None => key.as_u64().map_or_else(|| key.clone(), |number| self.number(number).into()),
        }
    }

    /// The key that the generator knows.
    fn plain_key(&self, key: &Value) -> Value {
        match key.as_str().and_then(|text| text.strip_prefix(&self.prefix)) {
            Some(text) => Value::from(text),
            None => key.as_u64().map_or_else(|| key.clone(), |it| (it - self.first).into()),
        }
    }

    fn number(&self, number: u64) -> u64 {
        assert!(number < KEYS_MAX, "a workload of a combined run has used up its keys");
        self.first + number
    }

    fn all(&self, invocations: Vec<Invocation>) -> Vec<Invocation> {
        invocations.into_iter().map(|invocation| self.invocation(invocation)).collect()
    }
}

impl Generator for KeyOffsetGenerator {
    fn next(&mut self, worker: usize) -> Invocation {
        let invocation = self.generator.next(worker);
        self.invocation(invocation)
    }

    fn is_ready(&self, worker: usize) -> bool {
        self.generator.is_ready(worker)
    }

    fn unfinished_until(&self) -> Option<std::time::Duration> {
        self.generator.unfinished_until()
    }

    fn lone_key(&mut self, f: &str) -> Option<Value> {
        self.generator.lone_key(f).map(|key| self.key(&key))
    }

    fn retire_key(&mut self, key: &Value) {
        self.generator.retire_key(&self.plain_key(key));
    }

    /// Passes a completion on. The keys of the steps in its result stay as they are, because no generator looks at
    /// them.
    fn observe(&mut self, worker: usize, completion: &Event) {
        match &completion.key {
            Some(key) => {
                let key = Some(self.plain_key(key));
                self.generator.observe(worker, &Event { key, ..completion.clone() });
            }
            None => self.generator.observe(worker, completion),
        }
    }

    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        let invocations = self.generator.final_operations(worker);
        self.all(invocations)
    }

    fn current_reads(&mut self) -> Vec<Invocation> {
        let invocations = self.generator.current_reads();
        self.all(invocations)
    }
}

#[cfg(test)]
mod tests {
    use workloads::generator::GeneratorOptions;
    use workloads::registry::WORKLOADS;

    use super::*;

    #[test]
    fn only_workloads_with_keys_of_their_own_kind_are_not_moved() {
        let options = GeneratorOptions { concurrency: 6, keys: 1, seed: 1 };
        let mut unmoved = Vec::new();
        for workload in WORKLOADS {
            let mut plain = (workload.generator)(&options);
            let mut moved = with_own_keys((workload.generator)(&options), 0);
            let is_unmoved = (0..100).any(|_| plain.next(0) == moved.next(0));
            unmoved.extend(is_unmoved.then_some(workload.name));
        }
        assert_eq!(unmoved, ["hot-key", "bank", "unique-ids", "watch", "revisions"]);
    }

    #[test]
    fn two_runs_on_a_running_cluster_share_no_key() {
        let options = GeneratorOptions { concurrency: 6, keys: 1, seed: 1 };
        for workload in WORKLOADS.iter().filter(|it| !["bank", "unique-ids"].contains(&it.name)) {
            let [mut first, mut second] =
                [(); 2].map(|()| with_random_keys((workload.generator)(&options), 0));
            for _ in 0..100 {
                let operation = first.next(0);
                let has_no_key = ["status", "compact"].contains(&operation.f);
                assert!(operation != second.next(0) || has_no_key, "{operation:?}");
            }
        }
    }
}
