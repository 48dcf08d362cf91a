//! Clients that acquire a lock, use it, and release it. Some holders pause for longer than the lease that
//! the system has reported, and then go on as if nothing had happened:
//!
//! ```text
//! holder     acquire ···· asleep ····················· use, release
//! successor                       acquire, use, use, use, use, use, release
//! others             acquire?     acquire?                       acquire? × 3
//! stage              Asleep       Due         Awake              Over
//! ```
//!
//! A key that stays locked for long is *parked*: its group moves to a new key, and asks for the parked
//! key only now and then. So a lease of a minute keeps no client from working.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use history::{Event, EventKind, Value};
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::key_groups::KeyGroups;
use super::{Generator, GeneratorOptions, Invocation};

/// The lease that the built-in clients ask for, in ms. It also times the pauses on locks without a lease.
pub const LEASE_MS: u64 = 1_000;

/// The shortest and the longest pause, in lifetimes of the lease. Many servers let a lease live much longer
/// than they report.
const PAUSE_MIN: f64 = 1.1;
const PAUSE_MAX: f64 = 4.0;
/// A holder that renews its lease keeps it for this many lifetimes, and in half of the runs for at least
/// `KEEP_THROUGH_FAULT`.
const KEEP: f64 = 1.5;
const KEEP_THROUGH_FAULT: Duration = Duration::from_secs(8);
/// Renewals in a row that may fail before a client gives its lock up.
const FAILURES_MAX: u32 = 5;
/// Attempts to get the lock of a paused holder, both before it wakes and after its release.
const ATTEMPTS: u32 = 3;
/// A group leaves its key after this many attempts in a row have failed. Nobody may be left to release it.
const REFUSALS_MAX: u32 = 10;
/// Maximum number of parked keys that a group still asks for.
const PARKED_MAX: usize = 4;
/// Clients that share a lock.
const CLIENTS_PER_KEY: usize = 5;
/// The share of the acquisitions after which the client pauses, and likewise keeps its lease alive.
const LONG_HOLD_SHARE: f64 = 0.1;
/// The share of the operations without a lock that use an old token.
const LATE_USE_SHARE: f64 = 0.25;
/// Random stream for the mix of operations.
const MIX_STREAM: u64 = 1;

/// Protection of a holder against the end of its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    /// It presents its token to the protected resource.
    Token,
    /// It keeps its lease alive.
    Renewal,
}

/// An acquired lock: its key, and the result of `acquire`.
type Grant = (Value, Value);

#[derive(Debug, Default)]
struct Client {
    holds: Option<Grant>,
    /// The last lock that it released or lost.
    held: Option<Grant>,
    /// The time until which it renews its lease instead of releasing it.
    keeps_until: Duration,
    /// Renewals that have failed since the last one that succeeded.
    failures: u32,
}

#[derive(Debug, Default)]
struct Group {
    size: usize,
    /// Keys that were locked when the group last heard of them, the oldest first.
    parked: VecDeque<Value>,
    /// Attempts on the current key that have failed in a row.
    refusals: u32,
}

#[derive(Debug)]
struct Pause {
    holder: usize,
    key: Value,
    until: Duration,
    /// How much longer the holder sleeps if its lock is not free yet, and (below) the time from which it does not.
    extension: Duration,
    latest: Duration,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Asleep,
    /// The time is up, and the other clients try to take the lock.
    Due {
        attempts: u32,
    },
    /// The holder goes on.
    Awake {
        has_successor: bool,
    },
    /// The holder has sent its release. If that has freed the successor's lock, another client gets it now.
    Over {
        attempts: u32,
    },
}

/// Acquires, uses and releases locks.
#[derive(Debug)]
pub struct LockGenerator {
    keys: KeyGroups,
    protection: Protection,
    /// False if the run leaves out `use`.
    may_protect: bool,
    keep_min: Duration,
    clients: Vec<Client>,
    groups: Vec<Group>,
    pauses: Vec<Pause>,
    /// The end of the latest operation.
    now: Duration,
    /// Whether the system reports leases, and (below) whether a holder has acted after its successor got the lock.
    has_leases: bool,
    has_outlived_lease: bool,
    rng: ChaCha8Rng,
}

