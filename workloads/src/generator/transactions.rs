//! Transactions with a few steps, on a few keys at a time.

use history::{Event, Value};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{Generator, GeneratorOptions, Invocation};

/// Maximum number of steps in a transaction.
const STEPS_MAX: u32 = 4;
/// Number of active keys for each requested key: few enough that transactions conflict.
const ACTIVE_KEYS: usize = 3;
/// Number of writes to a key before it is replaced, so that lists stay short.
const WRITES_PER_KEY: u64 = 32;
/// Percentage of reads among the steps.
const READ_PERCENT: u32 = 50;
/// Random stream for the mix of operations.
const MIX_STREAM: u64 = 1;

/// Transactions that read, and append or write.
#[derive(Debug)]
pub struct TransactionGenerator {
    write: &'static str,
    /// Active keys, each with the last value that was written to it.
    active: Vec<(u64, u64)>,
    next_key: u64,
    concurrency: u64,
    rng: ChaCha8Rng,
}

impl TransactionGenerator {
    /// A generator with the steps `r` and `append`.
    pub fn for_appends(options: &GeneratorOptions) -> Self {
        Self::new(options, "append")
    }

    /// A generator with the steps `r` and `w`.
    pub fn for_writes(options: &GeneratorOptions) -> Self {
        Self::new(options, "w")
    }

    fn new(options: &GeneratorOptions, write: &'static str) -> Self {
        let keys = (ACTIVE_KEYS * options.keys.max(1)) as u64;
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        rng.set_stream(MIX_STREAM);
        let active = (0..keys).map(|key| (key, 0)).collect();
        let concurrency = options.concurrency.max(1) as u64;
        Self { write, active, next_key: keys, concurrency, rng }
    }

    fn step(&mut self) -> Value {
        let position = self.rng.random_range(0..self.active.len());
        let reads = self.rng.random_range(0..100) < READ_PERCENT;
        let (key, last) = &mut self.active[position];
        let number = *key;
        if reads {
            return read(number);
        }
        *last += 1;
        let value = *last;
        if value == WRITES_PER_KEY {
            self.active[position] = (self.next_key, 0);
            self.next_key += 1;
        }
        Value::from(vec![Value::from(self.write), Value::from(number), Value::from(value)])
    }
}

fn read(key: u64) -> Value {
    Value::from(vec![Value::from("r"), Value::from(key), Value::Null])
}

impl Generator for TransactionGenerator {
    fn next(&mut self, _worker: usize) -> Invocation {
        let steps = self.rng.random_range(1..=STEPS_MAX);
        let steps: Vec<Value> = (0..steps).map(|_| self.step()).collect();
        Invocation { f: "txn", key: None, value: Value::from(steps) }
    }

    fn retire_key(&mut self, key: &Value) {
        if let Some(active) = self.active.iter_mut().find(|(it, _)| Some(*it) == key.as_u64()) {
            *active = (self.next_key, 0);
            self.next_key += 1;
        }
    }

    fn observe(&mut self, _worker: usize, _completion: &Event) {}

    /// Reads all keys, distributed over the workers.
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        (0..self.next_key)
            .filter(|key| key % self.concurrency == worker as u64)
            .map(only_read)
            .collect()
    }

    fn current_reads(&mut self) -> Vec<Invocation> {
        self.active.iter().map(|&(key, _)| only_read(key)).collect()
    }
}

fn only_read(key: u64) -> Invocation {
    Invocation { f: "txn", key: None, value: Value::from(vec![read(key)]) }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn values_never_repeat_on_a_key_and_keys_retire() {
        let options = GeneratorOptions { concurrency: 4, keys: 1, seed: 5 };
        let mut generator = TransactionGenerator::for_appends(&options);
        let (mut written, mut read) = (HashSet::new(), HashSet::new());
        for _ in 0..1_000 {
            let invocation = generator.next(0);
            for step in invocation.value.as_list().unwrap() {
                match step[0].as_str().unwrap() {
                    "append" => assert!(written.insert((step[1].clone(), step[2].clone()))),
                    "r" => {
                        read.insert(step[1].clone());
                    }
                    other => panic!("{other}"),
                }
            }
        }
        assert!(written.iter().all(|(_, value)| value.as_u64() <= Some(WRITES_PER_KEY)));
        assert!(read.len() > 20, "{} keys", read.len());
        let finals: usize = (0..4).map(|worker| generator.final_operations(worker).len()).sum();
        assert_eq!(finals as u64, generator.next_key);
    }
}
