use workloads::history::{EventKind, Process, Value};

use super::*;
use crate::invariants::InvariantViolation;
use crate::judge::{Judgement, judge};

fn note(time: u64, topic: Topic, node: usize, event: &str) -> Note {
    Note { time, topic, nodes: [node].into(), group: GroupId(0), event: event.to_owned() }
}

/// The story of a history on one key. Each operation is its function, value, outcome, start and end.
fn story_of(operations: &[(&str, u64, EventKind, u64, u64)], notes: &[Note]) -> Story {
    let mut history = Vec::new();
    for (process, &(f, value, outcome, start, end)) in (0..).zip(operations) {
        let event = |kind, time: u64| Event {
            index: 0,
            time: time * 1_000,
            scheduled: None,
            process: Process::Client(process),
            kind,
            f: f.into(),
            key: Some(Value::from(0_u64)),
            value: if f == "read" && kind == EventKind::Invoke {
                Value::Null
            } else {
                value.into()
            },
            error: None,
            node: Some("n2".into()),
        };
        history.extend([event(EventKind::Invoke, start), event(outcome, end)]);
    }
    history.sort_by_key(|event| event.time);
    (0..).zip(&mut history).for_each(|(index, event)| event.index = index);
    let Judgement::Invalid(summary, example) = judge(&history) else { panic!("it is valid") };
    tell(&Violation::NotLinearizable { summary }, u64::MAX, example.as_ref(), notes, &history)
}

#[test]
fn a_wrong_answer_in_the_middle_of_a_long_story_is_shown_with_its_neighbours() {
    let mut notes = Vec::from_iter((1..200).map(|it| note(it * 100, Topic::Cluster, 0, "starts")));
    notes.insert(100, note(10_010, Topic::Answer(0), 1, "fails p0: NotLeader"));
    notes.push(note(20_000, Topic::Damage("kill"), 0, "is killed"));
    let operations =
        [("write", 7, EventKind::Fail, 50, 10_050), ("read", 7, EventKind::Ok, 19_000, 19_950)];
    let story = story_of(&operations, &notes);
    assert_eq!((story.title.as_str(), story.moment), ("Refused write that took effect", 19_950));
    assert!(story.faults.is_empty(), "the kill came later");
    let wrong = story.lines.iter().position(|line| line.ends_with("<- wrong answer")).unwrap();
    assert!(story.lines[wrong].contains("p0 Fail write 7"), "{story:#?}");
    assert!(story.lines[wrong - 1].ends_with("n2 fails p0: NotLeader"), "{story:#?}");
    assert!(story.lines[wrong + NEIGHBOURS].ends_with("n1 starts"), "{story:#?}");
    assert!(story.lines.len() < 60, "{story:#?}");
}

#[test]
fn a_stale_read_is_told_with_the_entry_that_it_missed() {
    let notes = [
        note(310, Topic::Entries(8..=8), 0, "appends entry 8"),
        note(320, Topic::Entries(9..=9), 0, "appends entry 9"),
        note(390, Topic::Acknowledged { index: 9, process: Some(1) }, 0, "acknowledges entry 9"),
        note(450, Topic::Fault { kind: Some("pause"), duration: 500 }, 1, "is paused"),
    ];
    let ok = EventKind::Ok;
    let operations =
        [("write", 1, ok, 100, 200), ("write", 2, ok, 300, 400), ("read", 1, ok, 500, 600)];
    let story = story_of(&operations, &notes);
    assert_eq!(story.title, "Impossible result of a read on n2");
    assert_eq!(story.faults, ["pause"].into());
    let count = |text: &str| story.lines.iter().filter(|line| line.contains(text)).count();
    assert_eq!(["entry 8", "appends entry 9", "acknowledges entry 9"].map(count), [0, 1, 1]);
    assert!(story.lines.last().unwrap().ends_with("<- wrong answer"), "{story:#?}");
}

#[test]
fn the_subject_of_an_invariant_chooses_the_events_whatever_its_text_says() {
    let subject = Subject::default().on(1).in_term(2);
    let detail = "node 3 in term 1".to_owned();
    let violation = InvariantViolation { invariant: "one-vote-a-term", subject, detail };
    let notes = [
        note(100, Topic::Vote(1), 2, "votes in term 1"),
        note(200, Topic::Vote(2), 0, "votes in term 2"),
        note(200, Topic::Vote(2), 1, "votes in term 2"),
    ];
    let story = tell(&Violation::Invariant(violation), 200, None, &notes, &[]);
    assert_eq!(story.title, "Violation of one-vote-a-term on n1");
    assert_eq!(story.lines, ["  0.0002 s  n1+n2 votes in term 2"]);
    assert_eq!(story.circumstances(), "The failure showed at 0.0002 s.");
}