impl LockGenerator {
    /// A generator.
    pub fn new(options: &GeneratorOptions, protection: Protection) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        let keep_min = KEEP_THROUGH_FAULT * rng.clone().random_range(0..2);
        rng.set_stream(MIX_STREAM);
        let keys = KeyGroups::new(options, CLIENTS_PER_KEY);
        let mut groups = Vec::from_iter((0..keys.len()).map(|_| Group::default()));
        (0..options.concurrency).for_each(|worker| groups[keys.group(worker)].size += 1);
        Self {
            keys,
            protection,
            may_protect: true,
            keep_min,
            clients: (0..options.concurrency).map(|_| Client::default()).collect(),
            groups,
            pauses: Vec::new(),
            now: Duration::ZERO,
            has_leases: false,
            has_outlived_lease: false,
            rng,
        }
    }

    fn acquire(&mut self, worker: usize) -> Invocation {
        let group = self.keys.group(worker);
        self.keys.use_key(group);
        let is_contested =
            |pause: &&Pause| pause.stage != Stage::Asleep && self.keys.group(pause.holder) == group;
        let contested = self.pauses.iter().find(is_contested).map(|pause| &pause.key);
        let parked = self.groups[group].parked.iter().choose(&mut self.rng);
        let key = contested.or(parked.filter(|_| self.rng.random())).cloned();
        let key = key.unwrap_or_else(|| Value::from(self.keys.key(group)));
        Invocation { f: "acquire", key: Some(key), value: Value::Null }
    }

    /// The operation with which a client proves or keeps its hold on a lock.
    fn protect(&self, (key, given): Grant) -> Invocation {
        let key = Some(key);
        match self.protection {
            Protection::Token => Invocation { f: "use", key, value: given },
            Protection::Renewal => {
                let lease = given.get("lease").cloned().unwrap_or_default();
                let value = Value::Map([(Value::from("lease"), lease)].into());
                Invocation { f: "acquire", key, value }
            }
        }
    }

    /// Whether the worker has a lock that it must not release yet.
    fn keeps_lock(&self, worker: usize) -> bool {
        let client = &self.clients[worker];
        let Some((key, _)) = &client.holds else { return false };
        let is_successor = |pause: &Pause| {
            pause.key == *key && pause.holder != worker && pause.stage != Stage::Asleep
        };
        self.now < client.keeps_until || self.pauses.iter().any(is_successor)
    }

    fn park(&mut self, worker: usize, key: &Value) {
        self.keys.retire(key);
        let group = &mut self.groups[self.keys.group(worker)];
        group.refusals = 0;
        if !group.parked.contains(key) {
            group.parked.push_back(key.clone());
            group.parked.drain(..group.parked.len().saturating_sub(PARKED_MAX));
        }
    }

    /// Lets a worker that has just got a lock pause, keep it alive, or go on at once.
    fn begin_hold(&mut self, worker: usize, (key, given): Grant) {
        let reported = given.get("lease-ms").and_then(Value::as_u64);
        let lifetime =
            Duration::from_millis(reported.unwrap_or(LEASE_MS).clamp(1, u32::MAX.into()));
        self.has_leases |= reported.is_some();
        let group = self.keys.group(worker);
        let is_of_group = |other: &usize| self.keys.group(*other) == group;
        let paused = self.pauses.iter().map(|pause| pause.holder).filter(is_of_group).count();
        let has_keeper = (0..self.clients.len()).filter(is_of_group).any(|it| self.keeps_lock(it));
        let renews = self.protection == Protection::Renewal;
        let size = self.groups[group].size;
        // Most clients of a group must stay awake to take the lock.
        let may_pause = size > 1 && (paused == 0 || !renews && (paused + 1) * 2 < size);
        let is_needed = !self.has_outlived_lease && self.pauses.is_empty();
        let is_free = self.pauses.iter().all(|pause| pause.key != key);
        self.groups[group].parked.retain(|parked| *parked != key || !is_free);
        self.groups[group].refusals = 0;
        let holds = Some((key.clone(), given));
        self.clients[worker] = Client { holds, ..Client::default() };
        if is_free && may_pause && (is_needed || self.rng.random_bool(LONG_HOLD_SHARE)) {
            let lifetimes = match is_needed || reported.is_none() {
                true => PAUSE_MIN,
                false => self.rng.random_range(PAUSE_MIN..PAUSE_MAX),
            };
            self.park(worker, &key);
            self.pauses.push(Pause {
                holder: worker,
                key,
                until: self.now + lifetime.mul_f64(lifetimes),
                extension: lifetime / 2,
                latest: self.now + lifetime.mul_f64(PAUSE_MAX) * u32::from(reported.is_some()),
                stage: Stage::Asleep,
            });
        } else if is_free && renews && !has_keeper && self.rng.random_bool(LONG_HOLD_SHARE) {
            self.clients[worker].keeps_until = self.now + lifetime.mul_f64(KEEP).max(self.keep_min);
            self.park(worker, &key);
        }
    }

    /// Counts an `acquire` of a client without a lock.
    fn count_attempt(&mut self, worker: usize, key: &Value) {
        for pause in self.pauses.iter_mut().filter(|pause| pause.key == *key) {
            if let Stage::Due { attempts } | Stage::Over { attempts } = &mut pause.stage {
                *attempts += 1;
            }
        }
        let group = self.keys.group(worker);
        if key.as_u64() == Some(self.keys.key(group)) {
            self.groups[group].refusals += 1;
            if self.groups[group].refusals >= REFUSALS_MAX {
                self.groups[group].refusals = 0;
                self.keys.retire(key);
            }
        }
    }

    /// Notes an operation of a worker on the lock that it holds.
    fn continue_hold(&mut self, worker: usize, key: &Value, completion: &Event) {
        let is_answered = completion.kind != EventKind::Info;
        let is_release = completion.f == "release";
        let keeps_lock = self.keeps_lock(worker);
        let client = &mut self.clients[worker];
        client.failures = if completion.kind == EventKind::Ok { 0 } else { client.failures + 1 };
        let is_late =
            |it: &&mut Pause| it.holder == worker && !matches!(it.stage, Stage::Over { .. });
        let late = self.pauses.iter_mut().find(is_late);
        let may_fail = if keeps_lock || late.is_some() { FAILURES_MAX } else { 0 };
        // After an unknown outcome the client is another process, whose release would not end the old one's hold.
        let goes_on = is_answered && !is_release && client.failures <= may_fail;
        if let Some(pause) = late {
            self.has_outlived_lease |=
                is_answered && pause.stage == Stage::Awake { has_successor: true };
            if !goes_on {
                pause.stage = Stage::Over { attempts: 0 };
            }
        }
        if !goes_on {
            *client = Client { held: client.holds.take(), ..Client::default() };
            if is_release && completion.kind == EventKind::Ok {
                self.groups[self.keys.group(worker)].parked.retain(|parked| parked != key);
            } else {
                self.park(worker, key);
            }
        }
    }

    fn advance_pauses(&mut self) {
        for pause in &mut self.pauses {
            let holds_it = |(worker, client): (usize, &Client)| {
                worker != pause.holder && client.holds.as_ref().is_some_and(|it| it.0 == pause.key)
            };
            pause.stage = match pause.stage {
                Stage::Asleep if self.now >= pause.until => Stage::Due { attempts: 0 },
                Stage::Due { .. } if self.clients.iter().enumerate().any(holds_it) => {
                    Stage::Awake { has_successor: true }
                }
                Stage::Due { attempts: ATTEMPTS.. } => {
                    if self.has_outlived_lease || self.now >= pause.latest {
                        Stage::Awake { has_successor: false }
                    } else {
                        pause.until = self.now + pause.extension;
                        Stage::Asleep
                    }
                }
                stage => stage,
            };
        }
        self.pauses.retain(|pause| !matches!(pause.stage, Stage::Over { attempts: ATTEMPTS.. }));
    }
}

