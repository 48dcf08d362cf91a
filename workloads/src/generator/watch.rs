//! Puts and deletes of a few keys, and watches of their range.

use std::collections::BTreeMap;

use history::{Event, EventKind, Value};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::key_groups::KeyGroups;
use super::{Generator, GeneratorOptions, Invocation};

/// Clients that share a range.
const CLIENTS_PER_KEY: usize = 5;
/// Number of keys in a range.
const KEYS: u64 = 4;
/// Percentage of puts, and of deletes; the remaining operations are watches.
const PUT_PERCENT: u32 = 75;
const DELETE_PERCENT: u32 = 15;
/// Percentages of watches that continue at the client's last revision, that begin further back, and
/// that begin with a change in the future. The others begin with the next change.
const RESUME_PERCENT: u32 = 60;
const BACK_PERCENT: u32 = 15;
const AHEAD_PERCENT: u32 = 10;
/// Furthest revision in the future from which a watch begins.
const AHEAD_MAX: i64 = 20;
/// Random stream for the mix of operations.
const MIX_STREAM: u64 = 1;

/// Changes ranges of keys, with values that are never repeated, and watches them.
#[derive(Debug)]
pub struct WatchGenerator {
    ranges: KeyGroups,
    /// The first and the last revision that each client knows, if its watches can begin there.
    known: Vec<Option<(i64, i64)>>,
    /// The range of each client's open put.
    changing: Vec<Option<u64>>,
    /// The revision of the first acknowledged put of each range.
    first_changes: BTreeMap<u64, i64>,
    rng: ChaCha8Rng,
    last_value: u64,
    /// See [`super::FINAL_SCANS`].
    has_scans: bool,
}

impl WatchGenerator {
    /// A generator.
    pub fn new(options: &GeneratorOptions) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        rng.set_stream(MIX_STREAM);
        Self {
            ranges: KeyGroups::new(options, CLIENTS_PER_KEY),
            known: vec![None; options.concurrency],
            changing: vec![None; options.concurrency],
            first_changes: BTreeMap::new(),
            rng,
            last_value: 0,
            has_scans: false,
        }
    }

    fn watch(&self, range: u64, from: Option<i64>) -> Invocation {
        let prefix = (Value::from("prefix"), Value::from(prefix(range)));
        let from = from.map(|from| (Value::from("from"), Value::from(from)));
        let value = Value::Map(std::iter::once(prefix).chain(from).collect());
        Invocation { f: "watch", key: None, value }
    }

    /// Draws the revision from which a client watches, given the first and last revisions that it knows.
    fn start(&mut self, first: i64, last: i64) -> Option<i64> {
        let draw = self.rng.random_range(0..100);
        if draw < RESUME_PERCENT {
            Some(last + 1)
        } else if draw < RESUME_PERCENT + BACK_PERCENT {
            Some(self.rng.random_range(first..=last))
        } else if draw < RESUME_PERCENT + BACK_PERCENT + AHEAD_PERCENT {
            Some(last + self.rng.random_range(2..=AHEAD_MAX))
        } else {
            None
        }
    }
}

fn prefix(range: u64) -> String {
    format!("{range}/")
}

/// A scan of the latest state of a range, in one page.
pub(super) fn whole_scan(range: u64) -> Invocation {
    let fields = [("prefix", Value::from(prefix(range))), ("page", Value::from(100))];
    let value = Value::Map(fields.map(|(name, value)| (Value::from(name), value)).into());
    Invocation { f: "scan", key: None, value }
}

/// The last revision in the responses of a watch, or in the result of a write.
pub(super) fn last_revision(value: &Value) -> Option<i64> {
    let Some(responses) = value.as_list() else { return value.get("revision")?.as_i64() };
    let told = |response: &Value| {
        let last = || response.get("events")?.as_list()?.last()?.get("revision");
        response.get("progress").or_else(last)?.as_i64()
    };
    responses.iter().rev().find_map(told)
}

