//! Fits the cases of a suite to the system of `--adapter`.

use runner::run::prepare::fit::{needs_kept_data, refusal_reason};
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::prepare::subject::Subject;
use runner::run::prepare::warnings::{options_without_effect, refuse_ignored_options, warning};
use runner::usage::BadUsage;

use super::definition::{Case, Suite};
use super::record::Skipped;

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
        case.spec = subject.applied_to(case.spec);
        let stored = |name: &&str| Some(format!("--{name}={}", case.spec.text(name)?));
        case.record.arguments.retain(|argument| !names_system(argument));
        case.record.arguments.extend(["system", "adapter"].iter().filter_map(stored));
        let reason = if suite.is_built_in && !case.spec.limits.is_empty() {
            Some("the case's limits apply only to the built-in store".to_owned())
        } else {
            reason_to_skip(&case, suite.is_built_in)?
        };
        match reason {
            Some(reason) => skipped.push(Skipped { case: case.record.id, reason }),
            None => {
                // `run` refuses them, and so would the command that repeats the case.
                for option in options_without_effect(&ResolvedRun::resolve(case.spec.clone())?) {
                    if let Some(default) = runner::run::RunSpec::default().text(option) {
                        case.spec.set_from_text(option, &default)?;
                    }
                }
                suite.cases.push(case);
            }
        }
    }
    if let Some(first) = skipped.first().filter(|_| suite.cases.is_empty()) {
        let name = subject.name();
        return Err(BadUsage(format!("{name} cannot run any case of this suite; {first}")));
    }
    Ok(skipped)
}

fn names_system(argument: &str) -> bool {
    argument.starts_with("--system=") || argument.starts_with("--adapter=")
}

fn reason_to_skip(case: &Case, is_built_in: bool) -> Result<Option<String>, BadUsage> {
    if case.record.variant.split(' ').any(names_system) {
        return Ok(Some("the case names its own system".to_owned()));
    }
    if let Some(reason) = refusal_reason(&case.spec) {
        return Ok(Some(reason));
    }
    // The options of its variant are the purpose of a built-in case.
    let is_of_variant = |option: &&str| {
        case.record.variant.split([' ', '=']).any(|word| word.strip_prefix("--") == Some(option))
    };
    let run = ResolvedRun::resolve(case.spec.clone())?;
    // The faults of a user's own suite are named on purpose.
    if is_built_in && run.faults.iter().any(|kind| needs_kept_data(&run.adapter_file(), kind)) {
        return Ok(Some(
            "the case restarts nodes or needs their disks, but the adapter file has `keeps-data \
             = false`"
                .to_owned(),
        ));
    }
    if !is_built_in {
        return Ok(refuse_ignored_options(&run.spec, &run.adapter_file()).err().map(|it| it.0));
    }
    Ok(options_without_effect(&run)
        .into_iter()
        .find(is_of_variant)
        .map(|option| warning(&run, option)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::definition::load;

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
        let kept: Vec<&str> = suite.cases.iter().map(|case| case.record.id.as_str()).collect();
        assert_eq!(kept, ["set all", "register kill --nodes=3"]);
        assert_eq!(suite.name, "try-mine");
        assert!(suite.cases.iter().all(|case| case.spec.system == "command"));
        let reasons =
            ["operators.members", "workload bank", "--shards has no effect", "own system"];
        assert_eq!(skipped.len(), reasons.len());
        for (line, reason) in skipped.iter().zip(reasons) {
            assert!(line.contains(reason), "{line}");
        }
    }

    #[test]
    fn built_in_limits_are_on_simulated_cases_and_never_reach_another_system() {
        let folder = tempfile::tempdir().unwrap();
        let adapter = folder.path().join("mine.toml");
        std::fs::write(&adapter, MINE).unwrap();
        let subject = Subject::from_file(&adapter, folder.path()).unwrap();
        for name in ["smoke", "nightly"] {
            let suite = load(name).unwrap();
            let limited =
                Vec::from_iter(suite.cases.iter().filter(|it| !it.spec.limits.is_empty()));
            assert!(!limited.is_empty() && limited.iter().all(|case| case.spec.is_simulated()));
            let mut suite = crate::suites::definition::load_for_adapter(name).unwrap();
            for_system(&mut suite, &subject).unwrap();
            assert!(suite.cases.iter().all(|case| case.spec.limits.is_empty()));
        }
    }

    #[test]
    fn a_suite_without_a_possible_case_is_refused() {
        let refused = select("[[matrix]]\nworkloads = ['bank']\nfaults = ['kill']").unwrap_err();
        assert!(refused.starts_with("mine cannot run any case of this suite; bank kill: "));
    }
}
