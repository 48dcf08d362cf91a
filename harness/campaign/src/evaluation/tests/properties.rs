//! Properties of the evaluation that must hold for random campaigns.

use std::collections::BTreeSet;

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use runner::failure::{FaultsAndSettings, Signature, Trigger};

use super::*;
use crate::acceptance::EntrySignatures;
use crate::outcome::{Explanation, FailureId};

const SEEDS: u64 = 300;
const FAULTS: [&str; 4] = ["pause", "kill", "power-loss", "sync=off"];
const FAILURES: [&str; 8] =
    [PANIC, LOST, LOW, DOWN, STALE, READ_ONLY, "check = 'start'", "check = 'progress'"];

fn some_of<'a>(rng: &mut ChaCha8Rng, all: &[&'a str], chance: f64) -> Vec<&'a str> {
    all.iter().copied().filter(|_| rng.random_bool(chance)).collect()
}

/// A run with any purpose. A follow-up run is about one of the `earlier` runs.
fn random_run(rng: &mut ChaCha8Rng, earlier: &[RunOutcome], failures: &[&str]) -> RunOutcome {
    let case = *["a", "b", "c"].choose(rng).unwrap();
    let mut run = outcome(case, &some_of(rng, &FAULTS, 0.6), failures);
    let about =
        FailureId { run: earlier.choose(rng).map(|it| it.id).unwrap_or_default(), index: 0 };
    run.purpose = match rng.random_range(0..12) {
        0 => RunPurpose::Experiment(about),
        1 => RunPurpose::RealWorldCheck(about),
        2 => RunPurpose::Repetition { of: about.run, stops_early: rng.random() },
        3 => RunPurpose::Preflight,
        4..7 => RunPurpose::Generated,
        _ => run.purpose,
    };
    if rng.random_bool(0.1) {
        let kind =
            *[InconclusiveKind::NothingTested, InconclusiveKind::Undecided].choose(rng).unwrap();
        let check = ["faults", "harness", "usage"].choose(rng).unwrap();
        run.evidence.inconclusive.push(InconclusiveCheck::new(
            kind,
            check,
            format!("reason {}", run.id.0),
        ));
    }
    // Shards run at the same time, so times can be equal.
    (run.ended_after, run.is_simulated, run.was_cut_short) =
        (rng.random_range(0..9).into(), rng.random(), rng.random());
    run
}

fn random_campaign(rng: &mut ChaCha8Rng) -> Campaign {
    let chance = *[0.0, 0.02, 0.2].choose(rng).unwrap();
    let mut runs = Vec::new();
    for _ in 0..rng.random_range(1..14) {
        let failures = some_of(rng, &FAILURES, chance);
        runs.push(random_run(rng, &runs, &failures));
    }
    let mut campaign = campaign(runs);
    for run in campaign.journal.runs.iter().filter(|run| !run.failures.is_empty()) {
        for revision in 0..rng.random_range(0..3) {
            let needs = FaultsAndSettings::example(&some_of(rng, &FAULTS, 0.3));
            let trigger = rng.random_bool(0.7).then(|| Trigger { needs, ..Trigger::default() });
            let about = FailureId { run: run.id, index: 0 };
            campaign.journal.explanations.push(Explanation {
                about,
                revision,
                trigger,
                ..Explanation::default()
            });
        }
    }
    campaign
}

#[test]
fn the_result_does_not_depend_on_the_order_of_the_runs_or_on_their_shards() {
    let mut codes = BTreeSet::new();
    for seed in 0..SEEDS {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let whole = random_campaign(rng);
        let mut shards = vec![campaign([]); rng.random_range(1..4)];
        let (mut journal, count) = (whole.journal.clone(), shards.len());
        journal.runs.shuffle(rng);
        journal.explanations.shuffle(rng);
        journal
            .runs
            .into_iter()
            .for_each(|it| shards[rng.random_range(0..count)].journal.runs.push(it));
        journal
            .explanations
            .into_iter()
            .for_each(|it| shards[rng.random_range(0..count)].journal.explanations.push(it));
        let mut stored = shards.iter().map(|shard| -> Campaign {
            serde_json::from_str(&serde_json::to_string(shard).unwrap()).unwrap()
        });
        let mut merged = stored.next().unwrap();
        stored.for_each(|shard| merged.append(shard));
        let [whole, merged] = [whole, merged].map(|it| finished(&it));
        assert_eq!(
            format!("{:?} {:?}", whole.items, whole.notes),
            format!("{:?} {:?}", merged.items, merged.notes),
            "seed {seed}"
        );
        codes.insert(whole.tally().exit_code());
    }
    assert!(codes.is_superset(&[0, 1, 2, 3].into()), "the campaigns must be varied: {codes:?}");
}

#[test]
fn an_entry_of_one_shard_does_not_accept_the_failure_of_another_shard() {
    let shard = || campaign([run(&[]), outcome("a", &["kill"], &[PANIC])]);
    let mut knowing = shard();
    knowing.accepted.entries.push(Entry::example(&[], &[PANIC]));
    let merged = |mut one: Campaign, other: Campaign| {
        one.append(other);
        code(&one)
    };
    assert_eq!(merged(knowing.clone(), knowing.clone()), 0);
    assert_eq!([merged(knowing.clone(), shard()), merged(shard(), knowing)], [1, 1]);
}

