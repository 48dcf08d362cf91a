//! The reads that come first after all nodes were down. A write could otherwise replace a value that the nodes have
//! lost, before any read has shown the loss. Pure.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use workloads::generator::Invocation;
use workloads::history::{Event, EventKind, Value};

/// Longest wait for the first success after a restart.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for the next success once the nodes serve. One key that cannot be read must not stop all
/// writes.
pub(super) const SERVICE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads that replace the operations of all workers, until each has succeeded once.
#[derive(Debug, Default)]
pub(super) struct FirstReads {
    missing: VecDeque<Invocation>,
    /// The read that each slot is making.
    open: BTreeMap<usize, Invocation>,
    deadline: Duration,
}

impl FirstReads {
    pub(super) fn new(reads: Vec<Invocation>, deadline: Duration) -> FirstReads {
        FirstReads { missing: reads.into(), open: BTreeMap::new(), deadline }
    }

    pub(super) fn give_up_by(&mut self, deadline: Duration) {
        self.deadline = self.deadline.min(deadline);
    }

    /// Gives up once the deadline has passed, and returns the keys that could not be read. They must not be written
    /// again, because the nodes may have lost them.
    pub(super) fn abandon_keys(&mut self, now: Duration) -> Vec<Value> {
        let count = if now >= self.deadline { self.missing.len() } else { 0 };
        self.missing.drain(..count).map(|read| key_of(&read)).collect()
    }

    /// The next operation of a worker; none if it may write again.
    pub(super) fn next(&mut self) -> Option<Invocation> {
        let read = self.missing.front()?.clone();
        self.missing.rotate_left(1);
        Some(read)
    }

    pub(super) fn record_invocation(&mut self, slot: usize, read: &Invocation) {
        self.open.insert(slot, read.clone());
    }

    /// Returns the key of a first read that has found nothing. That key must not be written again, so that
    /// the final reads can tell whether the nodes have lost it.
    pub(super) fn record_completion(
        &mut self,
        slot: usize,
        completion: &Event,
        now: Duration,
    ) -> Option<Value> {
        let read = self.open.remove(&slot).filter(|_| completion.kind == EventKind::Ok)?;
        self.missing.retain(|missing| *missing != read);
        self.deadline = now + SERVICE_TIMEOUT;
        is_empty(&completion.value).then(|| key_of(&read))
    }
}

fn key_of(read: &Invocation) -> Value {
    read.key.as_ref().or(read.value.get("prefix")).unwrap_or(&read.value[0][1]).clone()
}

/// Whether the result of a read, the steps of a transaction or the pages of a scan have no data.
fn is_empty(result: &Value) -> bool {
    let has_data = |part: &Value| {
        let data = part.get("entries").unwrap_or(&part[2]);
        data.as_list().map_or(!data.is_null(), |list| !list.is_empty())
    };
    match result.as_list() {
        Some(parts) => !parts.iter().any(has_data),
        None => result.is_null() || result.as_str() == Some(""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(key: u64) -> Invocation {
        Invocation { f: "read", key: Some(Value::from(key)), value: Value::Null }
    }

    fn ended(outcome: &str, value: &str) -> Event {
        let event = format!(
            r#"{{"index":0,"time":0,"process":0,"type":"{outcome}","f":"read","value":{value}}}"#
        );
        serde_json::from_str(&event).unwrap()
    }

    #[test]
    fn a_key_that_comes_back_empty_is_retired() {
        let retired = |result| {
            let mut reads = FirstReads::new(vec![read(1)], START_TIMEOUT);
            begin(&mut reads, 0, Duration::ZERO);
            reads.record_completion(0, &ended("ok", result), Duration::ZERO)
        };
        for empty in ["null", r#""""#, r#"[["r",1,null]]"#, r#"[{"entries":[]}]"#] {
            assert_eq!(retired(empty), Some(Value::from(1)), "{empty}");
        }
        for full in ["0", r#"[["r",1,null],["r",2,5]]"#, r#"[{"entries":[{}]}]"#] {
            assert_eq!(retired(full), None, "{full}");
        }
    }

    fn begin(reads: &mut FirstReads, slot: usize, now: Duration) -> Option<Invocation> {
        assert_eq!(reads.abandon_keys(now), []);
        reads.next().inspect(|read| reads.record_invocation(slot, read))
    }

    #[test]
    fn reads_are_repeated_until_each_has_succeeded() {
        let mut reads = FirstReads::new(vec![read(1), read(2)], START_TIMEOUT);
        let now = Duration::ZERO;
        // This operation began before the outage.
        reads.record_completion(0, &ended("ok", "1"), now);
        assert_eq!(
            [begin(&mut reads, 0, now), begin(&mut reads, 1, now)],
            [Some(read(1)), Some(read(2))]
        );
        reads.record_completion(0, &ended("fail", "1"), now);
        reads.record_completion(1, &ended("ok", "1"), now);
        assert_eq!(begin(&mut reads, 1, now), Some(read(1)));
        reads.record_completion(1, &ended("ok", "1"), now);
        assert_eq!(begin(&mut reads, 0, now), None);
    }

    #[test]
    fn a_key_that_cannot_be_read_holds_up_the_writes_only_for_a_while() {
        let mut reads = FirstReads::new(vec![read(1), read(2)], START_TIMEOUT);
        begin(&mut reads, 0, Duration::ZERO);
        reads.record_completion(0, &ended("ok", "1"), Duration::ZERO);
        assert_eq!(begin(&mut reads, 0, SERVICE_TIMEOUT / 2), Some(read(2)));
        assert_eq!(reads.abandon_keys(SERVICE_TIMEOUT), [Value::from(2)]);
        assert_eq!(begin(&mut reads, 1, SERVICE_TIMEOUT), None);
    }
}
