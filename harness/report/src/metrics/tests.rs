//! Made-up runs whose metrics can be worked out on paper. Times are milliseconds.

mod service;

use std::ops::Range;

use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};
use proptest::prelude::*;
use record::{FaultOutcome, NodeId, refusal};
use workloads::checker::Verdict::{self, Invalid, Unknown, Valid};
use workloads::history::{EventKind, Process, Value};

use super::*;
use crate::fixtures::{self, MS};
use crate::latency::LatencyHistogram;
use crate::numbers::{Recovery, RecoveryOutcome};
use crate::results::{NodeRole, RoleSample};

#[derive(Debug, Clone, Copy)]
struct Request {
    due: u64,
    node: u64,
    f: &'static str,
}

#[derive(Debug, Clone, Copy)]
struct Answer {
    after: u64,
    error: Option<&'static str>,
}

const QUICK: Answer = Answer { after: 1, error: None };
const DOWN: Answer = Answer { after: 1, error: Some("no leader") };

struct Run {
    info: RunInfo,
    facts: RunFacts,
    events: Vec<Event>,
    faults: Vec<FaultRecord>,
    load: LoadRecord,
}

fn nanoseconds(span: Range<u64>) -> Range<u64> {
    span.start * MS..span.end * MS
}

/// Ten seconds in which the clients of n1 and n2 each send `functions` in turn, one in each `gap`.
/// The harness sends every operation `late`.
fn paced(
    gap: usize,
    late: u64,
    functions: &[&'static str],
    server: impl Fn(Request) -> Answer,
) -> Run {
    let mut events = Vec::new();
    for node in 1..=2 {
        let mut free = 0;
        for (due, &f) in (0..10_000).step_by(gap).zip(functions.iter().cycle()) {
            let Answer { after, error } = server(Request { due, node, f });
            let sent = due.max(free) + late;
            free = sent + after;
            let invocation = Event {
                index: 0,
                time: sent * MS,
                scheduled: Some(due * MS),
                process: Process::Client(node - 1),
                kind: EventKind::Invoke,
                f: f.into(),
                key: None,
                value: Value::Null,
                error: None,
                node: Some(format!("n{node}").into()),
            };
            let kind = if error.is_some() { EventKind::Fail } else { EventKind::Ok };
            let error = error.map(Into::into);
            events
                .extend([invocation.clone(), Event { time: free * MS, kind, error, ..invocation }]);
        }
    }
    events.sort_by_key(|event| event.time);
    let end = 10_000 * MS;
    let recovery_limit = 2_000 * MS;
    let facts = RunFacts {
        final_heal: Some(end),
        recovery: Some(5 * MS),
        recovery_limit,
        ..fixtures::facts()
    };
    let load = LoadRecord { clients: 2, end, recovery_limit, ..LoadRecord::default() };
    Run { info: fixtures::run(&[]), facts, events, faults: Vec::new(), load }
}

fn run(server: impl Fn(Request) -> Answer) -> Run {
    paced(10, 0, &["write", "read"], server)
}

fn down_if(is_down: impl Fn(Request) -> bool) -> Run {
    run(|request| if is_down(request) { DOWN } else { QUICK })
}

impl Run {
    /// Adds a kill of n1.
    fn kill(mut self, span: Range<u64>) -> Run {
        self.faults.push(FaultRecord {
            index: self.faults.len() as u64,
            planned_time: span.start * MS,
            installed_time: Some(span.start * MS),
            healed_time: Some(span.end * MS),
            ..fixtures::fault("kill", FaultOutcome::Installed)
        });
        self
    }

    /// Adds samples of three nodes. `role` gets the time and the node.
    fn roles(mut self, role: impl Fn(u64, u16) -> Option<NodeRole>) -> Run {
        for time in (0..10_000).step_by(250) {
            let nodes = (1..=3).filter_map(|node| Some((NodeId(node), role(time, node)?)));
            self.facts.roles.push(RoleSample { time: time * MS, nodes: nodes.collect() });
        }
        self
    }

    fn measure(&self) -> Measurement<'_> {
        let recording = Recording::new(&self.info, &self.facts, &self.events, &self.faults);
        Measurement::new(recording, Some(self.load.clone()))
    }

    fn row(&self, phase: Phase, operations: Operations) -> Row {
        self.measure().metrics.row(&Scope::new(phase, operations)).unwrap().clone()
    }

    fn whole(&self) -> Row {
        self.row(Phase::All, Operations::All)
    }

    fn recoveries(&self) -> Vec<String> {
        let text = |fault: &FaultMetrics| fault.recovery.map_or("none".into(), |it| it.to_string());
        self.measure().metrics.faults.iter().map(text).collect()
    }

    fn recovery(&self) -> Recovery {
        crate::recovery_check::judge(&self.facts, &self.measure(), &[])
    }

    fn limit(&self, limit: &str) -> Verdict {
        self.limit_check(limit).verdict
    }

    fn limit_check(&self, limit: &str) -> workloads::checker::Check {
        limit.parse::<Limit>().unwrap();
        let info = RunInfo {
            options: serde_json::json!({ "limit": [limit] }).into(),
            ..self.info.clone()
        };
        self.measure().limit_checks(&info).remove(0)
    }
}

