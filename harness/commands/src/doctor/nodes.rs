//! Tries the parts that concern single nodes: their digest, restart and shutdown, and the adapter file's custom faults.

use std::time::Duration;

use nemesis::NodeControl;
use platform::{NodeId, ProcessState};
use runner::run::nodes::replicas;
use systems::service::Exposure;
use systems::short_command;
use workloads::checker::{Check, Verdict};

use super::checklist::{Checklist, Failure, Halted, TAIL_LINES};
use super::trial::Trial;

/// Time for a node to end after SIGTERM, as in the fault `restart`.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(8);
/// The status of a process that does not handle SIGTERM, and of one that was killed.
const TERMINATED: i32 = 128 + libc::SIGTERM;
const KILLED: i32 = 128 + libc::SIGKILL;
/// Time limit for the command of a custom fault, as in the fault `command`.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for the replicas to reach the same position.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn check_digest(checklist: &mut Checklist, trial: &Trial) {
    let addresses = trial.cluster.addresses();
    if !trial.adapter_file.tells_states() {
        return checklist.record_missing_optional("replica.digest");
    }
    if addresses.len() == 1 {
        return checklist.print_untried("replica.digest", "needs --nodes 2");
    }
    // No other part depends on this one.
    let _ = checklist
        .check("replica.digest", || trial.retry(CATCH_UP_TIMEOUT, || compare_replicas(trial)));
}

fn compare_replicas(trial: &Trial) -> Result<String, Failure> {
    let addresses = trial.cluster.addresses();
    let mut told = Vec::new();
    for (&node, &address) in &addresses {
        let Some(state) = trial.block_on(trial.system.replica(address)) else {
            let reason = trial.system.replica_failure();
            let failure =
                Failure::new(format!("{node}: {}", reason.as_deref().unwrap_or("no answer")));
            return Err(if trial.adapter_file.has_digest() {
                failure.with_hint("the command must print `POSITION DIGEST`, such as `1847 9f2c`")
            } else {
                trial.with_log(failure, node)
            });
        };
        told.extend(state.digest().map(|digest| format!("{node}: {} {digest}", state.revision)));
    }
    let check = trial.block_on(replicas::check(trial.system.as_ref(), &addresses));
    let hint = match check.verdict {
        Verdict::Valid => return Ok(check.summary),
        Verdict::Invalid if told.is_empty() => {
            "the replicas differ without any fault, which is a defect of the system"
        }
        Verdict::Invalid => {
            "the replicas differ without any fault. That is a defect of the system, unless the \
             digest covers something specific to each node, such as its name or a time"
        }
        _ => {
            "the nodes do not reach the same position, even without faults. Either a replica does \
             not catch up, or each node counts positions differently"
        }
    };
    let errors = trial.logged_errors();
    Err(Failure::new(check.reason.unwrap_or(check.summary))
        .with_quoted_lines("positions and digests", &told.join("\n"))
        .with_quoted_lines(
            "the first errors in the logs",
            &errors[..errors.len().min(TAIL_LINES)].join("\n"),
        )
        .with_hint(hint))
}

/// Checks that an upgrade can be confirmed. A run does that by the versions that the nodes report, or else by their
/// executables.
pub(super) fn check_running_version(checklist: &mut Checklist, trial: &Trial) {
    if trial.adapter_file.upgrade_program().is_none() && !trial.adapter_file.has_node_image() {
        return checklist.record_missing_optional("upgrade");
    }
    let node = trial.first_served();
    match trial.block_on(trial.system.running_version(trial.cluster.address(node))) {
        Some(version) => checklist.pass("version.running", &format!("{node} runs {version}")),
        None if trial.adapter_file.has_running_version() => {
            let failure = Failure::new(format!("the command gives no version for {node}"))
                .with_hint("it must exit with 0, and print text that `version.pattern` matches");
            checklist.fail("version.running", failure);
        }
        None => checklist.record_missing_optional("version.running"),
    }
}

/// Turns a check of a run into the result of a part.
pub(super) fn list_check(trial: &Trial, check: &Check) -> Result<String, Failure> {
    if check.verdict == Verdict::Valid {
        return Ok(check.summary.clone());
    }
    let last = trial.cluster.client_facing_nodes().last().copied().unwrap_or(NodeId(1));
    let reason = check.reason.as_deref().unwrap_or_default().replace("; if ", "\nhint: if ");
    Err(trial.with_log(Failure::new(format!("{}:\n{reason}", check.summary)), last))
}

/// Kills the leader, and starts it again.
pub(super) fn try_restart(trial: &Trial) -> Result<String, Failure> {
    let node = trial.fault_target(trial.leader(), Exposure::Kill);
    trial.platform.process().kill(node).map_err(Failure::new)?;
    start_again(trial, node)?;
    Ok(format!("{node} serves again after SIGKILL"))
}

