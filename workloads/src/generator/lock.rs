//! Clients that acquire a lock, use it, and release it, or forget that they did.

use history::{Event, EventKind, Value};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::key_groups::KeyGroups;
use super::{Generator, GeneratorOptions, Invocation};

/// Lease of a lock in ms.
pub const LEASE_MS: u64 = 1_000;

/// A pause that exceeds the lease, in ms.
const PAUSE_MS: u64 = LEASE_MS + 100;
/// Times for which a client holds on to a lock with renewals, in ms: a little longer than its lease,
/// or through a whole fault. A run has one of them.
const HOLDS_MS: [u64; 2] = [LEASE_MS + 500, 8_000];
/// Renewals in a row that may fail before a client that holds on gives its lock up.
const FAILURES_MAX: u32 = 5;
/// Clients that share a lock.
const CLIENTS_PER_KEY: usize = 5;
/// Percentage of acquisitions after which the client pauses, or holds on, for longer than its
/// lease.
const PAUSE_PERCENT: u32 = 10;
/// Percentage of operations without a lock that use an old token.
const LATE_USE_PERCENT: u32 = 25;
/// Percentage of operations with a lock that release it.
const RELEASE_PERCENT: u32 = 50;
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
    /// Whether it keeps the lock for longer than a lease without renewals would last.
    holds_on: bool,
    /// Times at which it got its lock, and at which its last operation ended, in ns.
    since: u64,
    now: u64,
    /// Renewals that have failed since the last one that succeeded.
    failures: u32,
}

impl Client {
    /// Whether it has a lock that it does not want to release yet.
    fn keeps_lock(&self, hold_ms: u64) -> bool {
        let held = self.now.saturating_sub(self.since);
        self.holds.is_some() && self.holds_on && held < hold_ms * 1_000_000
    }
}

/// Acquires, uses and releases locks.
#[derive(Debug)]
pub struct LockGenerator {
    keys: KeyGroups,
    protection: Protection,
    hold_ms: u64,
    clients: Vec<Client>,
    rng: ChaCha8Rng,
}

impl LockGenerator {
    /// A generator.
    pub fn new(options: &GeneratorOptions, protection: Protection) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        let hold_ms = HOLDS_MS[rng.clone().random_range(0..HOLDS_MS.len())];
        rng.set_stream(MIX_STREAM);
        Self {
            keys: KeyGroups::new(options, CLIENTS_PER_KEY),
            protection,
            hold_ms,
            clients: (0..options.concurrency).map(|_| Client::default()).collect(),
            rng,
        }
    }

    fn acquire(&mut self, worker: usize) -> Invocation {
        let group = self.keys.group(worker);
        // A lease that ends early shows only if other clients still ask for its key.
        let mut clients = self.clients.iter().enumerate();
        if !clients
            .any(|(other, it)| self.keys.group(other) == group && it.keeps_lock(self.hold_ms))
        {
            self.keys.use_key(group);
        }
        let key = Some(Value::from(self.keys.key(group)));
        let pauses = self.rng.random_range(0..100) < PAUSE_PERCENT;
        self.clients[worker].holds_on = pauses && self.protection == Protection::Renewal;
        let value = match self.protection {
            Protection::Token if pauses => one_entry("pause-ms", Value::from(PAUSE_MS)),
            Protection::Token | Protection::Renewal => Value::Null,
        };
        Invocation { f: "acquire", key, value }
    }

    /// The operation with which a client proves or keeps its hold on a lock.
    fn protect(&self, (key, given): Grant) -> Invocation {
        let key = Some(key);
        match self.protection {
            Protection::Token => Invocation { f: "use", key, value: given },
            Protection::Renewal => {
                let lease = given.get("lease").cloned().unwrap_or_default();
                Invocation { f: "acquire", key, value: one_entry("lease", lease) }
            }
        }
    }
}

fn one_entry(name: &str, value: Value) -> Value {
    Value::Map([(Value::from(name), value)].into())
}

impl Generator for LockGenerator {
    fn next(&mut self, worker: usize) -> Invocation {
        let draw = self.rng.random_range(0..100);
        let client = &self.clients[worker];
        match (&client.holds, &client.held) {
            (Some((key, given)), _)
                if draw < RELEASE_PERCENT && !client.keeps_lock(self.hold_ms) =>
            {
                Invocation { f: "release", key: Some(key.clone()), value: given.clone() }
            }
            (Some(grant), _) => self.protect(grant.clone()),
            (None, Some(grant))
                if draw < LATE_USE_PERCENT && self.protection == Protection::Token =>
            {
                self.protect(grant.clone())
            }
            (None, _) => self.acquire(worker),
        }
    }

    fn observe(&mut self, worker: usize, completion: &Event) {
        let client = &mut self.clients[worker];
        client.now = completion.time;
        match (completion.f.as_str(), completion.kind) {
            ("acquire", EventKind::Ok) => {
                let key = completion.key.clone().unwrap_or_default();
                client.failures = 0;
                // The result of a renewal has no token.
                if client.holds.is_none() {
                    client.holds = Some((key, completion.value.clone()));
                    client.since = completion.time;
                }
            }
            ("acquire", EventKind::Fail)
                if client.keeps_lock(self.hold_ms) && client.failures < FAILURES_MAX =>
            {
                client.failures += 1;
            }
            ("use", EventKind::Ok) => {}
            _ => client.held = client.holds.take().or(client.held.take()),
        }
    }