fn served(time: u64) -> Option<Latency> {
    Some(Latency::Served(time * MS))
}

fn role(leads: bool, committed: u64) -> Option<NodeRole> {
    let role = if leads { "leader" } else { "follower" }.to_owned();
    Some(NodeRole { role, term: 1, committed: Some(committed) })
}

#[test]
fn operations_that_were_not_served_rank_last() {
    let run = down_if(|request| request.due < 300);
    let row = run.whole();
    assert_eq!(row.availability(), 0.97);
    assert_eq!(row.latency.get(Percentile::P90), served(1));
    assert_eq!(row.latency.get(Percentile::P99), Some(Latency::NotServed));
    assert_eq!(row.served_latency.get(Percentile::P99), served(1));
    assert_eq!(run.limit("p99 under 1h"), Invalid);
    assert_eq!(run.limit("served p99 under 2 ms"), Valid);
    assert_eq!(run.limit("availability over 97%"), Invalid);
    assert_eq!(run.limit("availability at least 97 %"), Valid);
}

#[test]
fn dropped_operations_count_as_reads_and_writes() {
    for count in [2_000, 1_998_000] {
        let mut run = run(|_| QUICK);
        run.load.dropped.push(Backlog::new(0, nanoseconds(2_000..7_000), count));
        let writes = run.row(Phase::All, Operations::Writes);
        assert_eq!([writes.served, writes.due], [1_000, 1_000 + count / 2]);
    }
}

#[test]
fn a_limit_without_enough_samples_is_unknown() {
    let run = paced(500, 0, &["read"], |_| QUICK);
    assert_eq!(run.whole().latency.get(Percentile::P99), None);
    assert_eq!(run.limit("p90 under 1s"), Valid);
    for metric in ["p99", "p50 of cas", "p50 during kill", "failover", "recovery", "write outage"] {
        assert_eq!(run.limit(&format!("{metric} under 1s")), Unknown, "{metric}");
    }
    assert_eq!(run.limit("write availability over 1%"), Unknown);
}

#[test]
fn a_correct_no_is_served_and_a_presumed_no_meets_no_limit() {
    let with = |error, fails: fn(Request) -> bool| {
        paced(10, 0, &["write", "cas"], |it| Answer { after: 1, error: fails(it).then_some(error) })
    };
    let known = with(refusal::OTHER_VALUE, |it| it.f == "cas");
    assert_eq!(known.limit("availability at least 100%"), Valid);
    let presumed = with("mismatch", |it| it.f == "cas");
    assert_eq!(presumed.whole().availability(), 1.0);
    assert_eq!(presumed.limit("availability over 90%"), Unknown);
    let shared = with("busy", |it| it.f == "cas" || it.due == 0);
    assert_eq!(shared.limit("availability over 50%"), Invalid);
}

#[test]
fn reads_do_not_hide_an_outage_of_writes() {
    let run = down_if(|it| it.f == "write" && (2_000..8_000).contains(&it.due));
    assert_eq!(run.row(Phase::All, Operations::Reads).availability(), 1.0);
    assert_eq!(run.row(Phase::All, Operations::Writes).availability(), 0.4);
    assert_eq!(run.measure().metrics.write_outage.unwrap().time, 6_020 * MS);
    assert_eq!(run.limit("write outage under 5s"), Invalid);
}

#[test]
fn failover_is_the_longest_gap_and_names_the_new_leader() {
    // The old leader acknowledges writes for another 100 ms.
    let run = down_if(|it| (2_101..3_600).contains(&it.due))
        .kill(2_000..6_000)
        .roles(|time, node| role(node == if time < 3_500 { 1 } else { 3 }, time));
    let fault = run.measure().metrics.faults.remove(0);
    assert_eq!(fault.failover.unwrap().time, 1_500 * MS);
    let change = LeaderChange { from: NodeId(1), to: NodeId(3), after: 1_500 * MS };
    assert_eq!(fault.leader_change, Some(change));
    assert_eq!(run.limit("failover under 1.6s"), Valid);
    assert_eq!(run.limit("failover after kill under 1.4s"), Invalid);
    assert_eq!(run.limit("failover after pause under 1.4s"), Unknown);
}