#[test]
fn a_run_with_an_unaccepted_failure_never_leaves_exit_code_0() {
    let mut spoiled_passes = 0;
    for seed in 0..SEEDS {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut campaign = random_campaign(rng);
        let earlier =
            Vec::from_iter(campaign.journal.runs.iter().map(|run| RunOutcome::clone(run)));
        let mut failures = some_of(rng, &[STALE, READ_ONLY], 0.3);
        failures.push(
            [PANIC, LOST, DOWN, "check = 'start'", "check = 'progress'"].choose(rng).unwrap(),
        );
        spoiled_passes += u32::from(code(&campaign) == 0);
        campaign.journal.runs.push(random_run(rng, &earlier, &failures).into());
        assert_ne!(code(&campaign), 0, "seed {seed}");
    }
    assert!(
        spoiled_passes > 50,
        "only {spoiled_passes} campaigns passed before the failure was added"
    );
}

/// Failures that look alike, or that may follow from each other.
const RELATED: [&str; 16] = [
    "check = 'crash', message = 'KeyError: gauge', location = 'report in metrics.py'",
    "check = 'crash', message = 'AssertionError', location = 'apply in log.py:7'",
    "check = 'crash', message = 'Error: no entry', location = 'replay in wal/index.js'",
    "check = 'crash', message = 'Error: no entry', location = 'replay in raft/index.js'",
    "check = 'crash', message = 'Error: no entry', ended = 'status 1'",
    "check = 'crash', ended = 'SIGSEGV'",
    "check = 'recovery', asked = 'status', ended = 'status 1'",
    "check = 'recovery', asked = 'status', message = 'timeout'",
    "check = 'progress'",
    "check = 'replicas'",
    "check = 'linearizable', workload = 'register', anomaly = 'lost-write'",
    "check = 'linearizable', workload = 'register', anomaly = 'vanished-write'",
    "check = 'linearizable', workload = 'register', anomaly = 'replica-behind'",
    "check = 'linearizable', workload = 'register', anomaly = 'went-back'",
    "check = 'linearizable', workload = 'register', anomaly = 'stale-read'",
    "check = 'linearizable', workload = 'register', anomaly = 'impossible-result'",
];

#[test]
fn an_unlisted_failure_in_a_run_of_an_accepted_bug_never_gives_exit_code_0() {
    let mut spoiled_passes = 0;
    for seed in 0..SEEDS {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut all = RELATED;
        all.shuffle(rng);
        let (shown, unlisted) = all.split_at(rng.random_range(1..4));
        // The entry that `accept` writes for a finding with these failures.
        let mut listed = EntrySignatures::default();
        listed.add(&Vec::from_iter(shown.iter().copied().map(Signature::example)));
        let entry = Entry {
            failures: listed.failures,
            consequences: listed.consequences,
            is_documented: rng.random(),
            ..Entry::example(&["kill"], &[])
        };
        if entry.check_silent_crash().is_err() {
            continue;
        }
        let code_with = |failed: RunOutcome| {
            let mut campaign = campaign([run(&[]), run(shown), failed]);
            campaign.accepted.entries = vec![entry.clone()];
            code(&campaign)
        };
        assert_eq!(code_with(run(shown)), 0, "seed {seed}: one entry must be enough");
        for added in unlisted {
            let mut failed = run(&[shown, &[*added]].concat());
            // Grouping may take the failure for a consequence of the accepted bug.
            if rng.random() {
                failed.failures.iter_mut().for_each(|it| it.group = 0);
                failed.evidence.consequences =
                    vec![(Signature::example(added), vec![Signature::example(shown[0])])];
            }
            assert_ne!(code_with(failed), 0, "seed {seed}: {shown:?} hides {added}");
            spoiled_passes += 1;
        }
    }
    assert!(spoiled_passes > 3_000, "only {spoiled_passes} failures were added");
}

#[test]
fn an_entry_changes_only_the_failures_that_it_matches() {
    let suppressed = |campaign: &Campaign| -> BTreeSet<(RunId, Signature)> {
        let all = finished(campaign).suppressed;
        all.iter()
            .flat_map(|it| it.signatures().map(|failure| (it.run.id, failure.clone())))
            .collect()
    };
    let mut matched = 0;
    for seed in 0..SEEDS {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let before = random_campaign(rng);
        let failure = *[PANIC, DOWN].choose(rng).unwrap();
        let entry = Entry { title: "new".to_owned(), ..Entry::example(&["kill"], &[failure]) };
        let mut after = before.clone();
        after.accepted.entries.push(entry.clone());

        let mut expected = suppressed(&before);
        let with_fault = before.journal.runs.iter().filter(|run| {
            run.evidence.conditions.had.satisfies(&entry.required_faults_and_settings())
        });
        let new = with_fault.filter(|run| run.evidence.failures.contains(&entry.failures[0]));
        let new = Vec::from_iter(new.map(|run| (run.id, entry.failures[0].clone())));
        matched += new.len();
        if new.is_empty() {
            // The only change is the hint that the entry could be widened.
            let [before, after] = [&before, &after].map(|it| {
                let mut items = finished(it).items;
                items.iter_mut().for_each(|item| item.accepted_elsewhere = None);
                format!("{items:?}")
            });
            assert_eq!(before, after, "seed {seed}");
        }
        expected.extend(new);
        assert_eq!(suppressed(&after), expected, "seed {seed}");
        // Every other failure of a test is still in a row of the table.
        let items = finished(&after).items;
        for run in after.journal.runs.iter().filter(|run| !run.purpose.is_follow_up()) {
            for failure in run
                .evidence
                .failures
                .iter()
                .filter(|it| !expected.contains(&(run.id, (*it).clone())))
            {
                assert!(
                    items.iter().any(|item| item.failures.contains(failure)),
                    "seed {seed}: {failure}"
                );
            }
        }
    }
    assert!(matched > 50, "the entries matched only {matched} failures");
}
