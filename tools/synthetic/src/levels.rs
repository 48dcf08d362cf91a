//! Isolation levels, decided by their definitions with an exhaustive search.

use std::collections::BTreeMap;

use history::{Operation, Outcome, Value};

/// Constraints on the order of transactions, besides the reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// None.
    Nothing,
    /// The order of each process.
    Sessions,
    /// The real-time order of operations that did not overlap.
    RealTime,
}

impl Keep {
    /// Whether `one` must come before `other`.
    pub fn must_precede(self, one: &Operation, other: &Operation) -> bool {
        one.outcome == Outcome::Ok
            && one.complete_index.is_some_and(|end| end < other.invoke_index)
            && match self {
                Keep::Nothing => false,
                Keep::Sessions => one.process == other.process,
                Keep::RealTime => true,
            }
    }
}

/// The steps of a transaction, with the results of reads if they are known.
fn parts(operation: &Operation) -> &[Value] {
    let value =
        if operation.outcome == Outcome::Ok { &operation.result } else { &operation.invoked };
    value.as_list().unwrap_or_default()
}

type Store = BTreeMap<Value, Vec<Value>>;

/// Applies the steps of a transaction to its view of the store. Returns whether its reads match.
/// `read` returns the result of a read of these versions.
fn run(operation: &Operation, view: &mut Store) -> bool {
    let ok = operation.outcome == Outcome::Ok;
    parts(operation).iter().all(|step| {
        let versions = view.entry(step[1].clone()).or_default();
        match step[0].as_str() {
            Some("append" | "w") => {
                versions.push(step[2].clone());
                true
            }
            _ if !ok => true,
            _ => match &step[2] {
                Value::List(list) => list[..] == versions[..],
                other => versions.last().cloned().unwrap_or_default() == *other,
            },
        }
    })
}

/// All sets of transactions that may have taken effect: those that certainly did, and any of the
/// unknown ones.
fn worlds(operations: &[Operation]) -> Vec<Vec<&Operation>> {
    let mut worlds: Vec<Vec<&Operation>> = vec![vec![]];
    for operation in operations {
        let with = worlds.iter().map(|world| {
            let mut world = world.clone();
            world.push(operation);
            world
        });
        worlds = match operation.outcome {
            Outcome::Fail => worlds,
            Outcome::Ok => with.collect(),
            Outcome::Info => with.chain(worlds.iter().cloned()).collect(),
        };
    }
    worlds
}

/// Whether some order of all transactions explains all reads.
pub fn is_serializable(operations: &[Operation], keep: Keep) -> bool {
    fn extend(world: &[&Operation], left: &[usize], store: &Store, keep: Keep) -> bool {
        left.is_empty()
            || left.iter().any(|&next| {
                if left.iter().any(|&it| keep.must_precede(world[it], world[next])) {
                    return false;
                }
                let mut store = store.clone();
                let rest: Vec<usize> = left.iter().copied().filter(|&it| it != next).collect();
                run(world[next], &mut store) && extend(world, &rest, &store, keep)
            })
    }
    worlds(operations)
        .iter()
        .any(|world| extend(world, &(0..world.len()).collect::<Vec<_>>(), &Store::new(), keep))
}

/// Whether some order of begins and commits explains all reads. Each transaction sees everything
/// that was committed when it began, and cannot commit a key that was committed since then.
pub fn snapshot_isolation(operations: &[Operation], keep: Keep) -> bool {
    #[derive(Clone)]
    enum State {
        Waiting,
        Running(Store),
        Committed,
    }
    fn keys(operation: &Operation) -> Vec<&Value> {
        parts(operation)
            .iter()
            .filter(|step| step[0].as_str() != Some("r"))
            .map(|step| &step[1])
            .collect()
    }
    fn extend(world: &[&Operation], states: &[State], store: &Store, keep: Keep) -> bool {
        if states.iter().all(|state| matches!(state, State::Committed)) {
            return true;
        }
        (0..world.len()).any(|next| match &states[next] {
            State::Committed => false,
            State::Waiting => {
                let waits = (0..world.len()).any(|it| {
                    !matches!(states[it], State::Committed)
                        && keep.must_precede(world[it], world[next])
                });
                let mut states = states.to_vec();
                let mut view = store.clone();
                let agrees = run(world[next], &mut view);
                states[next] = State::Running(view);
                !waits && agrees && extend(world, &states, store, keep)
            }
            State::Running(view) => {
                let mut store = store.clone();
                for key in keys(world[next]) {
                    store.insert(key.clone(), view[key].clone());
                }
                // First committer wins: open transactions that write the same keys cannot commit.
                let written = keys(world[next]);
                let conflict = (0..world.len()).any(|it| {
                    it != next
                        && matches!(states[it], State::Running(_))
                        && keys(world[it]).iter().any(|key| written.contains(key))
                });
                let mut states = states.to_vec();
                states[next] = State::Committed;
                !conflict && extend(world, &states, &store, keep)
            }
        })
    }
    worlds(operations)
        .iter()
        .any(|world| extend(world, &vec![State::Waiting; world.len()], &Store::new(), keep))
}

