//! Writes, scans and compactions, beside watches that stay open.
//!
//! ```text
//! put [key, value], delete key               -> {"revision": _}
//! read-put [key, value, revision]            a transaction: reads the key at the revision, then puts
//! scan {"prefix": _, "page": _, "at": _}     -> pages of at most so many keys; "at" is optional
//! status                                     -> {"revision": _}, which the node has reached
//! compact revision                           forgets the history before the revision
//! watch {"prefix": _, "from": _, "others": _}  stays open, with so many others on its stream
//! poll limit                                 -> responses, of at most so many that the stream has
//! ```

use history::{Event, EventKind, Value};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::key_groups::KeyGroups;
use super::watch::{last_revision, whole_scan};
use super::{Generator, GeneratorOptions, Invocation, OptionalOperation};

/// The error with which a system refuses `compact`, `read-put` and `"at"`. They are not asked again.
pub const NO_OLD_REVISIONS: &str = "old revisions are not available to this run";

/// With three nodes, each has a writer and a watcher of every range.
pub(crate) const CLIENTS_PER_RANGE: usize = 6;
/// Keys of a range. Some begin with others, which the end of a page must get right.
const KEYS: [&str; 6] = ["a", "a0", "aa", "b", "b0", "c"];
/// Numbers of polls after which a watch is replaced.
const LIFETIMES: [u32; 8] = [4, 4, 4, 4, 16, 16, 64, 256];
/// Limit of a poll that takes all responses.
const ALL: i64 = 4_000;

/// The names of the [`Features`].
pub(crate) const OPTIONAL: &[OptionalOperation] = &[
    OptionalOperation { name: "compact", f: "compact" },
    OptionalOperation { name: "old-scan", f: "scan" },
    OptionalOperation { name: "read-put", f: "read-put" },
    OptionalOperation { name: "old-watch", f: "watch" },
    OptionalOperation { name: "future-watch", f: "watch" },
    OptionalOperation { name: "slow-poll", f: "poll" },
];

/// The parts of the workload that a run has. Each is left out of some runs, so that a defect which
/// one of them provokes does not hide all others (Groce and others, "Swarm Testing", 2012).
#[derive(Debug)]
struct Features {
    compactions: bool,
    old_scans: bool,
    transactions: bool,
    old_watches: bool,
    future_watches: bool,
    slow_readers: bool,
}

/// A client that watches.
#[derive(Debug, Clone, Default)]
struct Watcher {
    /// Polls until it opens another watch.
    polls: u32,
    /// Polls during which it falls behind.
    slow_polls: u32,
    /// The last revision that it has received.
    received: Option<i64>,
}

/// Clients with even numbers write and scan, and the others watch.
#[derive(Debug)]
pub struct RevisionsGenerator {
    ranges: KeyGroups,
    features: Features,
    watchers: Vec<Watcher>,
    /// The revisions of the latest write and of the latest compaction.
    latest: i64,
    compacted: i64,
    last_value: u64,
    rng: ChaCha8Rng,
}

