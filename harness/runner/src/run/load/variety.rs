//! `--vary-load`: gives any generator other shares and sizes, by dropping some of its operations and
//! enlarging others (Groce and others, "Swarm Testing", 2012). Pure.
//!
//! A kind of operation is thinned out only after it has succeeded a few times, and the first write and
//! read of a workload never vanish. So a run has its evidence, and can prove its recovery.

use std::collections::BTreeMap;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use systems::seed::stream_seed;
use workloads::generator::{Generator, Invocation};
use workloads::history::effect::Effects;
use workloads::history::{Event, EventKind, Value};
use workloads::workload::{Interface, Workload};

use crate::run::load_source;

/// The fractions of a kind of operation that may be kept: for an essential kind, and (below) for any other.
const ESSENTIAL_SHARES: &[f64] = &[1.0, 1.0, 0.5, 0.25];
const OTHER_SHARES: &[f64] = &[1.0, 1.0, 0.25, 0.05, 0.0];
/// The number of successes that a kind of operation needs before any of its operations is dropped.
const SUCCESSES_MIN: usize = 3;
/// Maximum number of operations in a row that are dropped. If a generator has no other kind, its next operation is
/// kept.
const DROPPED_MAX: usize = 64;
/// Maximum number of steps in a small transaction.
const SMALL_STEPS_MAX: usize = 2;
/// The clients of [`Interface::SizedRegister`] give a kibibyte or more to the multiples of this.
const LARGE_VALUES: u64 = 4;
/// The part of the small operations that a run with large ones keeps.
const SMALL_SHARE: f64 = 0.3;
/// Maximum number of transactions that are joined into a large one.
const JOINED_MAX: usize = 3;
/// Characters that are added to a large piece of text. Each read has all pieces of its key.
const PADDING: usize = 200;

/// Wraps the generator of a workload, with shares and sizes from this seed. The generator of a user's program stays as
/// it is, because it may count on a completion for each of its operations.
pub(super) fn vary(
    generator: Box<dyn Generator>,
    workload: &'static Workload,
    effects: Effects,
    seed: u64,
) -> Box<dyn Generator> {
    if load_source::is_added(workload) {
        return generator;
    }
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let sizes = [Sizes::Small, Sizes::Usual, Sizes::Large][rng.random_range(0..3)];
    Box::new(Varied { generator, workload, effects, seed, sizes, kinds: BTreeMap::new(), rng })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sizes {
    Small,
    Usual,
    Large,
}

/// A kind of operation. Read-only transactions count as a kind of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    f: &'static str,
    only_reads: bool,
}

struct Thinning {
    /// The part of the operations that is kept.
    share: f64,
    successes: usize,
}

struct Varied {
    generator: Box<dyn Generator>,
    workload: &'static Workload,
    effects: Effects,
    seed: u64,
    sizes: Sizes,
    kinds: BTreeMap<Kind, Thinning>,
    rng: ChaCha8Rng,
}

impl Varied {
    fn next_kept(&mut self, worker: usize) -> Invocation {
        for _ in 0..DROPPED_MAX {
            let invocation = self.generator.next(worker);
            let share = self.share_of_kind(&invocation) * self.share_of_size(&invocation);
            if self.rng.random_bool(share) {
                return invocation;
            }
        }
        self.generator.next(worker)
    }

    fn share_of_kind(&mut self, Invocation { f, value, .. }: &Invocation) -> f64 {
        let kind = Kind { f, only_reads: self.effects.only_reads(f, value) };
        let thinning = self.kinds.entry(kind).or_insert_with(|| Thinning {
            share: draw_share(self.workload, &self.effects, kind, self.seed),
            successes: 0,
        });
        if thinning.successes < SUCCESSES_MIN { 1.0 } else { thinning.share }
    }

    fn share_of_size(&self, invocation: &Invocation) -> f64 {
        match (self.sizes, is_large(self.workload.interface, invocation)) {
            (Sizes::Small, Some(true)) => 0.0,
            (Sizes::Large, Some(false)) => SMALL_SHARE,
            _ => 1.0,
        }
    }

    fn enlarged(&mut self, worker: usize, invocation: Invocation) -> Invocation {
        let value = match (self.workload.interface, invocation.value.as_str()) {
            (Interface::ListAppend | Interface::ReadWrite, _) => {
                let mut steps = invocation.value.as_list().unwrap_or_default().to_vec();
                for _ in 0..self.rng.random_range(0..JOINED_MAX) {
                    steps.extend_from_slice(
                        self.next_kept(worker).value.as_list().unwrap_or_default(),
                    );
                }
                Value::from(steps)
            }
            (Interface::Text, Some(piece)) => Value::from("-".repeat(PADDING) + piece),
            _ => return invocation,
        };
        Invocation { value, ..invocation }
    }
}

