use std::collections::BTreeMap;

use checker::Verdict::{Invalid, Valid};
use history::Process;

use super::*;

/// A lock service whose leases really last for `grace` times the reported `lease_ms`.
#[derive(Clone, Copy)]
struct Service {
    lease_ms: u64,
    grace: f64,
    /// The bug: a release frees the lock whoever holds it.
    releases_blindly: bool,
}

const CORRECT: Service = Service { lease_ms: 1_000, grace: 1.0, releases_blindly: false };

/// The completions of a run of five clients, which take turns every 10 ms for `seconds`, and then go on for as long
/// as the generator asks. `lose` picks the operations whose answer is lost.
fn run(
    protection: Protection,
    service: Service,
    seed: u64,
    seconds: u64,
    lose: impl Fn(u64) -> bool,
) -> Vec<Event> {
    let options = GeneratorOptions { concurrency: 5, keys: 1, seed };
    let mut generator = LockGenerator::new(&options, protection);
    let mut locks: BTreeMap<Value, (u64, u64)> = BTreeMap::new();
    let (mut events, mut now_ms) = (Vec::new(), 0);
    for turn in 1..100_000 {
        now_ms += 10;
        if now_ms > seconds * 1_000 {
            let Some(until) = generator.unfinished_until() else { break };
            now_ms = now_ms.max(until.as_millis() as u64 + 1);
        }
        let worker = turn as usize % 5;
        if !generator.is_ready(worker) {
            continue;
        }
        let Invocation { f, key, mut value } = generator.next(worker);
        let name = key.clone().unwrap();
        locks.retain(|_, (_, until)| now_ms < *until);
        let owner = locks.get(&name).map(|(lease, _)| *lease);
        let lease = value.get("lease").and_then(Value::as_u64);
        let is_ok = owner == lease || f == "release" && service.releases_blindly;
        if is_ok && f == "acquire" {
            let lease = lease.unwrap_or(turn);
            locks.insert(name, (lease, now_ms + (service.lease_ms as f64 * service.grace) as u64));
            value =
                format!(r#"{{"lease":{lease},"lease-ms":{}}}"#, service.lease_ms).parse().unwrap();
        } else if is_ok && f == "release" {
            locks.remove(&name);
        }
        let answered = if is_ok { EventKind::Ok } else { EventKind::Fail };
        events.push(Event {
            index: 0,
            time: now_ms * 1_000_000,
            scheduled: None,
            process: Process::Client(worker as u64),
            kind: if lose(turn) { EventKind::Info } else { answered },
            f: f.into(),
            key,
            value,
            error: None,
            node: None,
        });
        generator.observe(worker, events.last().unwrap());
    }
    events
}

/// The verdicts on mutual exclusion, and on whether a lease ran out.
fn verdicts(completions: &[Event]) -> [checker::Verdict; 2] {
    let mut lost = BTreeMap::new();
    let mut events = Vec::new();
    for event in completions {
        let Process::Client(worker) = event.process else { unreachable!() };
        let lost = lost.entry(worker).or_insert(0);
        let process = Process::Client(worker + 5 * *lost);
        *lost += u64::from(event.kind == EventKind::Info);
        for kind in [EventKind::Invoke, event.kind] {
            let value = if event.f == "use" { Value::from(1) } else { event.value.clone() };
            events.push(Event {
                index: events.len() as u64,
                kind,
                process,
                value,
                ..event.clone()
            });
        }
    }
    let operations = history::operations(&events).unwrap();
    let exclusion = checker::checker("lock", Some("mutual-exclusion")).unwrap();
    let exclusion =
        (exclusion.check)(&operations, &Default::default(), &checker::linearizable::Unlimited);
    [exclusion.unwrap().verdict, checker::check_expiry(&operations).unwrap().verdict]
}

#[test]
fn a_short_run_finds_a_blind_release_however_long_leases_last() {
    for protection in [Protection::Token, Protection::Renewal] {
        for (seed, (lease_ms, grace)) in
            (0..40).zip([(300, 1.0), (10_000, 2.4), (60_000, 3.9)].iter().cycle())
        {
            let service = Service { lease_ms: *lease_ms, grace: *grace, ..CORRECT };
            let events = run(protection, service, seed, 2, |_| false);
            assert_eq!(verdicts(&events), [Valid, Valid], "{protection:?} {seed}");
            let is_late =
                |it: &&Event| it.kind == EventKind::Fail && it.value.get("lease").is_some();
            let late = Vec::from_iter(events.iter().filter(is_late).map(|it| it.f == "release"));
            assert!(late.contains(&true) && late.contains(&false), "{protection:?} {seed}");
            assert!(events.len() < 400, "{} operations", events.len());
            let blind = Service { releases_blindly: true, ..service };
            let events = run(protection, blind, seed, 2, |_| false);
            assert_eq!(verdicts(&events)[0], Invalid, "{protection:?} {seed}");
        }
    }
}

#[test]
fn lost_answers_cause_no_false_alarm_and_block_no_group() {
    for protection in [Protection::Token, Protection::Renewal] {
        for seed in 0..20 {
            let service = Service { lease_ms: [500, 60_000][seed as usize % 2], ..CORRECT };
            let events = run(protection, service, seed, 20, |turn| turn % 13 == 0);
            assert_eq!(verdicts(&events), [Valid, Valid], "{protection:?} {seed}");
            // It takes these clients about half a second to give up an abandoned key.
            for period in 0..10 {
                let mut within = events.iter().filter(|it| it.time / 2_000_000_000 == period);
                assert!(within.any(|it| it.f == "acquire" && it.kind == EventKind::Ok), "{seed}");
            }
        }
    }
}

/// The times in ms from each grant to its release, for the holders that were `silent` meanwhile or not.
fn long_holds(events: &[Event], silent: bool) -> Vec<u64> {
    let mut holds = Vec::new();
    for worker in 0..5 {
        let own = Vec::from_iter(events.iter().filter(|it| it.process == Process::Client(worker)));
        for hold in own.chunk_by(|one, next| {
            one.value.get("lease").is_some() && one.value.get("lease") == next.value.get("lease")
        }) {
            let time = (hold[hold.len() - 1].time - hold[0].time) / 1_000_000;
            holds.extend((time > 1_000 && (hold.len() < 20) == silent).then_some(time));
        }
    }
    holds
}

#[test]
fn holders_pause_for_one_to_four_lifetimes_or_keep_their_leases_alive() {
    let runs =
        Vec::from_iter((0..10).map(|seed| run(Protection::Renewal, CORRECT, seed, 60, |_| false)));
    let pauses = Vec::from_iter(runs.iter().flat_map(|events| long_holds(events, true)));
    assert!(pauses.iter().all(|time| *time < 4_600), "{pauses:?}");
    assert!(pauses.iter().any(|time| *time < 1_500) && pauses.iter().any(|time| *time > 3_500));
    let through_faults =
        |events: &&Vec<Event>| long_holds(events, false).iter().any(|it| *it >= 8_000);
    assert!((1..runs.len()).contains(&runs.iter().filter(through_faults).count()));
    assert!(runs.iter().all(|events| long_holds(events, false).len() > 3));
}
