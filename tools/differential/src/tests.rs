//! Runs a small part of each campaign. The example `differential` runs any number of histories.

use super::{Tally, campaigns};

#[test_tiers::tier(quick = 30, ci = 120)]
fn nobody_is_wrong_on_random_histories(seeds: u64) {
    for campaign in campaigns() {
        let mut tally = Tally::default();
        for seed in 0..seeds {
            campaign.compare_random(seed, &mut tally);
        }
        let what = format!("{} {}", campaign.subject(), campaign.property());
        assert_eq!(tally.disagreements, 0, "{what}: {}", tally.told.join("\n"));
        assert!(tally.holds > 0, "{what}: {tally:?}");
    }
}

#[test]
fn a_wrong_verdict_is_told() {
    use checker::{Check, Verdict};

    let mut tally = Tally::default();
    let check = |verdict| Check::new("linearizable", verdict, "so it is".to_owned());
    tally.count_verdict("search", &check(Verdict::Valid), false, true, &[]);
    tally.count_verdict("search", &check(Verdict::Invalid), true, true, &[]);
    tally.count_verdict("search", &check(Verdict::Unknown), true, true, &[]);
    tally.count_verdict("search", &check(Verdict::Valid), false, false, &[]);
    assert_eq!((tally.disagreements, tally.open), (2, 2));
    assert_eq!(tally.told[0], "search says Valid: so it is");
}