#[test]
fn a_met_failover_limit_says_if_no_other_node_took_over() {
    let summary = |successor: u16| {
        let run = down_if(|it| (2_000..3_000).contains(&it.due))
            .kill(2_000..4_000)
            .roles(|time, node| role(node == if time < 2_500 { 1 } else { successor }, time));
        run.limit_check("failover under 2s").summary
    };
    assert!(summary(1).contains("no other node took over"), "{}", summary(1));
    assert!(!summary(2).contains("no other node took over"), "{}", summary(2));
}

#[test]
fn a_failover_that_is_cut_short_meets_no_limit() {
    let never = down_if(|it| it.due >= 9_000).kill(9_000..9_500);
    assert_eq!(never.measure().metrics.longest_failover().unwrap().to_string(), "at least 1 s");
    assert_eq!(never.limit("failover under 5s"), Unknown);
    assert_eq!(never.limit("failover under 500ms"), Invalid);
}

#[test]
fn a_sparse_load_proves_no_outage() {
    let run = paced(3_000, 0, &["write"], |_| QUICK).kill(100..200);
    assert_eq!(run.limit("failover under 1s"), Unknown);
    assert_eq!(run.limit("recovery under 1s"), Unknown);
    assert_eq!(run.recovery().outcome, RecoveryOutcome::Recovered);
}

#[test]
fn time_in_which_no_write_was_scheduled_is_no_outage() {
    let longest = |run: &Run| run.measure().metrics.write_outage.unwrap();
    let sparse = paced(3_000, 0, &["write"], |_| QUICK).kill(100..200);
    assert_eq!(sparse.measure().metrics.longest_failover().unwrap().time, 51 * MS);
    assert_eq!((longest(&sparse).time, longest(&sparse).at_most), (51 * MS, Some(3_000 * MS)));
    // The writes at 2 s and 3 s fail, and nothing tells when the outage began or ended.
    let down =
        paced(
            1_000,
            0,
            &["write"],
            |it| if (2_000..=3_000).contains(&it.due) { DOWN } else { QUICK },
        );
    assert_eq!((longest(&down).start, longest(&down).time), (1_950 * MS, 1_102 * MS));
}

#[test]
fn recovery_starts_at_the_heal_and_is_no_quiet_time() {
    let run = down_if(|it| it.node == 1 && (1_000..8_000).contains(&it.due)).kill(1_000..2_000);
    assert_eq!(run.recovery().outcome, RecoveryOutcome::NotRecovered);
    assert_eq!(run.recovery().summary, "recovered only 6.01 s after the last heal (limit 2 s)");
    assert_eq!(run.limit("quiet availability at least 100%"), Valid);
    let metrics = run.measure().metrics;
    let of = |clients| {
        let scope = Scope { phase: Phase::Fault("kill".into()), clients, ..Scope::default() };
        metrics.row(&scope).unwrap().availability()
    };
    assert_eq!([ClientGroup::Hit, ClientGroup::Others].map(of), [0.0, 1.0]);
}

#[test]
fn a_recovery_that_is_cut_short_is_a_lower_bound() {
    let run = down_if(|it| it.node == 1 && (1_000..7_500).contains(&it.due));
    let run = run.kill(1_000..1_800).kill(1_500..2_000).kill(6_000..7_000);
    assert_eq!(run.recoveries(), ["none", "at least 3.99 s", "511 ms"]);
    assert_eq!(run.recovery().outcome, RecoveryOutcome::NotRecovered);
    assert_eq!(run.limit("recovery under 5s"), Unknown);
}

#[test]
fn the_probes_complete_a_recovery_that_outlasts_the_load() {
    let mut run = down_if(|it| it.due >= 8_000).kill(8_000..8_500);
    run.facts.recovery = Some(1_500 * MS);
    assert_eq!(run.recoveries(), ["3 s"]);
    assert_eq!(run.recovery().outcome, RecoveryOutcome::NotRecovered);
    // The system has waited for its operator until the end of the load.
    run.load.interventions.push(10_000 * MS);
    assert_eq!(run.recoveries(), ["1.5 s"]);
    assert_eq!(run.recovery().outcome, RecoveryOutcome::Recovered);
}

