//! Moves the cases of a suite to the system of `--adapter`.

use super::definition::Suite;
use super::fit::{refusal, run_args, system_arguments};
use super::record::{Case, Skipped};
use crate::run::options::RunOptions;
use crate::run::subject::Subject;
use crate::run::warnings::without_effect;
use crate::usage::BadUsage;

/// Gives all cases this system, and takes out those that it cannot have.
///
/// # Errors
/// Fails if no case is left.
pub(super) fn for_system(suite: &mut Suite, subject: &Subject) -> Result<Vec<Skipped>, BadUsage> {
    // Earlier results decide the order of cases and what is new, so each system has its own.
    suite.name = format!("{}-{}", suite.name, subject.name().replace('/', "-"));
    suite.about = format!("On {}. {}", subject.name(), suite.about);
    let mut skipped = Vec::new();
    for mut case in std::mem::take(&mut suite.cases) {
        case.arguments.retain(|argument| !names_system(argument));
        case.arguments.extend(system_arguments(subject));
        match reason_to_skip(&case)? {
            Some(reason) => skipped.push(Skipped { case: case.id, reason }),
            None => suite.cases.push(case),
        }
    }
    if let Some(first) = skipped.first().filter(|_| suite.cases.is_empty()) {
        let name = subject.name();
        return Err(BadUsage(format!("{name} can have no case of this suite; {first}")));
    }
    Ok(skipped)
}

fn names_system(argument: &str) -> bool {
    argument.starts_with("--system=") || argument.starts_with("--adapter=")
}

fn reason_to_skip(case: &Case) -> Result<Option<String>, BadUsage> {
    if case.variant.split(' ').any(names_system) {
        return Ok(Some("it names its own system".to_owned()));
    }
    if let Some(reason) = refusal(case)? {
        return Ok(Some(reason));
    }
    // The options of its variant are the purpose of a case.
    let is_of_variant = |warning: &String| {
        let option = warning.split(' ').next().unwrap_or_default();
        case.variant.split([' ', '=']).any(|word| word == option)
    };
    Ok(without_effect(&RunOptions::resolve(run_args(case)?)?).into_iter().find(is_of_variant))
}

#[cfg(test)]
mod tests {
    use super::super::definition::load;
    use super::*;

    const MINE: &str = "format = 2\nworkloads = ['register', 'set']\n\
                        [node]\nstart = ['true']\n[client]\nrun = ['true']\n";

    fn select(matrices: &str) -> Result<(Suite, Vec<String>), String> {
        let folder = tempfile::tempdir().unwrap();
        let adapter = folder.path().join("mine.toml");
        let file = folder.path().join("try.toml");
        std::fs::write(&adapter, MINE).unwrap();
        std::fs::write(&file, format!("options = {{ system = 'etcd' }}\n{matrices}")).unwrap();
        let mut suite = load(file.to_str().unwrap()).unwrap();
        let subject = Subject::resolve("command", Some(&adapter), folder.path()).unwrap();
        let skipped = for_system(&mut suite, &subject).map_err(|error| error.0)?;
        Ok((suite, skipped.iter().map(ToString::to_string).collect()))
    }

    #[test]
    fn cases_that_the_system_cannot_have_are_skipped_with_the_reason() {
        let (suite, skipped) = select(
            "[[matrix]]\nworkloads = ['set']\nfaults = ['all', 'kill,wipe']\n\
             [[matrix]]\nworkloads = ['bank']\nfaults = ['kill']\n\
             [[matrix]]\nworkloads = ['register']\nfaults = ['kill']\n\
             options = [{ nodes = 3 }, { shards = 4 }, { system = 'nats' }]",
        )
        .unwrap();
        let kept: Vec<&str> = suite.cases.iter().map(|case| case.id.as_str()).collect();
        assert_eq!(kept, ["set all", "register kill --nodes=3"]);
        assert_eq!(suite.name, "try-mine");
        assert!(suite.cases.iter().all(|case| case.option("system") == Some("command")));
        let reasons =
            ["operators.members", "workload bank", "--shards has no effect", "own system"];
        assert_eq!(skipped.len(), reasons.len());
        for (line, reason) in skipped.iter().zip(reasons) {
            assert!(line.contains(reason), "{line}");
        }
    }

    #[test]
    fn a_suite_without_a_possible_case_or_with_an_unknown_option_is_refused() {
        let refused = |more: &str| {
            select(&format!("[[matrix]]\nworkloads = ['bank']\nfaults = ['kill']\n{more}"))
                .unwrap_err()
        };
        assert!(refused("").starts_with("mine can have no case of this suite; bank kill: "));
        assert!(refused("options = [{ nodez = 3 }]").starts_with("unexpected argument '--nodez'"));
    }
}