impl Generator for WatchGenerator {
    fn next(&mut self, worker: usize) -> Invocation {
        let group = self.ranges.group(worker);
        if self.ranges.use_key(group) {
            self.known[worker] = None;
        }
        let range = self.ranges.key(group);
        let key = format!("{}{}", prefix(range), self.rng.random_range(0..KEYS));
        let draw = self.rng.random_range(0..100);
        if draw < PUT_PERCENT {
            self.changing[worker] = Some(range);
            self.last_value += 1;
            let value = Value::from(vec![Value::from(key), Value::from(self.last_value)]);
            return Invocation { f: "put", key: None, value };
        }
        if draw < PUT_PERCENT + DELETE_PERCENT {
            return Invocation { f: "delete", key: None, value: Value::from(key) };
        }
        let from = self.known[worker].and_then(|(first, last)| self.start(first, last));
        self.watch(range, from)
    }

    fn switch(&mut self, name: &str, is_on: bool) {
        self.has_scans |= name == super::FINAL_SCANS && is_on;
    }

    fn retire_key(&mut self, prefix: &Value) {
        self.ranges.retire_range(prefix);
    }

    fn observe(&mut self, worker: usize, completion: &Event) {
        if let Some(range) = self.changing[worker].take()
            && let Some(revision) = last_revision(&completion.value)
        {
            let first = self.first_changes.entry(range).or_insert(revision);
            *first = revision.min(*first);
        }
        let known = &mut self.known[worker];
        match (completion.kind, last_revision(&completion.value)) {
            (EventKind::Ok, Some(revision)) => {
                let (first, last) = known.unwrap_or((revision, revision));
                *known = Some((first.min(revision), last.max(revision)));
            }
            (EventKind::Ok, None) => {}
            // The node may no longer store such old revisions.
            _ if completion.f == "watch" => *known = None,
            _ => {}
        }
    }

    /// One more watch from the client's last revision, and its share of all ranges from their beginning.
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        let range = self.ranges.key(self.ranges.group(worker));
        let mut watches = vec![self.watch(range, self.known[worker].map(|(_, last)| last + 1))];
        let share = self.first_changes.iter().rev().skip(worker).step_by(self.known.len());
        watches.extend(share.map(|(&range, &first)| self.watch(range, Some(first))));
        watches.extend(self.ranges.final_keys(worker).filter(|_| self.has_scans).map(whole_scan));
        watches
    }

    fn current_reads(&mut self) -> Vec<Invocation> {
        self.ranges.current_keys().filter(|_| self.has_scans).map(whole_scan).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::Process;

    #[test]
    fn every_range_is_watched_from_its_first_put_in_the_end() {
        let options = GeneratorOptions { concurrency: 2, keys: 1, seed: 9 };
        let mut generator = WatchGenerator::new(&options);
        let mut event: Event = serde_json::from_str(
            r#"{"index":0,"time":0,"process":0,"type":"ok","f":"put","value":null}"#,
        )
        .unwrap();
        let mut firsts = BTreeMap::new();
        for revision in 1..=1_000 {
            if generator.next(0).f == "put" {
                firsts.entry(generator.ranges.key(0)).or_insert(revision);
            }
            event.value = format!(r#"{{"revision":{revision}}}"#).parse().unwrap();
            generator.observe(0, &event);
        }
        let last = [generator.final_operations(0), generator.final_operations(1)].concat();
        assert_eq!(firsts.len(), 4);
        for (range, first) in firsts {
            assert!(last.contains(&generator.watch(range, Some(first))), "{range}");
        }
    }

    #[test]
    fn watches_go_on_behind_what_the_client_knows() {
        let options = GeneratorOptions { concurrency: 1, keys: 1, seed: 9 };
        let mut generator = WatchGenerator::new(&options);
        let mut watch = |kind, value: &str| {
            let completion = Event {
                index: 0,
                time: 0,
                scheduled: None,
                process: Process::Client(0),
                kind,
                f: "watch".into(),
                key: None,
                value: value.parse().unwrap(),
                error: None,
                node: None,
            };
            generator.observe(0, &completion);
            generator.final_operations(0)[0].value.to_string()
        };
        let responses = r#"[{"events":[],"progress":5},{"events":[],"progress":9}]"#;
        assert_eq!(watch(EventKind::Ok, responses), r#"{"prefix":"0/","from":10}"#);
        assert_eq!(watch(EventKind::Ok, r#"{"revision":7}"#), r#"{"prefix":"0/","from":10}"#);
        let without_progress = r#"[{"events":[{"revision":12},{"revision":14}]}]"#;
        assert_eq!(watch(EventKind::Ok, without_progress), r#"{"prefix":"0/","from":15}"#);
        assert_eq!(watch(EventKind::Fail, "null"), r#"{"prefix":"0/"}"#);
    }
}
