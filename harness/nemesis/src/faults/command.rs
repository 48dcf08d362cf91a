//! `command`: the `[[fault]]`s of an adapter file.

use std::sync::Arc;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use systems::{FaultCommand, OwnFault, short_command};

use super::administrative;
use super::background::StopFlag;
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault, FaultKind, Requirement};
use crate::record::FaultRecord;

/// An administrative command, or a command that breaks something and one that repairs it.
pub const COMMAND: FaultKind = FaultKind {
    name: "command",
    about: "Runs a command of the adapter file: an administrative one, such as a compaction, or \
            one that breaks something and later another one that undoes it. Not part of `all`.",
    help: "\
How: each [[fault]] of the adapter file has a name; see docs/reference/adapter-file.md. `any` \
picks one, and a step may name one as its variant. An administrative command is given for a \
random node that answers, again every 100 to 500 ms until the fault heals, and after that until \
it has succeeded once. Any other has two commands, install and heal, which must end within 30 s.
Evidence: the command ends with status 0. The record has a part of its output. After install, the \
fault's probe must succeed, and before install and after heal it must fail. A fault without a probe \
counts only if clients saw errors or slower answers.
Finds: depends on the command. Meant for the specific weaknesses of a system, such as a crash \
during a defragmentation, and for clusters that the harness does not run (--system external).",
    nodes_min: 1,
    forgets: false,
    requirements: &[Requirement::Commands],
    variants: |_| vec![Arc::new(Command(ANY.to_owned())) as Arc<dyn Fault>],
};

/// The parameter that is true in the record of a fault whose effect only the history can show.
pub const WITHOUT_PROBE: &str = "without_probe";
/// The variant that draws one of the commands.
const ANY: &str = "any";
/// Time limit of a command.
const LIMIT: Duration = Duration::from_secs(30);
/// Longest wait for the nodes that other faults have given back, before `heal` is tried again.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of characters that are kept of a command's output.
const OUTPUT_MAX: usize = 2_000;
/// The hint that is appended to the error of a fault that is not known to work in a simulation.
const SIMULATED_HINT: &str = " (a simulation has no other machines and no firewall; if the fault \
                           needs them, give it `sealed = false`)";

/// The variant for the `[[fault]]` of this name; none for other kinds. See [`check_command`].
pub fn named_command(kind: &FaultKind, name: &str) -> Option<Arc<dyn Fault>> {
    (*kind == COMMAND).then(|| Arc::new(Command(name.to_owned())) as Arc<dyn Fault>)
}

/// Refuses a variant of `command` that an adapter file with these faults does not have in this world.
///
/// # Errors
/// Fails with the reason, and a hint.
pub fn check_command(faults: &[OwnFault], variant: &str, is_simulated: bool) -> Result<(), String> {
    candidates(faults, variant, is_simulated).map(drop)
}

/// The faults from which a variant draws; at least one.
fn candidates<'a>(
    faults: &'a [OwnFault],
    variant: &str,
    is_simulated: bool,
) -> Result<Vec<&'a OwnFault>, String> {
    if faults.is_empty() {
        return Err("the file given by --adapter has no [[fault]]".to_owned());
    }
    let is_meant = |fault: &&OwnFault| variant == ANY || fault.name == variant;
    let mut meant: Vec<&OwnFault> = faults.iter().filter(is_meant).collect();
    let Some(&first) = meant.first() else {
        let names: Vec<String> = faults.iter().map(|fault| format!("{:?}", fault.name)).collect();
        return Err(format!(
            "the adapter file has no [[fault]] named {variant:?}\nhint: one of {}",
            names.join(", ")
        ));
    };
    if is_simulated {
        let has_sure_one = meant.iter().any(|fault| fault.is_drawn_simulated());
        meant.retain(|fault| fault.works_simulated.unwrap_or(!has_sure_one));
    }
    if meant.is_empty() {
        return Err(format!(
            "the [[fault]] {:?} has `sealed = false`\nhint: use --world real",
            first.name
        ));
    }
    Ok(meant)
}

/// The name of a `[[fault]]`, or [`ANY`].
#[derive(Debug)]
struct Command(String);

impl Fault for Command {
    fn variant(&self) -> String {
        self.0.clone()
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        record.description = "command".to_owned();
        let is_simulated = context.platform.name() == "sealed";
        let faults = context.control.own_faults();
        let candidates = candidates(&faults, &self.0, is_simulated)?;
        let fault = candidates.choose(rng).expect("there is a candidate");
        record.description = format!("command: {}", fault.name);
        let Some(commands) = fault.commands.clone() else {
            return administrative::install(context, &fault.name, rng, record);
        };
        let hint = if is_simulated && !fault.is_drawn_simulated() { SIMULATED_HINT } else { "" };
        record.parameters = json!({ "name": fault.name, WITHOUT_PROBE: commands.probe.is_empty() });
        let was_broken = probe(&commands);
        record.installed_time = Some(context.now());
        let mut seen = match (perform(&commands.install), was_broken) {
            (Observation::Confirmed { evidence, .. }, Some(true)) => {
                let reason = "its probe succeeded before `install` too".to_owned();
                Observation::Unconfirmed { reason, evidence }
            }
            (Observation::Confirmed { .. }, Some(false)) => perform(&commands.probe),
            (seen, _) => seen,
        };
        // Such a probe says nothing about the heal either.
        let commands = match was_broken {
            Some(true) => FaultCommand { probe: Vec::new(), ..commands },
            _ => commands,
        };
        if let Observation::Unconfirmed { reason, .. } = &mut seen {
            reason.push_str(hint);
        }
        // A command that failed may still have broken something, and its effect is unknown: assume
        // that no quorum is left.
        Ok(Installed::new(Broken { commands, hint }, seen, false))
    }
}

