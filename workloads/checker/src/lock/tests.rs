use super::*;
use crate::script::{anomaly_kinds, assert_proves_nothing, check_script, explanations};

#[track_caller]
fn valid(text: &str) {
    let check = check_script(check_exclusion, text);
    assert_eq!(check.verdict, Verdict::Valid, "{text}: {}", explanations(&check));
}

#[track_caller]
fn invalid(text: &str) {
    let check = check_script(check_exclusion, text);
    assert_eq!(anomaly_kinds(&check), ["two-holders"], "{text}");
}

#[test]
fn one_after_the_other() {
    valid("0 acquire ; 0 release ; 1 acquire ; 1 release");
    // The release may have taken effect as soon as it began.
    valid("0 acquire ; 0 release ... ; 1 acquire ; 1 release");
    valid("0 acquire ; 0 release ? ; 1 acquire ; 1 release");
    valid("0 acquire | 1 acquire ! ; 0 release ; 1 acquire");
}

#[test]
fn two_at_once() {
    invalid("0 acquire ; 1 acquire");
    invalid("0 acquire ; 1 acquire ; 0 release ; 1 release");
    // The release failed, so the lock is still held.
    invalid("0 acquire ; 0 release ! ; 1 acquire");
    invalid("0 acquire | 1 acquire ; 0 release | 1 release");
}

#[test]
fn an_acquisition_of_unknown_outcome_is_nobodys_certainty() {
    valid("0 acquire ? ; 1 acquire ; 1 release ; 2 acquire");
    assert_proves_nothing(check_exclusion, "0 acquire ! ; 1 acquire");
}

#[test]
fn each_key_is_a_lock() {
    valid("0 @a acquire ; 1 @b acquire ; 1 @b release ; 2 @b acquire");
}

