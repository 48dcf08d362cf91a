//! Tests the conversion of the results that earlier releases stored.

use serde_json::{Value, json};

use super::grouping::with_triggers;
use super::*;
use crate::stored::findings::{CampaignJson, FindingJson};

fn converted(stored: Value) -> Campaign {
    serde_json::from_value::<CampaignJson>(stored)
        .unwrap()
        .into_campaign("/nowhere".as_ref())
        .unwrap()
}

/// `campaign` as release da78e4e8 would have stored it.
fn stored(campaign: &Campaign) -> Value {
    let Evaluation { findings, counts, .. } = finished(campaign);
    let findings =
        Vec::from_iter(findings.iter().map(|it| FindingJson::new(it, Default::default())));
    json!({ "runs": counts.runs, "valid": counts.valid, "ledger": counts.cases, "findings": findings })
}

#[test]
fn stored_findings_keep_their_runs_triggers_and_numbers() {
    let runs: [(&[&str], &[&str]); 6] = [
        (&["kill"], &[LOST, LOW]),
        (&["kill"], &[LOW]),
        (&["pause"], &[PANIC]),
        (&["kill"], &[STALE]),
        (&["pause"], &[LOST]),
        (&["kill"], &[PANIC]),
    ];
    let original = with_triggers(&runs, 3);
    let rows = |campaign: &Campaign| {
        let items = finished(campaign).items.into_iter();
        Vec::from_iter(items.map(|it| (it.kind, it.title, it.runs, it.reasons, it.command)))
    };
    assert_eq!(rows(&original).len(), 3);
    assert_eq!(rows(&converted(stored(&original))), rows(&original));
}

#[test]
fn a_stored_failure_stays_accepted_until_the_entries_are_replaced_and_can_be_accepted_later() {
    let mut accepted = converted(stored(&campaign([run(&[STALE])])));
    assert_eq!(code(&accepted), 0);
    accepted.accepted = Accepted::default();
    assert_eq!(code(&accepted), 1);

    let mut failed = converted(stored(&campaign([run(&[PANIC])])));
    assert_eq!(code(&failed), 1);
    failed.accepted.entries.push(Entry::example(&["kill"], &[PANIC]));
    assert_eq!(code(&failed), 0);
}

#[test]
fn test_commands_that_were_stored_as_words_keep_their_meaning() {
    let titles = |has_own_load: bool| {
        let commands = json!({"t/finally_a": "not-begun", "t/first_b": "not-begun", "t/anytime_c": "succeeded", "t/anytime_d": "begun"});
        let campaign = converted(
            json!({ "runs": 1, "test_commands": commands, "has_own_load": has_own_load }),
        );
        Vec::from_iter(finished(&campaign).items.into_iter().map(|item| item.title))
    };
    assert_eq!(titles(false), ["t/anytime_d never exited with 0"]);
    assert_eq!(titles(true)[1..], ["the check t/finally_a never ran"]);
}
