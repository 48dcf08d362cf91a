//! `command`: faults that are commands in an adapter's file.

use std::sync::Arc;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use systems::{FaultCommand, short_command};

use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, Fault, FaultKind, Requirement};
use crate::record::FaultRecord;

/// A command that breaks something, and one that repairs it.
pub const COMMAND: FaultKind = FaultKind {
    name: "command",
    about: "Runs a command of the adapter's file that breaks something, and later another one that \
            undoes it. Not part of `all`.",
    help: "\
How: each [[fault]] in the file given by --adapter has a name and two commands, install and heal; \
see docs/adapters.md. The harness runs each command, which must end within 30 s.
Evidence: the command ends with status 0. The record has the beginning of its output. The command \
itself must check that its fault has an effect, and exit with another status if not.
Finds: depends on the command. Meant for clusters that the harness does not run (--system \
external), and for the specific weaknesses of a system.",
    nodes_min: 1,
    forgets: false,
    requirements: &[Requirement::Commands],
    variants: |_| vec![Arc::new(AnyCommand) as Arc<dyn Fault>],
};

/// Time limit of a command.
const LIMIT: Duration = Duration::from_secs(30);
/// Characters of the output of a command that are kept.
const OUTPUT_MAX: usize = 2_000;

#[derive(Debug)]
struct AnyCommand;

impl Fault for AnyCommand {
    fn variant(&self) -> String {
        "any".to_owned()
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        record.description = "command".to_owned();
        let Some(fault) = context.control.fault_commands().choose(rng).cloned() else {
            return Err(Skipped::new("the file given by --adapter has no [[fault]]"));
        };
        record.description = format!("command: {}", fault.name);
        record.parameters = json!({ "install": fault.install, "heal": fault.heal });
        record.installed_time = Some(context.now());
        let seen = perform(&fault.install);
        // A command that failed may still have broken something, and its effect is unknown: assume
        // that no quorum is left.
        Ok(Installed::new(Broken(fault), seen, false))
    }
}

struct Broken(FaultCommand);

impl ActiveFault for Broken {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let seen = perform(&self.0.heal);
        record.healed_time = Some(context.now());
        if let Observation::Unconfirmed { reason, .. } = &seen {
            record.heal_failure = Some(reason.clone());
        }
        seen
    }
}

/// Runs a command to its end.
fn perform(argv: &[String]) -> Observation {
    let command = argv.join(" ");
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
            let reason = format!("run `{command}`: {error}");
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
    fn the_status_says_whether_it_acts() {
        let Observation::Confirmed { evidence, .. } = shell("echo cut") else {
            panic!("it ended well")
        };
        assert_eq!(evidence["output"], "cut");
        let Observation::Unconfirmed { reason, evidence } = shell("echo no; exit 3") else {
            panic!("it failed")
        };
        assert!(reason.ends_with("ended with status 3"), "{reason}");
        assert_eq!(evidence["output"], "no");
        let absent = perform(&["/no/such/program".to_owned()]);
        assert!(
            matches!(absent, Observation::Unconfirmed { reason, .. } if reason.starts_with("run `/no/such"))
        );
    }
}