/// Picks the fraction of a kind's operations that is kept. It does not depend on the order in which the kinds first
/// come.
fn draw_share(workload: &Workload, effects: &Effects, kind: Kind, seed: u64) -> f64 {
    // A dropped write of these would leave a key that is read and never written.
    let writes_once = matches!(workload.interface, Interface::WriteOnce | Interface::Sequential);
    if effects.is_indispensable(kind.f) || writes_once && !kind.only_reads {
        return 1.0;
    }
    let first =
        workload.required.iter().find(|f| effects.only_reads(f, &Value::Null) == kind.only_reads);
    // The meaning of an adapter file's operations is not known.
    let is_essential = first == Some(&kind.f) || kind.f == "txn" || !workload.is_built_in();
    let shares = if is_essential { ESSENTIAL_SHARES } else { OTHER_SHARES };
    let seed = stream_seed(seed, &format!("{} {}", kind.f, kind.only_reads));
    shares.choose(&mut ChaCha8Rng::seed_from_u64(seed)).copied().unwrap_or(1.0)
}

/// None for an operation that has no size.
fn is_large(interface: Interface, Invocation { f, value, .. }: &Invocation) -> Option<bool> {
    match interface {
        Interface::ListAppend | Interface::ReadWrite | Interface::MultiRegister => {
            Some(value.as_list()?.len() > SMALL_STEPS_MAX)
        }
        Interface::SizedRegister => {
            let written = if *f == "cas" { &value[1] } else { value };
            Some(written.as_u64()?.is_multiple_of(LARGE_VALUES))
        }
        _ => None,
    }
}

impl Generator for Varied {
    fn next(&mut self, worker: usize) -> Invocation {
        let invocation = self.next_kept(worker);
        if self.sizes == Sizes::Large { self.enlarged(worker, invocation) } else { invocation }
    }

    fn is_ready(&self, worker: usize) -> bool {
        self.generator.is_ready(worker)
    }

    fn unfinished_until(&self) -> Option<std::time::Duration> {
        self.generator.unfinished_until()
    }

    fn lone_key(&mut self, f: &str) -> Option<Value> {
        self.generator.lone_key(f)
    }

    fn retire_key(&mut self, key: &Value) {
        self.generator.retire_key(key);
    }

    fn observe(&mut self, worker: usize, completion: &Event) {
        let only_reads = self.effects.only_reads(&completion.f, &completion.value);
        for (kind, thinning) in &mut self.kinds {
            let is_of_kind = completion.f == kind.f && only_reads == kind.only_reads;
            thinning.successes += usize::from(is_of_kind && completion.kind == EventKind::Ok);
        }
        self.generator.observe(worker, completion);
    }

    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        self.generator.final_operations(worker)
    }

    fn current_reads(&mut self) -> Vec<Invocation> {
        self.generator.current_reads()
    }
}

#[cfg(test)]
mod tests {
    use workloads::generator::GeneratorOptions;
    use workloads::history::Process;
    use workloads::workload::{APPEND, KV};

    use super::*;

    /// The operations of a client for which everything succeeds.
    fn operations(workload: &'static Workload, seed: u64) -> Vec<Invocation> {
        let options = GeneratorOptions { concurrency: 1, keys: 1, seed };
        let mut generator =
            vary((workload.generator)(&options), workload, Effects::default(), seed);
        let next = |_| {
            let invocation = generator.next(0);
            let completion = Event {
                index: 0,
                time: 0,
                scheduled: None,
                process: Process::Client(0),
                kind: EventKind::Ok,
                f: invocation.f.into(),
                key: invocation.key.clone(),
                value: invocation.value.clone(),
                error: None,
                node: None,
            };
            generator.observe(0, &completion);
            invocation
        };
        (0..500).map(next).collect()
    }

    #[test]
    fn a_kind_may_vanish_once_it_has_succeeded_but_reads_and_writes_stay() {
        let mut deletes = Vec::new();
        for seed in 0..20 {
            let all = operations(&KV, seed);
            let count = |f, from: usize| all[from..].iter().filter(|made| made.f == f).count();
            assert!(KV.required.iter().all(|f| count(*f, 0) >= SUCCESSES_MIN), "{seed}");
            assert!(count("read", 250) > 10 && count("write", 250) > 10, "{seed}");
            deletes.push(count("delete", 250));
        }
        assert!(deletes.contains(&0) && deletes.iter().any(|count| *count > 30), "{deletes:?}");
    }

    #[test]
    fn transactions_are_small_in_some_runs_and_large_in_others() {
        let steps = |made: &Invocation| made.value.as_list().unwrap().len();
        let longest = |seed| operations(&APPEND, seed).iter().map(steps).max().unwrap();
        let all: Vec<usize> = (0..12).map(longest).collect();
        assert!([2, 4, 12].iter().all(|steps| all.contains(steps)), "{all:?}");
    }
}