#[test]
fn a_former_leader_need_not_serve_where_only_the_leader_does() {
    let run = down_if(|it| it.node == if it.due < 1_000 { 2 } else { 1 }).kill(1_000..2_000);
    assert_eq!(run.limit("recovery under 20ms"), Valid);
}

#[test]
fn a_node_without_clients_must_answer_and_catch_up() {
    for lagging in [None, role(false, 1_000)] {
        let run = run(|_| QUICK).kill(1_000..2_000).roles(|time, node| match time {
            1_001..5_000 if node == 3 => lagging.clone(),
            _ => role(node == 2, time),
        });
        assert_eq!(run.recoveries(), ["3 s"]);
    }
}

#[test]
fn late_starts_are_the_harness_s_and_a_backlog_is_the_system_s() {
    let late = paced(10, 3, &["read"], |_| QUICK);
    assert_eq!(late.whole().latency.get(Percentile::MAX), served(1));
    // Each client has 1,000 operations; those after the slow answer wait 9 ms less each.
    let slow = run(|it| Answer { after: if it.due == 1_000 { 900 } else { 1 }, error: None });
    assert_eq!(slow.whole().latency.get(Percentile::P99), served(810));
}

#[test]
fn a_stalled_harness_does_not_blame_the_system() {
    let slow = |it: Request| Answer { after: if it.due == 3_000 { 900 } else { 1 }, error: None };
    let mut run = run(slow).kill(2_000..5_000);
    let limits = ["max under 100ms", "failover under 500ms"];
    assert_eq!(limits.map(|limit| run.limit(limit)), [Invalid, Invalid]);
    run.load.stalls.push(nanoseconds(3_010..3_900));
    assert_eq!(limits.map(|limit| run.limit(limit)), [Valid, Unknown]);
    assert!(run.measure().metrics.notes[0].starts_with("the harness itself was stalled"));
    run.load.stalls = vec![nanoseconds(6_000..6_029)];
    assert_eq!(run.measure().metrics.notes, [""; 0]);
}

#[test]
fn too_few_clients_do_not_blame_the_system() {
    let mut run = paced(20, 0, &["read"], |_| Answer { after: 20, error: None });
    run.load.dropped.push(Backlog::new(0, nanoseconds(0..10_000), 3_000));
    assert!(run.measure().metrics.notes[0].contains("raise --concurrency"));
    assert_eq!(run.limit("p50 under 30ms"), Unknown);
    assert_eq!(run.limit("p50 under 10ms"), Invalid);
}

#[test]
fn a_queue_that_usual_answers_cause_misses_no_limit() {
    let run = paced(1_000, 0, &["read"], |_| Answer { after: 1_100, error: None });
    assert_eq!(run.whole().latency.get(Percentile::MAX), served(2_000));
    assert_eq!(run.limit("max under 1.2s"), Unknown);
    assert_eq!(run.limit("max under 1s"), Invalid);
}

#[test]
fn writes_are_due_while_reads_replace_them() {
    let outage = 2_000..8_000;
    let mut run = down_if(|it| outage.contains(&it.due)).kill(outage.clone());
    for event in run.events.iter_mut().filter(|it| outage.contains(&(it.time / MS))) {
        event.f = "read".into();
    }
    run.load.first_reads.extend(outage.step_by(10).map(|due| due * MS));
    assert_eq!(run.row(Phase::All, Operations::Writes).availability(), 0.4);
    assert_eq!(run.limit("failover under 5s"), Invalid);
}

#[test]
fn a_slow_read_that_replaced_a_write_counts_in_the_latency_of_writes() {
    let outage = 2_000..2_200;
    let after = |it: Request| if outage.contains(&it.due) { 500 } else { 1 };
    let mut run = run(|it| Answer { after: after(it), error: None }).kill(outage.clone());
    for event in run.events.iter_mut().filter(|it| (2_000..3_000).contains(&(it.time / MS))) {
        event.f = "read".into();
    }
    run.load.first_reads.extend((2_000..3_000).step_by(10).map(|due| due * MS));
    assert_eq!(run.limit("write max under 200ms"), Invalid);
}

#[test]
fn the_operations_of_a_recovery_do_not_raise_the_availability() {
    let outage = 2_000..6_000;
    let mut run = down_if(|it| outage.contains(&it.due)).kill(outage.clone());
    run.load.added.extend((6_000..8_000).map(|due| due * MS));
    assert_eq!(run.whole().availability(), 0.5);
}

