//! Transactions on the registers of a key.

use history::{Event, Value};
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::key_groups::KeyGroups;
use super::{Generator, GeneratorOptions, Invocation};

/// Clients that share a key.
pub(crate) const CLIENTS_PER_KEY: usize = 5;

/// Number of registers of a key.
const REGISTERS: u64 = 6;
/// Percentage of transactions that only read, and of those that only write; the others do both.
const READ_PERCENT: u32 = 45;
const WRITE_PERCENT: u32 = 35;
/// Random stream for the mix of operations.
const MIX_STREAM: u64 = 1;

/// Transactions with at most one step on each register. Each value is written once.
#[derive(Debug)]
pub struct MultiRegisterGenerator {
    keys: KeyGroups,
    rng: ChaCha8Rng,
    last_value: u64,
}

fn read(register: u64) -> Value {
    Value::from(vec![Value::from("r"), Value::from(register), Value::Null])
}

impl MultiRegisterGenerator {
    /// A generator.
    pub fn new(options: &GeneratorOptions) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        rng.set_stream(MIX_STREAM);
        Self { keys: KeyGroups::new(options, CLIENTS_PER_KEY), rng, last_value: 0 }
    }

    fn write(&mut self, register: u64) -> Value {
        self.last_value += 1;
        Value::from(vec![Value::from("w"), Value::from(register), Value::from(self.last_value)])
    }
}

impl Generator for MultiRegisterGenerator {
    fn next(&mut self, worker: usize) -> Invocation {
        let group = self.keys.group(worker);
        self.keys.use_key(group);
        let key = Some(Value::from(self.keys.key(group)));
        let mut registers: Vec<u64> = (0..REGISTERS).collect();
        registers.shuffle(&mut self.rng);
        registers.truncate(self.rng.random_range(1..=REGISTERS as usize));
        let draw = self.rng.random_range(0..100);
        let steps: Vec<Value> = registers
            .into_iter()
            .enumerate()
            .map(|(number, register)| match draw {
                draw if draw < READ_PERCENT => read(register),
                draw if draw < READ_PERCENT + WRITE_PERCENT => self.write(register),
                _ if number % 2 == 0 => read(register),
                _ => self.write(register),
            })
            .collect();
        Invocation { f: "txn", key, value: Value::from(steps) }
    }

    fn retire_key(&mut self, key: &Value) {
        self.keys.retire(key);
    }

    fn observe(&mut self, _worker: usize, _completion: &Event) {}

    /// Reads of all registers of each key.
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        self.keys.final_keys(worker).map(read_all).collect()
    }

    fn current_reads(&mut self) -> Vec<Invocation> {
        self.keys.current_keys().map(read_all).collect()
    }
}

fn read_all(key: u64) -> Invocation {
    let value = Value::list((0..REGISTERS).map(read));
    Invocation { f: "txn", key: Some(Value::from(key)), value }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn a_transaction_has_a_register_once_and_values_never_repeat() {
        let options = GeneratorOptions { concurrency: 5, keys: 1, seed: 4 };
        let mut generator = MultiRegisterGenerator::new(&options);
        let (mut values, mut sizes) = (HashSet::new(), HashSet::new());
        for _ in 0..500 {
            let invocation = generator.next(0);
            let steps = invocation.value.as_list().unwrap();
            let registers: HashSet<&Value> = steps.iter().map(|step| &step[1]).collect();
            assert_eq!(registers.len(), steps.len());
            sizes.insert(steps.len() as u64);
            for step in steps.iter().filter(|step| step[0].as_str() == Some("w")) {
                assert!(values.insert(step[2].clone()));
            }
        }
        assert_eq!(sizes, (1..=REGISTERS).collect());
    }
}