/// Ends a node by SIGTERM, and starts it again.
pub(super) fn try_shutdown(trial: &Trial) -> Result<String, Failure> {
    let node = trial.fault_target(
        trial.cluster.client_facing_nodes().last().copied().unwrap_or(NodeId(1)),
        Exposure::Stop,
    );
    if trial.cluster.has_crashed_node() {
        return Err(Failure::new("so the shutdown was not tried"));
    }
    trial.control.excuse_end(node);
    let ended = trial.platform.process().terminate(node, SHUTDOWN_TIMEOUT).map_err(Failure::new)?;
    let status = match ended {
        ProcessState::Gone { status: Some(status) } => status,
        _ => KILLED,
    };
    let failure = if status == KILLED {
        Failure::new(format!("{node} did not end within {SHUTDOWN_TIMEOUT:?} after SIGTERM")).with_hint(
            "the server ignores the signal or hangs in its shutdown, or a script has started it \
             without `exec` and does not forward the signal",
        )
    } else {
        Failure::new(format!("{node} ended with status {status} after SIGTERM")).with_hint(format!(
            "if that is its normal exit status, set `shutdown = {status}` in [exits]"
        ))
    };
    if ![0, TERMINATED, trial.control.shutdown_status()].contains(&status) {
        return Err(trial.with_log(failure, node));
    }
    start_again(trial, node)?;
    Ok(format!("{node} ends with status {status} after SIGTERM"))
}

fn start_again(trial: &Trial, node: NodeId) -> Result<(), Failure> {
    let started = trial.control.restart(node).map_err(|error| Failure::from_error(&error));
    started.and_then(|_| trial.await_service(node)).map_err(|failure| {
        trial.with_log(failure, node).with_hint(
            "a node must start on its old data. If that needs other arguments, set `node.restart`, \
             or use `first` in `node.start`; otherwise this is a defect of the system",
        )
    })
}

/// Runs each admin command of the adapter file, and injects and heals each of its other custom faults.
pub(super) fn check_own_faults(checklist: &mut Checklist, trial: &Trial) -> Result<(), Halted> {
    let faults = trial.system.own_faults();
    if faults.is_empty() {
        checklist.record_missing_optional("fault");
    }
    for fault in faults {
        checklist.check(&format!("fault {}", fault.name), || {
            let Some(fault) = &fault.commands else {
                // As in a run, a command may fail on some nodes, or during an election.
                let mut nodes = trial.cluster.client_facing_nodes().iter().copied().cycle();
                let give = || {
                    trial
                        .control
                        .run_command(&fault.name, nodes.next().expect("a cycle has no end"))
                };
                let output = trial.retry(CATCH_UP_TIMEOUT, give).map_err(|reason| {
                    Failure::new(reason)
                        .with_hint("the command must succeed for some node of a healthy cluster")
                })?;
                return trial.await_all().map(|()| output);
            };
            let probe = |is_broken: bool| match &fault.probe[..] {
                [_, ..] if run_command("probe", &fault.probe).is_ok() != is_broken => {
                    let seen =
                        if is_broken { "failed after `install`" } else { "succeeded after `heal`" };
                    Err(Failure::new(format!("fault.probe {seen}"))
                        .with_hint("`probe` must exit with 0 while the fault acts, and only then"))
                }
                _ => Ok(()),
            };
            let installed = run_command("install", &fault.install).and_then(|()| probe(true));
            // A command that failed may have broken something all the same.
            installed.and(run_command("heal", &fault.heal))?;
            probe(false)?;
            trial
                .await_all()
                .map_err(|failure| failure.with_hint("`heal` must undo all that `install` did"))?;
            Ok("installed and healed".to_owned())
        })?;
    }
    Ok(())
}

fn run_command(field: &str, argv: &[String]) -> Result<(), Failure> {
    let finished = short_command::run(argv, COMMAND_TIMEOUT).map_err(|error| error.to_string());
    finished.and_then(short_command::Finished::into_stdout).map(drop).map_err(|reason| {
        Failure::new(format!("fault.{field}: `{}`: {reason}", argv.join(" ")))
            .with_hint("`install` and `heal` must exit with 0 once they have acted")
    })
}

/// Adds a line for each agreement rule. `checks` has the rule's result for each cluster that was tried.
pub(super) fn list_agreement_rules(checklist: &mut Checklist, mut checks: Vec<Check>) {
    // A violation in any cluster counts, and otherwise a match in any cluster is enough.
    let rank = |verdict| {
        [Verdict::Invalid, Verdict::Valid].iter().take_while(|it| **it != verdict).count()
    };
    checks.sort_by_key(|check| (check.name.clone(), rank(check.verdict)));
    checks.dedup_by(|later, first| later.name == first.name);
    for Check { name, verdict, summary, reason, anomalies, .. } in checks {
        let lines = anomalies.iter().flat_map(|anomaly| anomaly.explanation.clone());
        let text = Vec::from_iter([summary].into_iter().chain(lines)).join("\n");
        // No other part depends on a rule.
        let _ =
            checklist.check(&format!("logs.{}", name.replacen(' ', ".", 1)), || match verdict {
                Verdict::Valid => Ok(text),
                Verdict::Unknown => Err(Failure::new(text).with_hint(reason.unwrap_or_default())),
                Verdict::Invalid => Err(Failure::new(text).with_hint(
                    "if the nodes are correct, the key needs a further group, such as \
                 `(?<key_shard>...)`, or the pattern lacks a group `value`",
                )),
            });
    }
}