/// The axioms of Biswas and Enea (OOPSLA 2019).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Axiom {
    /// The axiom of read committed.
    ReadCommitted,
    /// The axiom of read atomic.
    ReadAtomic,
    /// The axiom of causal consistency.
    Causal,
}

/// Whether some commit order satisfies the axiom. Every value must be written once; null is
/// initial.
pub fn satisfies_axiom(operations: &[Operation], axiom: Axiom) -> bool {
    let steps = |operation: &Operation| parts(operation).to_vec();
    let all: Vec<&Operation> = operations.iter().filter(|it| it.outcome == Outcome::Ok).collect();
    let count = all.len();
    // Node 0 wrote the initial values.
    let writer_of = |key: &Value, value: &Value| match value {
        Value::Null => Some(0),
        value => (0..count)
            .find(|&it| {
                steps(all[it]).iter().any(|step| {
                    step[0].as_str() == Some("w") && step[1] == *key && step[2] == *value
                })
            })
            .map(|it| it + 1),
    };
    let writes = |node: usize, key: &Value| {
        node == 0
            || steps(all[node - 1])
                .iter()
                .any(|step| step[0].as_str() == Some("w") && step[1] == *key)
    };
    // Reads of other transactions' writes, in order: (reader, position, key, writer).
    let mut reads: Vec<(usize, usize, Value, usize)> = Vec::new();
    for (reader, operation) in all.iter().enumerate() {
        let steps = steps(operation);
        for (at, step) in steps.iter().enumerate().filter(|(_, step)| step[0].as_str() == Some("r"))
        {
            let Some(writer) = writer_of(&step[1], &step[2]) else { return false };
            let before = steps[..at].iter().rfind(|it| it[1] == step[1]);
            if let Some(before) = before {
                // A transaction sees its own writes and, from read atomic on, its own earlier
                // reads.
                let own =
                    steps[..at].iter().rfind(|it| it[1] == step[1] && it[0].as_str() == Some("w"));
                if own.is_some_and(|own| own[2] != step[2])
                    || axiom != Axiom::ReadCommitted && before[2] != step[2]
                {
                    return false;
                }
            }
            if writer == reader + 1 {
                if !steps[..at]
                    .iter()
                    .any(|it| it[0].as_str() == Some("w") && it[2] == step[2] && it[1] == step[1])
                {
                    return false;
                }
                continue;
            }
            // Only the last write of a transaction may be visible.
            if writer > 0 {
                let theirs = self::last_write(all[writer - 1], &step[1]);
                if theirs != Some(step[2].clone()) {
                    return false;
                }
            }
            reads.push((reader + 1, at, step[1].clone(), writer));
        }
    }
    let mut base = vec![vec![false; count + 1]; count + 1];
    for node in 1..=count {
        base[0][node] = true;
        for other in 1..=count {
            base[node][other] |= Keep::Sessions.must_precede(all[node - 1], all[other - 1]);
        }
    }
    for (reader, _, _, writer) in &reads {
        base[*writer][*reader] = true;
    }
    let mut causes = base.clone();
    for k in 0..=count {
        for i in 0..=count {
            for j in 0..=count {
                causes[i][j] |= causes[i][k] && causes[k][j];
            }
        }
    }
    let knows = |reader: usize, at: usize, node: usize| match axiom {
        Axiom::ReadCommitted => reads
            .iter()
            .any(|&(by, position, _, writer)| by == reader && position < at && writer == node),
        Axiom::ReadAtomic => base[node][reader],
        Axiom::Causal => causes[node][reader],
    };
    let mut order = base.clone();
    for (reader, at, key, writer) in &reads {
        for node in (0..=count).filter(|node| node != writer && node != reader) {
            if writes(node, key) && knows(*reader, *at, node) {
                order[node][*writer] = true;
            }
        }
    }
    // A total order that contains all of these exists if and only if they have no cycle.
    for k in 0..=count {
        for i in 0..=count {
            for j in 0..=count {
                order[i][j] |= order[i][k] && order[k][j];
            }
        }
    }
    (0..=count).all(|node| !order[node][node])
}

fn last_write(operation: &Operation, key: &Value) -> Option<Value> {
    let step =
        parts(operation).iter().rfind(|step| step[0].as_str() == Some("w") && step[1] == *key)?;
    Some(step[2].clone())
}

/// Whether every append was read. An unread append may have an order that only snapshots forbid,
/// which the checker does not claim to find.
pub fn all_appends_are_read(history: &[Operation]) -> bool {
    let parts: Vec<&Value> =
        history.iter().filter_map(|it| it.invoked.as_list()).flatten().collect();
    let seen: Vec<&Value> = history
        .iter()
        .filter_map(|it| it.result.as_list())
        .flatten()
        .filter(|part| part[0].as_str() == Some("r"))
        .collect();
    let is_read = |append: &Value| {
        seen.iter().any(|read| {
            read[1] == append[1] && read[2].as_list().is_some_and(|list| list.contains(&append[2]))
        })
    };
    let mut unread: Vec<&Value> = parts
        .into_iter()
        .filter(|part| part[0].as_str() == Some("append") && !is_read(part))
        .map(|part| &part[1])
        .collect();
    unread.sort();
    unread.windows(2).all(|two| two[0] != two[1])
}
