//! Histories of simulated databases with different isolation levels, and of broken ones.

use std::collections::BTreeMap;

use history::{Operation, Outcome, Value};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Guarantee of a simulated database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Database {
    /// Each transaction takes effect at one time during its interval.
    StrictSerializable,
    /// Each transaction takes effect at one time, which may be outside its interval.
    Serializable,
    /// Transactions read from the snapshot at their beginning. Of two that write the same key, only
    /// one commits.
    SnapshotIsolation,
    /// Each step takes effect separately.
    ReadUncommitted,
    /// Like snapshot isolation, but with old snapshots, and without a check for conflicts.
    Broken,
}

/// Options of a simulation.
#[derive(Debug, Clone, Copy)]
pub struct Simulation {
    /// The seed, which makes the history repeatable.
    pub seed: u64,
    /// The database.
    pub database: Database,
    /// Whether keys have lists that transactions append to, instead of single values.
    pub lists: bool,
    /// Number of transactions of all clients.
    pub transactions: usize,
    /// Number of clients; each has one open transaction at a time.
    pub clients: u64,
    /// Number of keys.
    pub keys: u64,
    /// Maximum number of steps in a transaction.
    pub steps: usize,
    /// Percentage of transactions with an unknown outcome.
    pub unknown: u32,
    /// Percentage of transactions that fail.
    pub fail: u32,
    /// Percentage of reads with a wrong result.
    pub wrong: u32,
}

type Store = BTreeMap<u64, Vec<Value>>;

/// A transaction in progress.
struct Running {
    at: usize,
    snapshot: Store,
    /// Number of transactions that had committed when it began.
    began: usize,
    step: usize,
    done: Vec<Value>,
    plan: Vec<(bool, u64)>,
}

/// Generates the history of a simulated database.
pub fn simulate(simulation: &Simulation) -> Vec<Operation> {
    let mut rng = ChaCha8Rng::seed_from_u64(simulation.seed);
    let mut operations: Vec<Operation> = Vec::new();
    let mut processes: Vec<u64> = (0..simulation.clients).collect();
    let mut running: Vec<Option<Running>> = (0..simulation.clients).map(|_| None).collect();
    let mut store = Store::new();
    let mut past: Vec<Store> = vec![Store::new()];
    let mut commits: Vec<Vec<u64>> = Vec::new();
    let (mut index, mut value) = (0, 0);
    while operations.len() < simulation.transactions || running.iter().any(Option::is_some) {
        let client = rng.random_range(0..running.len());
        let Some(mut this) = running[client].take() else {
            if operations.len() < simulation.transactions {
                let old = match simulation.database {
                    Database::Broken | Database::Serializable => {
                        past[past.len().saturating_sub(rng.random_range(1..4))].clone()
                    }
                    _ => store.clone(),
                };
                let plan = (0..rng.random_range(1..=simulation.steps))
                    .map(|_| (rng.random_bool(0.5), rng.random_range(0..simulation.keys)))
                    .collect();
                let at = operations.len();
                running[client] = Some(Running {
                    at,
                    snapshot: old,
                    began: commits.len(),
                    step: 0,
                    done: vec![],
                    plan,
                });
                operations.push(begin(processes[client], index));
                index += 1;
            }
            continue;
        };
        let whole = simulation.database == Database::StrictSerializable;
        let steps = if whole { this.plan.len() } else { 1 };
        if whole && this.step == 0 {
            this.snapshot = store.clone();
        }
        for _ in 0..steps.min(this.plan.len() - this.step) {
            let (write, key) = this.plan[this.step];
            this.step += 1;
            let shared = simulation.database == Database::ReadUncommitted;
            let state = if shared { &mut store } else { &mut this.snapshot };
            let versions = state.entry(key).or_default();
            let f = match (write, simulation.lists) {
                (false, _) => "r",
                (true, true) => "append",
                (true, false) => "w",
            };
            let mut told = versions.clone();
            if !write && rng.random_range(0..100) < simulation.wrong {
                match rng.random_range(0..3) {
                    0 => told.truncate(told.len().saturating_sub(1)),
                    1 => told.reverse(),
                    _ => told.truncate(rng.random_range(0..=told.len())),
                }
            }
            let told = match (write, simulation.lists) {
                (true, _) => {
                    value += 1;
                    versions.push(Value::from(value));
                    Value::from(value)
                }
                (false, true) => Value::from(told),
                (false, false) => told.last().cloned().unwrap_or_default(),
            };
            this.done.push(Value::from(vec![f.into(), Value::from(key), told]));
        }
        if this.step < this.plan.len() {
            running[client] = Some(this);
            continue;
        }
        // At the end the transaction commits or aborts.
        let written: Vec<u64> = this.plan.iter().filter(|it| it.0).map(|it| it.1).collect();
        let conflict =
            |keys: &[u64]| commits[this.began..].iter().flatten().any(|key| keys.contains(key));
        let used: Vec<u64> = this.plan.iter().map(|it| it.1).collect();
        let aborts = match simulation.database {
            Database::SnapshotIsolation => conflict(&written),
            Database::Serializable => {
                // Optimistic concurrency control: no used key may have changed in the current
                // store.
                used.iter().any(|key| {
                    let now = store.get(key).map(Vec::len).unwrap_or_default();
                    let own = written.iter().filter(|it| *it == key).count();
                    this.snapshot.get(key).map(Vec::len).unwrap_or_default() - own != now
                })
            }
            _ => false,
        } || rng.random_range(0..100) < simulation.fail
            && simulation.database != Database::ReadUncommitted;
        if !aborts && simulation.database != Database::ReadUncommitted {
            for &key in &written {
                let new = this.snapshot.get(&key).cloned().unwrap_or_default();
                match simulation.database {
                    // Applies its appends to whatever the store has now.
                    Database::Broken => {
                        let known = store.entry(key).or_default();
                        let more: Vec<Value> =
                            new.into_iter().filter(|it| !known.contains(it)).collect();
                        known.extend(more);
                    }
                    _ => {
                        store.insert(key, new);
                    }
                }
            }
        }
        if !aborts {
            commits.push(written);
            past.push(store.clone());
        }
        let unknown = rng.random_range(0..100) < simulation.unknown;
        let outcome = match (unknown, aborts) {
            (true, _) => Outcome::Info,
            (false, true) => Outcome::Fail,
            (false, false) => Outcome::Ok,
        };
        let steps = Value::from(this.done);
        let operation = &mut operations[this.at];
        operation.invoked = steps.clone();
        operation.outcome = outcome;
        if outcome == Outcome::Ok {
            operation.result = steps;
        }
        if unknown {
            processes[client] += simulation.clients;
        } else {
            operation.complete_index = Some(index);
            operation.complete_time = Some(index * 1_000_000);
            index += 1;
        }
    }
    operations
}

/// A transaction without a completion.
fn begin(process: u64, index: u64) -> Operation {
    Operation {
        process,
        f: "txn".into(),
        key: None,
        invoked: Value::Null,
        result: Value::Null,
        outcome: Outcome::Info,
        invoke_index: index,
        invoke_time: index * 1_000_000,
        complete_index: None,
        complete_time: None,
        node: None,
        error: None,
    }
}
