use workloads::history::{Process, Value};

use super::*;

struct Reads;

impl Generator for Reads {
    fn next(&mut self, _worker: usize) -> Invocation {
        Invocation { f: "read", key: None, value: Value::Null }
    }
    fn observe(&mut self, _worker: usize, _completion: &Event) {}
    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        match worker {
            0 => vec![self.next(0)],
            _ => Vec::new(),
        }
    }
}

fn completion(process: u64, kind: EventKind) -> Event {
    Event {
        index: 0,
        time: 0,
        scheduled: None,
        process: Process::Client(process),
        kind,
        f: "read".into(),
        key: None,
        value: Value::Null,
        error: None,
        node: None,
    }
}

fn scheduler(concurrency: usize, rate: Option<f64>) -> Scheduler {
    let time_limit = Duration::from_secs(10);
    let options = SchedulerOptions { concurrency, rate, time_limit, seed: 1 };
    Scheduler::new(options, Box::new(Reads), &[])
}

#[test]
fn a_recovery_raises_the_rate_only_for_a_system_that_keeps_up() {
    // The workers of all operations in the first two seconds of a recovery.
    let workers = |latency: u64| {
        let ms = Duration::from_millis;
        let mut scheduler = scheduler(15, Some(5.0));
        scheduler.resume(Duration::ZERO, ms(30_000));
        let (mut sent, mut open) = (Vec::new(), Vec::new());
        for now in 1..2_000 {
            for (worker, process, _) in open.extract_if(.., |(_, _, end)| *end == now) {
                scheduler.record_completion(worker, &completion(process, EventKind::Ok), ms(now));
            }
            while let Decision::Invoke { worker, process, .. } = scheduler.next(ms(now)) {
                open.push((worker, process, now + latency));
                sent.push(worker);
            }
        }
        sent
    };
    assert!(workers(1).len() > 200);
    assert_eq!(workers(500), Vec::from_iter(0..10), "five a second, in turns");
}

#[test]
fn a_late_final_phase_drops_nothing() {
    let mut scheduler = scheduler(1, Some(100.0));
    scheduler.begin_final();
    scheduler.record_completion(0, &completion(0, EventKind::Ok), Duration::from_secs(60));
    assert_eq!(scheduler.dropped_count(), 0);
}

#[test]
fn only_operations_that_were_due_before_the_end_are_dropped() {
    let mut scheduler = scheduler(1, Some(100.0));
    std::assert_matches!(scheduler.next(Duration::from_millis(10)), Decision::Invoke { .. });
    scheduler.record_completion(0, &completion(0, EventKind::Info), Duration::from_secs(60));
    assert!((997..=1000).contains(&scheduler.dropped_count()), "{}", scheduler.dropped_count());
    assert_eq!(scheduler.load_record().dropped[0].due.end, 10_000_000_000);
}

#[test]
fn a_process_that_ended_in_info_never_invokes_again() {
    let mut scheduler = scheduler(2, None);
    let Decision::Invoke { worker: 0, process: 0, .. } = scheduler.next(Duration::ZERO) else {
        panic!("worker 0 is free")
    };
    scheduler.record_completion(0, &completion(0, EventKind::Info), Duration::from_millis(1));
    // Worker 1 was due earlier.
    assert!(matches!(
        scheduler.next(Duration::from_millis(1)),
        Decision::Invoke { worker: 1, process: 1, .. }
    ));
    assert!(matches!(
        scheduler.next(Duration::from_millis(1)),
        Decision::Invoke { worker: 0, process: 2, .. }
    ));
}

#[test]
fn an_open_loop_keeps_its_rate_whatever_the_answers_take() {
    let mut scheduler = scheduler(10, Some(100.0));
    let mut now = Duration::ZERO;
    let mut invoked = 0;
    let mut open: VecDeque<(Duration, usize, u64)> = VecDeque::new();
    loop {
        while open.front().is_some_and(|(done, ..)| *done <= now) {
            let (_, worker, process) = open.pop_front().expect("there is a front");
            scheduler.record_completion(worker, &completion(process, EventKind::Ok), now);
        }
        match scheduler.next(now) {
            Decision::Invoke { worker, process, scheduled, .. } => {
                assert!(scheduled <= now);
                invoked += 1;
                open.push_back((now + Duration::from_millis(50), worker, process));
            }
            Decision::WaitUntil(time) => {
                now = open.front().map_or(time, |&(done, ..)| done.min(time));
            }
            Decision::Pending => {
                now = open.front().map(|&(done, ..)| done).expect("an operation is open");
            }
            Decision::Done => break,
            Decision::Fault(_) => unreachable!("there is no plan"),
        }
    }
    assert!((850..1150).contains(&invoked), "{invoked} operations in 10 s at 100/s");
}

#[test]
fn the_final_phase_runs_each_workers_last_operations_once() {
    let mut scheduler = scheduler(3, Some(10.0));
    scheduler.stop();
    assert_eq!(scheduler.next(Duration::from_secs(1)), Decision::Done);
    scheduler.begin_final();
    let now = Duration::from_secs(2);
    std::assert_matches!(scheduler.next(now), Decision::Invoke { worker: 0, .. });
    assert_eq!(scheduler.next(now), Decision::Pending);
    scheduler.record_completion(0, &completion(0, EventKind::Ok), now);
    assert_eq!(scheduler.next(now), Decision::Done);
}
