//! Subkeys that are written in sequence, and read at the same time.

use history::{Event, Value};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{Generator, GeneratorOptions, Invocation};

/// Number of subkeys of a key.
const SUBKEYS: u64 = 5;
/// Percentage of reads.
const READ_PERCENT: u32 = 70;
/// Random stream for the mix of operations.
const MIX_STREAM: u64 = 1;

/// Each key is written by one operation, and read by others during the write and shortly
/// afterwards.
#[derive(Debug)]
pub struct SequentialGenerator {
    concurrency: usize,
    next_key: u64,
    /// Number of recent keys that are read; as many may be in the process of being written.
    recent: u64,
    rng: ChaCha8Rng,
}

impl SequentialGenerator {
    /// A generator.
    pub fn new(options: &GeneratorOptions) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        rng.set_stream(MIX_STREAM);
        let concurrency = options.concurrency.max(1);
        Self { concurrency, next_key: 0, recent: (concurrency as u64 / 2).max(2), rng }
    }
}

fn operation(f: &'static str, key: u64) -> Invocation {
    Invocation { f, key: Some(Value::from(key)), value: Value::from(SUBKEYS) }
}

impl Generator for SequentialGenerator {
    fn next(&mut self, _worker: usize) -> Invocation {
        if self.next_key > 0 && self.rng.random_range(0..100) < READ_PERCENT {
            let back = self.rng.random_range(1..=self.recent);
            return operation("read", self.next_key.saturating_sub(back));
        }
        self.next_key += 1;
        operation("write", self.next_key - 1)
    }

    fn observe(&mut self, _worker: usize, _completion: &Event) {}

    /// Reads all keys, distributed over the workers.
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        let share = (0..self.next_key).rev().skip(worker).step_by(self.concurrency);
        share.map(|key| operation("read", key)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_written_once_and_read_near_its_write() {
        let options = GeneratorOptions { concurrency: 10, keys: 3, seed: 6 };
        let mut generator = SequentialGenerator::new(&options);
        let mut written = 0;
        for _ in 0..500 {
            let invocation = generator.next(0);
            let key = invocation.key.unwrap().as_u64().unwrap();
            match invocation.f {
                "write" => {
                    assert_eq!(key, written);
                    written += 1;
                }
                _ => assert!(key < written && written - key <= 5),
            }
        }
        assert!(written > 100);
        let last: Vec<_> = (0..10).flat_map(|worker| generator.final_operations(worker)).collect();
        assert!((0..written).all(|key| last.contains(&operation("read", key))));
    }
}