struct Broken {
    commands: FaultCommand,
    hint: &'static str,
}

impl ActiveFault for Broken {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let was_node_held = !context.held_nodes().is_empty();
        if record.heal_failure.is_some() && !was_node_held {
            let all_serve = || context.nodes.iter().all(|&node| context.control.serves(node));
            StopFlag::default().wait_until(START_TIMEOUT, all_serve);
        }
        let seen = match perform(&self.commands.heal) {
            Observation::Confirmed { evidence, .. } if probe(&self.commands) == Some(true) => {
                let reason = "its probe still succeeds after `heal`".to_owned();
                Observation::Unconfirmed { reason, evidence }
            }
            seen => seen,
        };
        record.heal_failure = None;
        if let Observation::Unconfirmed { reason, .. } = &seen {
            // The command may need a node that another fault has taken.
            if was_node_held || !context.held_nodes().is_empty() {
                record.heal_failure = Some(reason.clone());
                return Observation::Deferred { reason: reason.clone(), fault: self };
            }
            record.heal_failure = Some(format!("{reason}{}", self.hint));
        }
        record.healed_time = Some(context.now());
        seen
    }
}

/// Whether the probe of a fault finds something broken. `None` without a probe.
fn probe(commands: &FaultCommand) -> Option<bool> {
    let succeeds = || matches!(perform(&commands.probe), Observation::Confirmed { .. });
    (!commands.probe.is_empty()).then(succeeds)
}

/// Runs a command to its end. The record names only its program, because arguments may be passwords.
fn perform(argv: &[String]) -> Observation {
    let command = record::program::shown(argv.first().map_or("", String::as_str));
    let finished = short_command::run(argv, LIMIT).map(|finished| {
        finished.stderr.lines().for_each(platform::output::note);
        (finished.status, finished.stdout.chars().take(OUTPUT_MAX).collect::<String>())
    });
    match finished {
        Ok((Some(0), output)) => {
            let evidence = json!({ "status": 0, "output": output });
            Observation::Confirmed { evidence, summary: format!("`{command}` ended with status 0") }
        }
        Ok((status, output)) => {
            let status = status.map_or("a signal".to_owned(), |code| format!("status {code}"));
            let reason = format!("`{command}` ended with {status}");
            Observation::Unconfirmed { reason, evidence: json!({ "output": output }) }
        }
        Err(error) => {
            let reason = format!("cannot run `{command}`: {error}");
            Observation::Unconfirmed { reason, evidence: Value::Null }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(text: &str) -> Observation {
        perform(&["sh".to_owned(), "-c".to_owned(), text.to_owned()])
    }

    #[test]
    fn a_simulation_prefers_the_faults_that_are_known_to_work_there() {
        let fault = |name: &str, works_simulated| {
            let mut fault = OwnFault::administrative(name);
            fault.works_simulated = works_simulated;
            fault
        };
        let all = [fault("no", Some(false)), fault("open", None), fault("yes", Some(true))];
        let names = |faults, variant, is_simulated| match candidates(faults, variant, is_simulated)
        {
            Ok(found) => Vec::from_iter(found.iter().map(|fault| fault.name.as_str())).join(" "),
            Err(reason) => reason,
        };
        assert_eq!(names(&all, ANY, false), "no open yes");
        assert_eq!(names(&all, ANY, true), "yes");
        assert_eq!(names(&all[..2], ANY, true), "open");
        assert_eq!(names(&all, "open", true), "open");
        assert!(names(&all, "no", true).contains("has `sealed = false`"));
        assert!(names(&all, "ye", false).ends_with(r#"hint: one of "no", "open", "yes""#));
    }

    #[test]
    fn the_status_says_whether_it_acts() {
        let Observation::Confirmed { evidence, .. } = shell("echo cut") else {
            panic!("it ended well")
        };
        assert_eq!(evidence["output"], "cut");
        let Observation::Unconfirmed { reason, evidence } = shell("echo no; exit 3") else {
            panic!("it failed")
        };
        assert_eq!(reason, "`sh` ended with status 3");
        assert_eq!(evidence["output"], "no");
        let absent = perform(&["/no/such/program".to_owned()]);
        assert!(
            matches!(absent, Observation::Unconfirmed { reason, .. } if reason.starts_with("cannot run `/no/such"))
        );
    }
}
