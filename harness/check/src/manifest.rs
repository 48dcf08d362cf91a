//! `check --manifest`: checks all histories of a table, each in a separate process, so that memory is measured for each
//! and a crash affects only one.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, anyhow};
use record::output::one_line;
use report::exit_code::{Exit, Tally};
use report::stdout;
use workloads::checker::{Verdict, checker};
use workloads::plural::format_count;

use crate::args::CheckArgs;
use crate::history::read_text;
use crate::manifest_rows::{Row, rows};

/// The expected verdict from tools that only search for anomalies, and do not prove that there is none.
const NOT_FOUND: &str = "no-anomaly-found";

/// The result reported by the process of a row.
#[derive(Default)]
struct Answer {
    /// None without a verdict; `reason` then has the cause.
    verdict: Option<Verdict>,
    reason: String,
    was_stopped: bool,
    contradiction: bool,
    /// Whether the evidence proves the verdict.
    is_proved: bool,
    seconds: f64,
    read_seconds: f64,
    cpu_seconds: f64,
    read_cpu_seconds: f64,
    peak: u64,
}

/// Comparison of a result with the table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Agreement {
    Agrees,
    Undecided,
    Disagrees,
    Failed,
}

impl From<Agreement> for Exit {
    fn from(agreement: Agreement) -> Exit {
        match agreement {
            Agreement::Agrees => Exit::Valid,
            Agreement::Undecided => Exit::Unknown,
            Agreement::Disagrees | Agreement::Failed => Exit::Invalid,
        }
    }
}

/// Checks every row, and prints a line for each and the totals. A table without a decided row is unknown, even if it
/// expects that.
pub(crate) fn check(args: &CheckArgs, path: &Path) -> anyhow::Result<Tally> {
    let rows = rows(&read_text(path)?).with_context(|| path.display().to_string())?;
    let folder = path.parent().unwrap_or(Path::new("."));
    let mut not_judged: BTreeMap<String, u64> = BTreeMap::new();
    let mut numbers = Numbers::default();
    let mut tally = Tally::planned(rows.len() as u64);
    for row in &rows {
        if checker(&row.model, Some(&row.property)).is_none() {
            *not_judged.entry(format!("{} {}", row.model, row.property)).or_default() += 1;
            continue;
        }
        let answer = ask(args, &folder.join(&row.file), row)?;
        let agreement = agreement(&row.verdict, &answer)?;
        numbers.add(&answer, agreement);
        tally.add(agreement.into());
        stdout::print(&format!("{}\n", one_line(&line(row, &answer, agreement))), &mut tally);
    }
    stdout::print(&numbers.text(), &mut tally);
    for (what, number) in &not_judged {
        let rows = format_count(*number, "row");
        stdout::print(
            &format!("NOT CHECKED  {rows}: there is no checker for {what}\n"),
            &mut tally,
        );
    }
    if numbers.decided == 0 {
        let rows = format_count(rows.len() as u64, "row");
        stdout::print(&format!("NOTHING DECIDED  the table has {rows}\n"), &mut tally);
        tally.add(Exit::Unknown);
    }
    Ok(tally)
}

/// Checks one history in a separate process.
fn ask(args: &CheckArgs, file: &Path, row: &Row) -> anyhow::Result<Answer> {
    let program = std::env::current_exe().context("cannot find this program")?;
    let mut command = Command::new(program);
    // The program is either `check` or `harness`, with `check` as its subcommand.
    let subcommand = std::env::args_os().nth(1).filter(|first| first == "check");
    command
        .args(subcommand)
        .args(["--json", "--model", &row.model, "--property", &row.property])
        .arg(format!("--budget={}ms", args.time_budget.as_millis()))
        .arg(format!("--memory-budget={}", args.memory_budget))
        .arg(format!("--threads={}", args.threads))
        .args(row.initial.as_ref().map(|initial| format!("--initial={initial}")))
        .args((args.doublecheck || row.verdict == NOT_FOUND).then_some("--doublecheck"))
        .arg("--")
        .arg(file)
        .stdin(Stdio::null());
    let ended = record::stop::output(&mut command).context("cannot start this program")?;
    let report: PrintedReport = serde_json::from_slice(&ended.stdout).unwrap_or_default();
    let stderr = String::from_utf8_lossy(&ended.stderr);
    let reason = match report.reason {
        Some(reason) => reason,
        None if ended.status.code().is_none() => format!("ended by {}", ended.status),
        None => {
            stderr.lines().rfind(|line| !line.starts_with("hint: ")).unwrap_or_default().to_owned()
        }
    };
    Ok(Answer {
        verdict: report.verdict,
        reason,
        was_stopped: record::stop::is_requested(),
        contradiction: report.contradiction.is_some(),
        is_proved: report.proved == Some(true),
        seconds: report.spent.seconds,
        read_seconds: report.spent.read_seconds,
        cpu_seconds: report.spent.cpu_seconds,
        read_cpu_seconds: report.spent.read_cpu_seconds,
        peak: report.spent.peak_memory_bytes as u64,
    })
}

