//! Workers with spares against a scripted node. Times are milliseconds.

use workloads::history::{Process, Value};

use super::*;
use crate::run::load::spares::InFlightLimit;

const WORKERS: usize = 3;

#[derive(Default)]
struct Alternating(bool);

impl Generator for Alternating {
    fn next(&mut self, _worker: usize) -> Invocation {
        self.0 = !self.0;
        Invocation { f: if self.0 { "write" } else { "read" }, key: None, value: Value::Null }
    }
    fn observe(&mut self, _worker: usize, _completion: &Event) {}
    fn final_operations(&mut self, _worker: usize) -> Vec<Invocation> {
        Vec::new()
    }
}

struct Made {
    f: &'static str,
    process: u64,
    sent: u64,
    end: u64,
    kind: EventKind,
}

/// Makes 100 operations a second for 10 s. The node loses those for which `is_lost` holds. A client needs
/// `start` to open.
fn run(timeout: u64, start: u64, is_lost: impl Fn(&str, u64) -> bool) -> (Vec<Made>, LoadRecord) {
    let ms = Duration::from_millis;
    let reads =
        InFlightLimit { burst: 100, open_max: 110, probe_gap: ms(250), counts_timeouts: false };
    let writes =
        InFlightLimit { burst: 2, open_max: 20, probe_gap: ms(300), counts_timeouts: true };
    let source = Source::new(Box::new(Alternating::default()), 0..WORKERS, Default::default());
    let source = source
        .with_effects_and_spares(Effects::default(), Some(Spares::new(reads, writes, ms(timeout))));
    let options = SchedulerOptions {
        concurrency: WORKERS,
        rate: Some(100.0),
        time_limit: ms(10_000),
        seed: 1,
    };
    let mut scheduler = Scheduler::with_sources(options, vec![source], Bursts::default(), &[]);
    (0..WORKERS).for_each(|worker| scheduler.set_node(worker, NodeId(1)));
    scheduler.set_usual_start(ms(start));
    let mut made: Vec<Made> = Vec::new();
    let mut open: Vec<(usize, usize)> = Vec::new();
    let mut opening: Vec<(usize, u64)> = Vec::new();
    for now in 0..20_000 {
        for (slot, _) in opening.extract_if(.., |(_, end)| *end <= now) {
            scheduler.record_open_result(slot, true, ms(now));
        }
        for (slot, position) in open.extract_if(.., |(_, position)| made[*position].end <= now) {
            let Made { f, process, kind, .. } = made[position];
            let completion = Event {
                index: 0,
                time: 0,
                scheduled: None,
                process: Process::Client(process),
                kind,
                f: f.into(),
                key: None,
                value: Value::Null,
                error: None,
                node: None,
            };
            scheduler.record_completion(slot, &completion, ms(now));
            if kind != EventKind::Ok {
                scheduler.record_closed(slot);
            }
        }
        while let Decision::Invoke { worker, process, invocation, .. } = scheduler.next(ms(now)) {
            let f = invocation.f;
            let (took, kind) = match is_lost(f, now) {
                true => (timeout, if f == "read" { EventKind::Fail } else { EventKind::Info }),
                false => (2, EventKind::Ok),
            };
            open.push((worker, made.len()));
            made.push(Made { f, process, sent: now, end: now + took, kind });
        }
        opening
            .extend(scheduler.take_openings(ms(now)).into_iter().map(|slot| (slot, now + start)));
    }
    (made, scheduler.load_record())
}

#[test]
fn reads_go_out_and_writes_probe_whatever_the_timeout_is() {
    for timeout in [300, 2_000, 5_000] {
        let outage = 2_000..5_000;
        let (made, load) = run(timeout, 0, |_, time| outage.contains(&time));
        let lost = |f| made.iter().filter(|it| it.f == f && outage.contains(&it.sent)).count();
        assert!(lost("read") > 130, "{timeout}: {}", lost("read"));
        assert!((30..=40).contains(&lost("write")), "{timeout}: {}", lost("write"));
        assert!(load.dropped.iter().all(|backlog| backlog.is_write == Some(true)));
        let next_write = made.iter().find(|it| it.f == "write" && it.sent >= outage.end).unwrap();
        assert!(next_write.sent <= outage.end + 100, "{timeout}: {}", next_write.sent);
    }
}

#[test]
fn a_process_has_one_open_operation_and_ends_with_an_info() {
    let (made, _) = run(2_000, 30, |f, time| f == "write" && time % 3_000 < 1_000);
    for (position, operation) in made.iter().enumerate() {
        let next = made[position + 1..].iter().find(|it| it.process == operation.process);
        assert!(
            next.is_none_or(|next| operation.kind != EventKind::Info && next.sent >= operation.end)
        );
    }
    assert!(made.iter().any(|operation| operation.kind == EventKind::Info));
}

#[test]
fn a_healthy_node_gets_every_operation() {
    let (made, load) = run(2_000, 3_000, |_, _| false);
    assert!((900..1_100).contains(&made.len()) && load.dropped.is_empty(), "{}", made.len());
}

#[test]
fn the_start_of_a_client_is_recorded() {
    let (_, load) = run(2_000, 3_000, |_, time| (1_000..2_000).contains(&time));
    assert!(!load.starts.is_empty());
    assert!(load.starts.iter().all(|(_, span)| span.end - span.start == 3_000_000_000));
}
