use history::{Outcome, operations};

use super::*;

#[test]
fn the_same_options_give_the_same_history() {
    for model in SYNTHETIC {
        let violation = model.violations.first();
        let one = generate(model, violation, &SyntheticOptions::varied(4));
        assert_eq!(
            one,
            generate(model, violation, &SyntheticOptions::varied(4)),
            "{}",
            model.model
        );
        let other = SyntheticOptions { seed: 5, ..SyntheticOptions::varied(4) };
        assert_ne!(one, generate(model, violation, &other), "{}", model.model);
    }
}

#[test]
fn crashes_and_concurrency_are_as_asked_for() {
    let shape = SyntheticOptions {
        operations: 4000,
        concurrency: 10,
        crash_rate: 0.05,
        keys: 2,
        at: 0.5,
        seed: 1,
    };
    for model in SYNTHETIC {
        let (history, _) = generate(model, None, &shape).unwrap();
        assert!(history.len() >= 4000, "{}", model.model);
        let crashed = history.iter().filter(|it| it.outcome == Outcome::Info).count();
        assert!((100..350).contains(&crashed), "{}: {crashed}", model.model);
        let processes: std::collections::BTreeSet<u64> =
            history.iter().take(100).map(|it| it.process).collect();
        assert!(processes.len() >= 9, "{}", model.model);
    }
}

#[test]
fn events_are_those_of_the_operations() {
    for model in SYNTHETIC {
        let (history, _) = generate(model, None, &SyntheticOptions::varied(8)).unwrap();
        assert_eq!(operations(&to_events(&history)).unwrap(), history, "{}", model.model);
    }
}
