//! Converts failures as release dbbe8669 and earlier releases stored them ([`Symptom`]) to
//! signatures. Pure.
//!
//! A symptom is only the beginning of a sentence, without its numbers, so the resulting signatures
//! contain wildcards.

use runner::failure::{
    ANY, ASSERTIONS, COMMANDS, CRASH, NOT_LINEARIZABLE, PANICKED, RECOVERY, STALE_READ, Signature,
    without_numbers,
};
use runner::scenario::{Damage, Identity, Scenario, Symptom};

use crate::acceptance::EntrySignatures;

/// Replaces the old-style symptoms of `finding` with signatures. A finding without symptoms stays
/// as it is.
pub(crate) fn upgrade_symptoms(mut finding: Identity, scenario: &Scenario) -> Identity {
    let workloads = scenario.options.get("workload").unwrap_or_else(|| "register".to_owned());
    let workloads = Vec::from_iter(runner::run::combined::workload_names(&workloads));
    let mut named =
        EntrySignatures { failures: finding.failures, consequences: finding.consequences };
    for symptom in std::mem::take(&mut finding.symptoms) {
        signatures(&symptom, &finding.title, &workloads)
            .into_iter()
            .for_each(|form| named.add(&[form]));
        if symptom.kind.starts_with(CRASH) {
            // In those releases a crash masked the failed recovery, and an exit masked the panic
            // before it.
            named.consequences.push(Signature::any_of_check(RECOVERY));
            named.consequences.extend((!symptom.quoted).then(|| Signature::any_of_check(CRASH)));
        }
    }
    for symptom in std::mem::take(&mut finding.also) {
        named
            .consequences
            .extend(signatures(&symptom, "", &workloads).iter().flat_map(Signature::and_milder));
    }
    Identity { failures: named.failures, consequences: named.consequences, ..finding }
}

/// The signatures that match the failures which `symptom` stood for. The finding's `title` may
/// supply the location of a panic. If `workloads` is empty, the signatures match any workload.
pub(crate) fn signatures(symptom: &Symptom, title: &str, workloads: &[&str]) -> Vec<Signature> {
    let (check, words) = symptom.kind.split_once(": ").unwrap_or((&symptom.kind, ""));
    let any = Signature::any_of_check(check);
    match check {
        CRASH => return crashes(words, title),
        ASSERTIONS => {
            return vec![Signature { name: Some(words.to_owned()), ..Signature::of_check(check) }];
        }
        COMMANDS => return vec![Signature { name: Some(words.to_owned()), ..any }],
        RECOVERY => return vec![any],
        _ => {}
    }
    let with = |anomaly: &str| Signature {
        anomaly: Some(anomaly.to_owned()),
        ..Signature::of_check(check)
    };
    let mut all = Vec::from_iter(symptom.anomalies.iter().map(|anomaly| with(anomaly)));
    if symptom.damage == Some(Damage::Stale) {
        all.push(with(STALE_READ));
    } else if all.is_empty() && check == "linearizable" {
        // This symptom is so unspecific that it is limited to the workloads in which it was seen.
        all.extend(workloads.iter().map(|name| Signature {
            workload: Some((*name).to_owned()),
            ..with(NOT_LINEARIZABLE)
        }));
    }
    if all.is_empty() {
        all.push(if check == "linearizable" {
            with(NOT_LINEARIZABLE)
        } else {
            Signature::of_check(check)
        });
    }
    all
}

/// The signatures for the stored text of a crash, such as `# logged: panic: page # is lost`.
fn crashes(words: &str, title: &str) -> Vec<Signature> {
    let any = Signature::any_of_check(CRASH);
    if let Some(rest) = words.strip_prefix("# had a child process that died of ") {
        let (signal, program) = rest.split_once(": ").unwrap_or((ANY, "#"));
        return vec![Signature {
            ended: Some(signal.to_owned()),
            name: Some(program.replace('#', ANY)),
            ..any
        }];
    }
    let deeds =
        ["# logged:", "# ended by itself with status #", "# ended by itself with no status"];
    let quote = deeds.iter().find_map(|deed| words.strip_prefix(deed)).unwrap_or(words).trim();
    if quote.is_empty() {
        let ended = ["status ", "SIG"].map(|start| Some(format!("{start}{ANY}")));
        return ended.map(|ended| Signature { ended, name: None, ..any.clone() }).into();
    }
    if quote.contains(" panicked at") {
        let file =
            title.split_once(" panicked at ").and_then(|(_, place)| place.split_once(".rs:"));
        let file = file.and_then(|(path, _)| path.rsplit(['/', ' ']).next());
        let location = file.map(|file| format!("{ANY}{file}.rs{ANY}")).or(any.location.clone());
        return vec![Signature { message: Some(format!("{PANICKED}{ANY}")), location, ..any }];
    }
    let quote = quote.find("Assertion `").map_or(quote, |start| &quote[start..]);
    let of_thread = quote
        .strip_prefix("Exception in thread ")
        .and_then(|rest| rest.split_once("\" ").or(rest.split_once(' ')));
    let quote = of_thread.map_or(quote, |(_, exception)| exception);
    let (quote, function) = quote.rsplit_once(" [in ").unwrap_or((quote, ""));
    let plain = without_numbers(quote);
    let kept = plain.split([' ', '#']).filter(|word| word.contains(char::is_alphabetic));
    let message = kept.fold(ANY.to_owned(), |pattern, word| pattern + word + ANY);
    let location =
        function.strip_suffix(']').map(|it| format!("{it} in {ANY}")).or(any.location.clone());
    vec![Signature { message: Some(message), location, ..any }]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_symptom_names_its_own_crash_and_no_other() {
        let pairs = [
            (
                "# logged: thread 'a' # panicked at #",
                "message = 'panicked: no gauge', location = 'src/metrics.rs'",
            ),
            (
                "# logged: panic: page # is lost really",
                "message = 'panic: page # is lost, really', location = 'main.get'",
            ),
            (
                "# ended by itself with status # kv: # store: Assertion `n' failed.",
                "message = \"Assertion `n' failed.\", ended = 'SIGABRT'",
            ),
            (
                "# logged: Exception in thread # a.Gone: no log",
                "message = 'a.Gone: no log', location = 'a.Log.get'",
            ),
            (
                "# logged: AssertionError [in apply]",
                "message = 'AssertionError', location = 'apply in a.py:7'",
            ),
            (
                "# had a child process that died of SIGSEGV: worker",
                "name = 'worker', ended = 'SIGSEGV'",
            ),
        ];
        let another_panic = "message = 'panicked: no entry', location = 'src/log.rs'";
        for (words, own) in pairs {
            let converted =
                crashes(words, "Crash of n1: thread 'a' (7) panicked at src/metrics.rs:4:1:");
            for seen in pairs.map(|(_, seen)| seen).into_iter().chain([another_panic]) {
                let signature = Signature::example(&format!("check = 'crash', {seen}"));
                assert_eq!(
                    converted.iter().any(|old| old.matches_failure(&signature)),
                    seen == own,
                    "{words} and {seen}"
                );
            }
        }
    }
}