#[test]
fn a_lease_ends_by_itself() {
    let lease = |millis| format!(r#"0 acquire -> {{"token":1,"lease-ms":{millis}}} ; 1 acquire"#);
    // Events are 1 ms apart: the second acquisition completes at 3 ms.
    valid(&lease(3));
    invalid(&lease(4));
}

#[test]
fn a_lease_that_cannot_be_read_is_refused() {
    for result in
        [r#"{"lease-ms":0.5}"#, r#"{"lease-ms":"5"}"#, r#"{"lease-ms":-1}"#, r#"{"lease_ms":5}"#]
    {
        let history = crate::script::parse_script(&format!("0 acquire -> {result}"));
        let check = check_exclusion(&history, &Default::default(), &crate::linearizable::Unlimited);
        assert!(check.is_err(), "{result}");
    }
}

#[test]
fn the_late_release_is_shown() {
    let check = check_script(check_exclusion, "0 acquire ; 1 acquire ; 0 release");
    expect_test::expect![[r#"
        two-holders
          A: acquire -> nothing
          B: acquire -> nothing
          C: release -> nothing
          A got the lock (event 1) and did not ask to release it before C.
          B got it too, 2 ms after A, while A surely held it.
    "#]]
    .assert_eq(&explanations(&check));
}

#[test]
fn a_renewal_is_shown_with_its_grant() {
    let text =
        r#"0 acquire -> {"lease-ms":3} ; 0 acquire {"lease":7} -> {"lease-ms":9} ; 1 acquire"#;
    let anomaly = check_script(check_exclusion, text).anomalies.remove(0);
    assert_eq!(Vec::from_iter(anomaly.operations.iter().map(|it| it.invoke_index)), [2, 4, 0]);
    let first = &anomaly.explanation[0];
    assert!(first.starts_with("A renewed the lock that C had got"), "{first}");
}

#[test]
fn the_release_of_a_former_holder_is_shown() {
    let text =
        r#"0 acquire -> {"lease-ms":1} ; 1 acquire -> {"lease-ms":9} ; 0 release ; 2 acquire"#;
    let anomaly = check_script(check_exclusion, text).anomalies.remove(0);
    assert_eq!(Vec::from_iter(anomaly.operations.iter().map(|it| it.process)), [1, 2, 0, 0]);
    assert!(anomaly.explanation[2].contains("the release D"), "{:?}", anomaly.explanation);
}

#[test]
fn a_lease_has_run_out_if_its_holder_acts_after_a_successor() {
    let verdict = |text: &str| {
        let text = text.replace("acquire", r#"acquire -> {"lease-ms":1}"#);
        check_expiry(&crate::script::parse_script(&text)).unwrap().verdict
    };
    assert_eq!(verdict("0 acquire ; 1 acquire ; 0 release !"), Verdict::Valid);
    for untested in [
        "0 acquire ; 0 release ; 1 acquire ; 0 use 1",
        "0 acquire ; 1 acquire ; 1 release ; 0 acquire",
        "0 acquire ; 1 acquire ; 0 release ?",
        "0 @a acquire ; 1 @b acquire ; 0 @a release",
    ] {
        assert_eq!(verdict(untested), Verdict::Unknown, "{untested}");
    }
    assert!(check_expiry(&crate::script::parse_script("0 acquire -> 1")).is_none());
}

#[test]
fn tokens_grow() {
    let fenced = |text: &str| check_script(check_fencing, text);
    assert_eq!(fenced("0 acquire -> 1 ; 1 acquire -> 2").verdict, Verdict::Valid);
    assert_eq!(anomaly_kinds(&fenced("0 acquire -> 2 ; 1 acquire -> 1")), ["token-not-growing"]);
    assert_eq!(anomaly_kinds(&fenced("0 acquire -> 1 ; 1 acquire -> 1")), ["token-reused"]);
    let renewed = r#"0 acquire -> 1 ; 0 acquire {"lease":5} -> 1 ; 1 acquire -> 2"#;
    assert_eq!(fenced(renewed).verdict, Verdict::Valid);
    // Concurrent operations may have any order.
    assert_eq!(fenced("0 acquire -> 2 | 1 acquire -> 1").verdict, Verdict::Valid);
    assert_proves_nothing(check_fencing, "0 acquire -> 2 ; 1 acquire -> 1 ?");
}

#[test]
fn an_older_token_is_not_accepted_after_a_newer_one() {
    let fenced = |text: &str| check_script(check_fencing, text);
    assert_eq!(fenced("0 use 1 ; 1 use 2 ; 1 use 2").verdict, Verdict::Valid);
    assert_eq!(anomaly_kinds(&fenced("1 use 2 ; 0 use 1")), ["stale-token-accepted"]);
    assert_eq!(fenced("1 use 2 ; 0 use 1 ! ; 1 use 2").verdict, Verdict::Valid);
    assert_eq!(fenced("1 use 2 | 0 use 1").verdict, Verdict::Valid);
}

/// Compares with the definition, which considers each pair of acquisitions.
#[test]
fn holders_overlap_as_in_the_definition() {
    use crate::script::options;
    use rand::{RngExt, SeedableRng};
    use synthetic::{SyntheticOptions, find_synthetic_model, generate};
    let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(7);
    let mut invalid = 0;
    for seed in 0..1000 {
        let shape = SyntheticOptions {
            operations: 12,
            concurrency: 3,
            crash_rate: 0.1,
            keys: 1,
            at: 0.0,
            seed,
        };
        let (mut history, _) =
            generate(find_synthetic_model("lock").unwrap(), None, &shape).unwrap();
        for operation in &mut history {
            if operation.outcome == Outcome::Fail && random.random_bool(0.2) {
                operation.outcome = Outcome::Ok;
            }
        }
        let held: Vec<(u64, u64, u64)> = history
            .iter()
            .filter(|it| it.f == "acquire" && it.outcome == Outcome::Ok)
            .map(|it| {
                let since = it.complete_index.unwrap();
                let releases = history.iter().filter(|release| {
                    release.f == "release"
                        && release.process == it.process
                        && release.outcome != Outcome::Fail
                        && release.invoke_index > since
                });
                let until = releases.map(|it| it.invoke_index).min().unwrap_or(u64::MAX);
                (it.process, since, until)
            })
            .collect();
        let overlap = held
            .iter()
            .any(|one| held.iter().any(|two| one.0 != two.0 && one.1 < two.1 && two.1 < one.2));
        let unlimited = crate::linearizable::Unlimited;
        let check = check_exclusion(&history, &options(), &unlimited).unwrap();
        assert_eq!(check.verdict == Verdict::Invalid, overlap, "{seed}");
        invalid += u64::from(overlap);
    }
    assert!((100..900).contains(&invalid), "{invalid}");
}