    /// All clients release their locks, and one more acquires each lock, which must be free at the
    /// end.
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        match &self.clients[worker].holds {
            Some((key, given)) => {
                vec![Invocation { f: "release", key: Some(key.clone()), value: given.clone() }]
            }
            None => vec![self.acquire(worker)],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::Process;

    fn completion(invocation: &Invocation, kind: EventKind, value: Value) -> Event {
        completion_at(0, invocation, kind, value)
    }

    fn completion_at(time: u64, invocation: &Invocation, kind: EventKind, value: Value) -> Event {
        Event {
            index: 0,
            time,
            scheduled: None,
            process: Process::Client(0),
            kind,
            f: invocation.f.into(),
            key: invocation.key.clone(),
            value,
            error: None,
            node: None,
        }
    }

    /// The functions that one client calls if every operation succeeds.
    fn functions(protection: Protection) -> Vec<(&'static str, bool)> {
        let options = GeneratorOptions { concurrency: 1, keys: 1, seed: 3 };
        let mut generator = LockGenerator::new(&options, protection);
        let given: Value = r#"{"token":7,"lease-ms":1000,"lease":5}"#.parse().unwrap();
        (0..200)
            .map(|_| {
                let invocation = generator.next(0);
                let renews = invocation.f == "acquire" && invocation.value.get("lease").is_some();
                generator.observe(0, &completion(&invocation, EventKind::Ok, given.clone()));
                (invocation.f, renews)
            })
            .collect()
    }

    #[test]
    fn tokens_are_used_while_the_lock_is_held_and_after_it_was_given_back() {
        let functions = functions(Protection::Token);
        let follows = |first: &str, second: &str| {
            functions.windows(2).filter(|pair| pair[0].0 == first && pair[1].0 == second).count()
        };
        assert!(follows("acquire", "use") > 5, "{functions:?}");
        assert!(follows("use", "release") > 5, "{functions:?}");
        assert!(follows("release", "use") > 2, "{functions:?}");
        assert_eq!(follows("acquire", "acquire"), 0, "{functions:?}");
    }

    #[test]
    fn a_lease_is_renewed_by_its_holder_only() {
        let functions = functions(Protection::Renewal);
        assert!(functions.iter().all(|(f, _)| *f != "use"));
        for pair in functions.windows(2) {
            match (pair[0], pair[1]) {
                (("release", _), (f, renews)) => assert!(f == "acquire" && !renews),
                ((_, _), (f, renews)) => assert!(f == "release" || renews),
            }
        }
    }

    #[test]
    fn a_lock_that_may_be_lost_is_not_held() {
        let options = GeneratorOptions { concurrency: 1, keys: 1, seed: 3 };
        let mut generator = LockGenerator::new(&options, Protection::Renewal);
        let acquire = generator.next(0);
        let given: Value = r#"{"lease":5}"#.parse().unwrap();
        generator.observe(0, &completion(&acquire, EventKind::Ok, given.clone()));
        let renew = Invocation { value: given.clone(), ..acquire };
        generator.observe(0, &completion(&renew, EventKind::Fail, given));
        let next = generator.next(0);
        assert_eq!((next.f, next.value), ("acquire", Value::Null));
    }

    /// The times in ms for which one client holds its leases in a minute.
    fn held_ms(seed: u64) -> Vec<u64> {
        let options = GeneratorOptions { concurrency: 1, keys: 1, seed };
        let mut generator = LockGenerator::new(&options, Protection::Renewal);
        let given: Value = r#"{"lease":5}"#.parse().unwrap();
        let mut held_ms = Vec::new();
        let mut since = 0;
        for time_ms in (0..60_000).step_by(50) {
            let invocation = generator.next(0);
            match (invocation.f, invocation.value == Value::Null) {
                ("release", _) => held_ms.push(time_ms - since),
                (_, true) => since = time_ms,
                (_, false) => {}
            }
            let time = time_ms * 1_000_000;
            let completion = completion_at(time, &invocation, EventKind::Ok, given.clone());
            generator.observe(0, &completion);
        }
        held_ms
    }

    #[test]
    fn some_leases_are_held_for_longer_than_they_live_without_renewals() {
        let runs: Vec<Vec<u64>> = (0..10).map(held_ms).collect();
        for held_ms in &runs {
            let long = held_ms.iter().filter(|&&held| held > LEASE_MS).count();
            assert!(long > 3 && long < held_ms.len() / 2, "{held_ms:?}");
        }
        let through_faults = runs.iter().filter(|run| run.iter().any(|&it| it >= HOLDS_MS[1]));
        assert!((1..runs.len()).contains(&through_faults.count()));
    }

    #[test]
    fn a_client_that_holds_on_repeats_failed_renewals_but_none_in_doubt() {
        let renewals = |kind| {
            let options = GeneratorOptions { concurrency: 1, keys: 1, seed: 3 };
            let mut generator = LockGenerator::new(&options, Protection::Renewal);
            let (acquire, given) = (generator.next(0), r#"{"lease":5}"#.parse().unwrap());
            generator.clients[0].holds_on = true;
            generator.observe(0, &completion(&acquire, EventKind::Ok, given));
            let renews = |_: &u32| {
                let next = generator.next(0);
                generator.observe(0, &completion(&next, kind, Value::Null));
                next.value != Value::Null
            };
            (0..100).take_while(renews).count() as u32
        };
        assert_eq!([EventKind::Fail, EventKind::Info].map(renewals), [1 + FAILURES_MAX, 1]);
    }
}