fn release((key, given): Grant) -> Invocation {
    Invocation { f: "release", key: Some(key), value: given }
}

impl Generator for LockGenerator {
    fn next(&mut self, worker: usize) -> Invocation {
        let Client { holds, held, failures, .. } = &self.clients[worker];
        let stage = self.pauses.iter().find(|it| it.holder == worker).map(|pause| pause.stage);
        let protects = match stage {
            // A run may have only one late holder, so the first one tries both of its operations.
            Some(Stage::Awake { has_successor: true }) if !self.has_outlived_lease => true,
            Some(Stage::Awake { .. }) if *failures > 0 => false,
            _ => self.keeps_lock(worker) || self.rng.random(),
        };
        match (holds.clone(), held.clone()) {
            (Some(grant), _) if self.may_protect && protects => self.protect(grant),
            (Some(grant), _) => release(grant),
            (None, Some(grant))
                if self.protection == Protection::Token
                    && self.may_protect
                    && self.rng.random_bool(LATE_USE_SHARE) =>
            {
                self.protect(grant)
            }
            (None, _) => self.acquire(worker),
        }
    }

    fn is_ready(&self, worker: usize) -> bool {
        let sleeps = |pause: &Pause| {
            pause.holder == worker && matches!(pause.stage, Stage::Asleep | Stage::Due { .. })
        };
        !self.pauses.iter().any(sleeps) && (self.may_protect || !self.keeps_lock(worker))
    }

    fn unfinished_until(&self) -> Option<Duration> {
        let due = |pause: &Pause| match pause.stage {
            Stage::Asleep => (!self.has_outlived_lease).then_some(pause.until),
            _ => Some(self.now),
        };
        let needs_pause = !self.has_outlived_lease && self.groups.iter().any(|it| it.size > 1);
        let next = self.pauses.iter().filter_map(due).min();
        next.or(needs_pause.then_some(self.now)).filter(|_| self.has_leases)
    }

    fn switch(&mut self, name: &str, is_on: bool) {
        if name == "use" && self.protection == Protection::Token {
            self.may_protect = is_on;
        }
    }

    fn observe(&mut self, worker: usize, completion: &Event) {
        self.now = self.now.max(Duration::from_nanos(completion.time));
        let key = completion.key.clone().unwrap_or_default();
        match (completion.f.as_str(), completion.kind) {
            _ if self.clients[worker].holds.is_some() => {
                self.continue_hold(worker, &key, completion);
            }
            ("acquire", kind) => {
                self.count_attempt(worker, &key);
                if kind == EventKind::Ok {
                    self.begin_hold(worker, (key, completion.value.clone()));
                }
            }
            _ => {}
        }
        self.advance_pauses();
    }

    /// All clients release their locks, and the others try once more to get one.
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        vec![self.clients[worker].holds.clone().map_or_else(|| self.acquire(worker), release)]
    }
}