impl RevisionsGenerator {
    /// A generator.
    pub fn new(options: &GeneratorOptions) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        let features = Features {
            compactions: rng.random_bool(0.6),
            old_scans: rng.random_bool(0.8),
            transactions: rng.random_bool(0.3),
            old_watches: rng.random_bool(0.5),
            future_watches: rng.random_bool(0.5),
            slow_readers: rng.random_bool(0.5),
        };
        Self {
            ranges: KeyGroups::new(options, CLIENTS_PER_RANGE),
            features,
            watchers: vec![Watcher::default(); options.concurrency],
            latest: 1,
            compacted: 1,
            last_value: 0,
            rng,
        }
    }

    fn prefix(&self, worker: usize) -> String {
        format!("{}/", self.ranges.key(self.ranges.group(worker)))
    }

    fn pick<T: Copy, const COUNT: usize>(&mut self, all: [T; COUNT]) -> T {
        all[self.rng.random_range(0..COUNT)]
    }

    /// A revision of the past: near one end of the kept history, or anywhere in it.
    fn old_revision(&mut self) -> i64 {
        let (first, last) = (self.compacted, self.latest.max(self.compacted));
        let anywhere = self.rng.random_range(first..=last);
        self.pick([first - 1, first, first, first + 1, anywhere, last]).max(1)
    }

    fn write_or_scan(&mut self, worker: usize) -> Invocation {
        let key = Value::from(self.prefix(worker) + self.pick(KEYS));
        self.last_value += 1;
        let value = Value::from(self.last_value);
        let (f, value) = match self.rng.random_range(0..100) {
            0..20 => ("delete", key),
            20..25 => ("put", Value::list([key, Value::from("")])),
            25..35 => return self.scan(worker, None),
            35..45 if self.features.old_scans => {
                let at = self.old_revision();
                return self.scan(worker, Some(at));
            }
            45..48 if self.features.compactions => ("compact", Value::from(self.latest)),
            48..52 if self.features.transactions => {
                ("read-put", Value::list([key, value, Value::from(self.old_revision())]))
            }
            52..55 => ("status", Value::Null),
            _ => ("put", Value::list([key, value])),
        };
        Invocation { f, key: None, value }
    }

    fn scan(&mut self, worker: usize, at: Option<i64>) -> Invocation {
        let page = self.pick([1, 2, 3, 100]);
        self.of_range("scan", worker, [("page", Some(page)), ("at", at)])
    }

    fn watch(&mut self, worker: usize) -> Invocation {
        let from = match self.rng.random_range(0..5) {
            0 | 1 if self.features.old_watches => Some(self.old_revision()),
            2 if self.features.future_watches => Some(self.latest + self.pick([2, 20, 200, 2_000])),
            3 => None,
            _ => self.watchers[worker].received.map(|received| received + 1),
        };
        let polls = self.pick(LIFETIMES);
        let is_slow = self.features.slow_readers && self.rng.random_bool(0.5);
        let others = self.pick(if is_slow { [30, 100] } else { [0, 2] });
        let slow_polls = if is_slow { polls / 2 } else { 0 };
        self.watchers[worker] = Watcher { polls, slow_polls, received: None };
        self.of_range("watch", worker, [("from", from), ("others", Some(others))])
    }

    fn poll(&mut self, worker: usize) -> Invocation {
        let few = self.pick([0, 1, 50]);
        let watcher = &mut self.watchers[worker];
        let limit = if watcher.slow_polls > 0 { few } else { ALL };
        watcher.polls -= 1;
        watcher.slow_polls = watcher.slow_polls.saturating_sub(1);
        Invocation { f: "poll", key: None, value: Value::from(limit) }
    }

    fn of_range(
        &self,
        f: &'static str,
        worker: usize,
        more: [(&str, Option<i64>); 2],
    ) -> Invocation {
        let prefix = (Value::from("prefix"), Value::from(self.prefix(worker)));
        let more =
            more.into_iter().filter_map(|(name, it)| Some((Value::from(name), Value::from(it?))));
        Invocation {
            f,
            key: None,
            value: Value::Map(std::iter::once(prefix).chain(more).collect()),
        }
    }
}

impl Generator for RevisionsGenerator {
    fn next(&mut self, worker: usize) -> Invocation {
        match (worker % 2, self.watchers[worker].polls) {
            (0, _) => self.write_or_scan(worker),
            (_, 0) => self.watch(worker),
            _ => self.poll(worker),
        }
    }

    fn switch(&mut self, name: &str, is_on: bool) {
        match name {
            "compact" => self.features.compactions = is_on,
            "old-scan" => self.features.old_scans = is_on,
            "read-put" => self.features.transactions = is_on,
            "old-watch" => self.features.old_watches = is_on,
            "future-watch" => self.features.future_watches = is_on,
            "slow-poll" => self.features.slow_readers = is_on,
            _ => {}
        }
    }

    fn retire_key(&mut self, prefix: &Value) {
        self.ranges.retire_range(prefix);
    }

    fn observe(&mut self, worker: usize, completion: &Event) {
        let (watcher, told) = (&mut self.watchers[worker], last_revision(&completion.value));
        match (completion.f.as_str(), completion.kind) {
            ("watch" | "poll", EventKind::Ok) => watcher.received = told.or(watcher.received),
            ("watch" | "poll", _) => watcher.polls = 0,
            ("compact", EventKind::Ok) => {
                self.compacted = self.compacted.max(completion.value.as_i64().unwrap_or(0));
            }
            (_, EventKind::Ok) => self.latest = self.latest.max(told.unwrap_or(0)),
            _ if completion.error.as_deref() == Some(NO_OLD_REVISIONS) => {
                let Features { compactions, old_scans, transactions, .. } = &mut self.features;
                (*compactions, *old_scans, *transactions) = (false, false, false);
            }
            _ => {}
        }
    }

    /// A scan of the latest state, and a share of the retired ranges.
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        let retired = self.ranges.final_keys(worker).skip(1).map(whole_scan);
        let retired = Vec::from_iter(retired);
        [self.scan(worker, None)].into_iter().chain(retired).collect()
    }

    fn current_reads(&mut self) -> Vec<Invocation> {
        self.ranges.current_keys().map(whole_scan).collect()
    }
}