/// The parts of the output of `check --json` that a manifest needs.
#[derive(Default, serde::Deserialize)]
struct PrintedReport {
    verdict: Option<Verdict>,
    reason: Option<String>,
    contradiction: Option<String>,
    proved: Option<bool>,
    spent: crate::judging::Spent,
}

/// Compares a result with the table.
fn agreement(said: &str, answer: &Answer) -> anyhow::Result<Agreement> {
    let Some(verdict) = answer.verdict.filter(|_| !answer.contradiction) else {
        return Ok(Agreement::Failed);
    };
    let expected: &[Verdict] = match said {
        "valid"
        | "linearizable"
        | "sequential"
        | "strict-serializable"
        | "serializable"
        | "satisfied" => &[Verdict::Valid],
        "invalid" | "not-linearizable" | "not-sequential" | "violation" => &[Verdict::Invalid],
        // The source of the table may have missed an anomaly.
        NOT_FOUND if answer.is_proved => &[Verdict::Valid, Verdict::Unknown, Verdict::Invalid],
        // The source of the table proved no more than that.
        NOT_FOUND | "unknown" => &[Verdict::Valid, Verdict::Unknown],
        other => return Err(anyhow!("unknown verdict {other:?} in the manifest")),
    };
    Ok(match verdict {
        Verdict::Unknown if answer.was_stopped => Agreement::Undecided,
        verdict if expected.contains(&verdict) => Agreement::Agrees,
        Verdict::Unknown => Agreement::Undecided,
        Verdict::Valid | Verdict::Invalid => Agreement::Disagrees,
    })
}

fn line(row: &Row, answer: &Answer, agreement: Agreement) -> String {
    let said = match answer.verdict {
        Some(verdict) => format!("{verdict:?}").to_lowercase(),
        None => "no verdict".to_owned(),
    };
    let word = match agreement {
        Agreement::Agrees => "agrees",
        Agreement::Undecided => "UNDECIDED",
        Agreement::Disagrees => "DISAGREES",
        Agreement::Failed => "FAILED",
    };
    let more = match agreement {
        Agreement::Agrees => said,
        Agreement::Disagrees => format!("{said}, but the table says {}", row.verdict),
        Agreement::Undecided => format!("{}: {}", row.verdict, answer.reason),
        Agreement::Failed => answer.reason.clone(),
    };
    format!(
        "{word:<9} {:>8.3} s {:>8.3} s {:>6} MiB  {}  {} {}: {more}",
        answer.seconds - answer.read_seconds,
        answer.read_seconds,
        answer.peak >> 20,
        row.file,
        row.model,
        row.property,
    )
}

/// Totals of all rows.
#[derive(Default)]
struct Numbers {
    counts: [u64; 4],
    /// Number of histories that are valid or invalid.
    decided: u64,
    seconds: f64,
    read_seconds: f64,
    cpu_seconds: f64,
    read_cpu_seconds: f64,
    slowest: f64,
    peak: u64,
}

impl Numbers {
    fn add(&mut self, answer: &Answer, agreement: Agreement) {
        self.counts[agreement as usize] += 1;
        self.decided +=
            u64::from(answer.verdict.is_some_and(|verdict| verdict != Verdict::Unknown));
        let seconds = answer.seconds - answer.read_seconds;
        self.seconds += seconds;
        self.read_seconds += answer.read_seconds;
        self.cpu_seconds += answer.cpu_seconds - answer.read_cpu_seconds;
        self.read_cpu_seconds += answer.read_cpu_seconds;
        self.slowest = self.slowest.max(seconds);
        self.peak = self.peak.max(answer.peak);
    }

    fn of(&self, agreement: Agreement) -> u64 {
        self.counts[agreement as usize]
    }

    fn text(&self) -> String {
        format!(
            "\n{} agree, {} undecided, {} disagree, {} failed\n\
             checking {:.3} s ({:.3} s of CPU), slowest {:.3} s; reading {:.3} s ({:.3} s of \
             CPU); peak memory {} MiB\n",
            self.of(Agreement::Agrees),
            self.of(Agreement::Undecided),
            self.of(Agreement::Disagrees),
            self.of(Agreement::Failed),
            self.seconds,
            self.cpu_seconds,
            self.slowest,
            self.read_seconds,
            self.read_cpu_seconds,
            self.peak >> 20
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_that_was_stopped_agrees_with_nothing() {
        let unknown = |was_stopped| Answer {
            verdict: Some(Verdict::Unknown),
            was_stopped,
            ..Answer::default()
        };
        assert!(agreement(NOT_FOUND, &unknown(false)).unwrap() == Agreement::Agrees);
        assert!(agreement(NOT_FOUND, &unknown(true)).unwrap() == Agreement::Undecided);
    }
}
