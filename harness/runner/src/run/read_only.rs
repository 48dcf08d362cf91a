//! Nodes whose clients only read. A write makes a node talk to its leader, and so can hide that it
//! has been left behind. `--without-operations` drops operations in the same way. Pure.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use systems::Adapter;
use workloads::generator::{Generator, Invocation};
use workloads::history::effect::Effects;
use workloads::history::{Event, EventKind, Process, Value};
use workloads::workload::Workload;

/// Maximum number of writes in a row that are dropped. If a generator has no read left, its next write is kept.
const DROPPED_MAX: usize = 200;

/// The reason why this run can have no read-only nodes, if there is one.
pub fn refusal_reason(adapter_file: &Adapter, workload: &Workload) -> Option<&'static str> {
    if adapter_file.follows_leader() {
        return Some("the clients of this system follow the leader, so none stays with one node");
    }
    let effects = adapter_file.effects(workload.name);
    let has_reads = workload.required.iter().any(|f| effects.only_reads(f, &Value::Null));
    (!has_reads).then_some("the workload has no reads")
}

/// Lets all clients write while a recovery lacks a write. The only node that takes writes may be a
/// read-only node by now.
#[derive(Debug, Clone, Default)]
pub(in crate::run) struct Exception(Arc<AtomicBool>);

impl Exception {
    pub(in crate::run) fn set(&self, applies: bool) {
        self.0.store(applies, Ordering::Relaxed);
    }
}

/// Drops the writes of the workers that `only_read` marks, and all operations with the functions
/// `left_out`.
pub(in crate::run) fn limit(
    generator: Box<dyn Generator>,
    effects: Effects,
    only_read: Vec<bool>,
    exception: Exception,
    left_out: Vec<String>,
) -> Box<dyn Generator> {
    if !only_read.contains(&true) && left_out.is_empty() {
        return generator;
    }
    Box::new(Limited { generator, effects, only_read, exception, left_out })
}

struct Limited {
    generator: Box<dyn Generator>,
    effects: Effects,
    only_read: Vec<bool>,
    exception: Exception,
    left_out: Vec<String>,
}

impl Generator for Limited {
    fn next(&mut self, worker: usize) -> Invocation {
        for _ in 0..DROPPED_MAX {
            let invocation = self.generator.next(worker);
            let is_allowed = !self.only_read[worker]
                || self.exception.0.load(Ordering::Relaxed)
                || self.effects.only_reads(invocation.f, &invocation.value);
            if is_allowed && self.left_out.iter().all(|f| f != invocation.f) {
                return invocation;
            }
            // To the generator the write has failed, as on a replica that refuses writes.
            let failure = Event {
                index: 0,
                time: 0,
                scheduled: None,
                process: Process::Client(worker as u64),
                kind: EventKind::Fail,
                f: invocation.f.into(),
                key: invocation.key,
                value: invocation.value,
                error: None,
                node: None,
            };
            self.generator.observe(worker, &failure);
        }
        self.generator.next(worker)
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
        self.generator.observe(worker, completion);
    }

    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        self.generator.final_operations(worker)
    }

    fn current_reads(&mut self) -> Vec<Invocation> {
        self.generator.current_reads()
    }
}