#[test]
fn a_paused_client_does_not_blame_the_system() {
    let after = |it: Request| if it.node == 1 && it.due == 3_000 { 900 } else { 1 };
    let mut run = run(|it| Answer { after: after(it), error: None }).kill(3_000..3_900);
    assert_eq!(run.limit("max under 10ms"), Invalid);
    run.faults[0].kind = "client-pause".to_owned();
    run.faults[0].parameters = serde_json::json!({ "clients": [0] });
    assert_eq!(run.limit("max under 10ms"), Valid);
}

#[test]
fn a_broken_connection_proves_no_late_recovery() {
    let run = paced(3_000, 0, &["read"], |it| if it.due == 3_000 { DOWN } else { QUICK });
    assert_eq!(run.kill(100..200).recovery().outcome, RecoveryOutcome::Recovered);
}

#[test]
fn a_closed_loop_meets_no_limit_on_latency() {
    let mut run = run(|_| QUICK);
    run.load.pacing = Pacing::ClosedLoop;
    assert_eq!(run.limit("p99 under 1s"), Unknown);
}

#[test]
fn a_run_without_a_load_record_says_what_it_lacks() {
    let mut run = run(|_| QUICK);
    run.facts.shed_starts = 2_000;
    let recording = Recording::new(&run.info, &run.facts, &run.events, &[]);
    let metrics = Measurement::new(recording, None).metrics;
    assert_eq!(metrics.row(&Scope::default()).unwrap().availability(), 0.5);
    assert!(metrics.notes[0].contains("2,000 dropped operations"), "{:?}", metrics.notes);
}

#[test]
fn metrics_and_the_interval_log_can_be_read_again() {
    let run = down_if(|it| (1_000..3_000).contains(&it.due)).kill(1_000..2_000);
    let measurement = run.measure();
    let text = serde_json::to_string(&measurement.metrics).unwrap();
    assert!(text.contains(r#""p50":1000000,"p90":"not-served""#), "{text}");
    assert_eq!(serde_json::from_str::<Metrics>(&text).unwrap(), measurement.metrics);

    let mut all = LatencyHistogram::new();
    for entry in IntervalLogIterator::new(interval_log::render(&measurement, 0).as_bytes()) {
        if let LogEntry::Interval(interval) = entry.unwrap() {
            assert!(interval.encoded_histogram().starts_with("HISTF"));
            all.merge(&LatencyHistogram::decode(interval.encoded_histogram()).unwrap());
        }
    }
    assert_eq!(all.count(), 2_000);
    assert_eq!([0.8, 0.81].map(|share| all.quantile(share) < Some(2 * MS)), [true, false]);
}

#[test]
fn a_limit_that_cannot_be_understood_is_refused() {
    for text in [
        "",
        "failover < 2s",
        "failover under 2",
        "failover over 2s",
        "failover under 2s, p99 under 1s",
        "p999 under 1s",
        "p0 under 1s",
        "memory under 5",
        "threads under -1",
        "throughput under 5/s",
        "quite p99 under 1s",
        "quiet p99 during kill under 1s",
        "availability under 90%",
        "availability over 0.9",
        "availability over NaN%",
        "availability over 100%",
    ] {
        assert!(text.parse::<Limit>().unwrap_err().contains("such as"), "{text}");
    }
}

fn answers() -> impl Strategy<Value = Answer> {
    let error =
        prop_oneof![20 => Just(None), 2 => Just(Some(refusal::OTHER_VALUE)), 1 => Just(DOWN.error)];
    (0..250_u64, error).prop_map(|(after, error)| Answer { after, error })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..Default::default() })]

    #[test]
    fn delaying_or_failing_operations_improves_nothing(
        answers in prop::collection::vec(answers(), 100),
        victims in prop::collection::btree_set(0..100_usize, 1..20),
        delay in 0..3_000_u64,
        fails: bool,
    ) {
        let metrics = |answers: &[Answer]| {
            let server = |it: Request| answers[(it.due / 100 + it.node - 1) as usize];
            paced(200, 1, &["write", "read"], server).kill(4_000..6_000).measure().metrics
        };
        let mut worse = answers.clone();
        for victim in victims {
            let Answer { after, error } = worse[victim];
            worse[victim] = Answer { after: after + delay, error: if fails { DOWN.error } else { error } };
        }
        let worse = metrics(&worse);
        let is_total = |row: &&Row| (&row.scope.phase, row.scope.clients) == (&Phase::All, ClientGroup::All);
        for before in metrics(&answers).rows.iter().filter(is_total) {
            let after = worse.row(&before.scope).unwrap();
            prop_assert!(after.availability() <= before.availability());
            for percentile in Percentile::ALL {
                prop_assert!(after.latency.get(percentile) >= before.latency.get(percentile));
            }
        }
    }
}
