//! `check`: checks histories. The exit code is that of the worst one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;

use anyhow::{Context, anyhow};
use record::output;
use report::exit_code::{Exit, Tally};
use report::html::{CheckPage, RecordedFaults, render_check};
use report::terminal::Colour;
use report::{output_path, shown, stdout};
use serde::Serialize;
use workloads::checker::{AnomalyFilter, Check, CheckOptions, Method, Verdict};
use workloads::evidence::Evidence;
use workloads::history::Operation;

use crate::args::CheckArgs;
use crate::checker::Checker;
use crate::faults::{self, EVENT_STEP};
use crate::history::{Source, is_foreign_run};
use crate::judging::{CheckerPanicked, Job, Judged, Spent, run_check_job};
use crate::promise::{Part, expectations_of_run, parts_of_run};
use crate::{initial, manifest, table, text};

/// The width in columns that is assumed if the terminal's width is unknown.
const WIDTH: usize = 100;

/// The output of `--json` for one history.
#[derive(Serialize)]
struct Report<'a> {
    file: &'a str,
    model: &'a str,
    property: &'a str,
    verdict: Verdict,
    summary: &'a str,
    reason: Option<&'a str>,
    operations: usize,
    events: u64,
    spent: Spent,
    notes: &'a [String],
    contradiction: Option<&'a str>,
    /// Whether the evidence proves the verdict; only with `--doublecheck`.
    #[serde(skip_serializing_if = "Option::is_none")]
    proved: Option<bool>,
    check: &'a Check,
}

/// Checks all files of the command line, or all histories of a manifest. `version` is the program version for pages.
pub fn check(args: &CheckArgs, version: &str) -> anyhow::Result<Tally> {
    match &args.manifest {
        Some(path) => manifest::check(args, path),
        None => check_files(args, version),
    }
    .map_err(text::sanitize_error)
}

fn check_files(args: &CheckArgs, version: &str) -> anyhow::Result<Tally> {
    for (option, given) in [("--evidence", &args.evidence), ("--html", &args.html)] {
        if given.is_some() && args.files.len() > 1 {
            return Err(anyhow!(
                "{option} applies to a single history\n\
            hint: check one file at a time"
            ));
        }
        if let Some(output) = given {
            let inputs =
                args.files.iter().map(AsRef::as_ref).chain(args.model.as_deref().map(Path::new));
            output_path::check(option, output, inputs).map_err(anyhow::Error::msg)?;
        }
    }
    let [html, evidence] =
        [&args.html, &args.evidence].map(|it| std::path::absolute(it.as_ref()?).ok());
    if html
        .zip(evidence)
        .is_some_and(|(one, other)| one == other || output_path::is_same_file(&one, &other))
    {
        return Err(anyhow!("--html and --evidence name the same file"));
    }
    let mut jobs = Vec::new();
    for file in &args.files {
        jobs.extend(jobs_of(args, file)?.into_iter().map(|job| (file.as_path(), job)));
    }
    // The folder of another tool may have its history in several files.
    let mut outputs = args.evidence.iter().chain(&args.html);
    if let Some(output) = outputs.find(|it| jobs.iter().any(|(_, job)| job.source.reads(it))) {
        return Err(anyhow!(
            "{} is also an input file\nhint: write to another file",
            output.display()
        ));
    }
    refuse_unknown_kinds(args, jobs.iter().map(|(_, job)| &job.checker))?;
    if jobs.is_empty() {
        output::note("there is nothing to check");
    }
    let _reaction = record::stop::react(record::stop::Reaction::WindDown);
    let mut tally = Tally::planned(jobs.len() as u64);
    let mut jobs = jobs.into_iter();
    for (file, job) in jobs.by_ref() {
        match judge_and_tell(args, file, &job, version, &mut tally) {
            Ok(true) => {}
            Ok(false) => break,
            Err(error) if error.is::<CheckerPanicked>() => {
                output::note(&format!("error: {error}"));
                tally.add(Exit::HarnessFailure);
            }
            Err(error) => return Err(error),
        }
    }
    for (file, _) in jobs {
        text::note(&file.display().to_string(), "not checked");
    }
    Ok(tally)
}

/// Refuses names in `--only` and `--ignore` that none of the checkers can report. With such a name in
/// `--only`, every history would be valid.
fn refuse_unknown_kinds<'a>(
    args: &CheckArgs,
    checkers: impl Iterator<Item = &'a Checker>,
) -> anyhow::Result<()> {
    let lists: Option<Vec<Vec<String>>> = checkers.map(Checker::anomaly_kinds).collect();
    let known: Option<BTreeSet<String>> = lists.map(|lists| lists.into_iter().flatten().collect());
    let is_known = |name: &str| match &known {
        Some(known) => known.iter().any(|kind| kind.eq_ignore_ascii_case(name)),
        None => !name.trim().is_empty(),
    };
    for (option, names) in [("--only", &args.only), ("--ignore", &args.ignore)] {
        let Some(name) = names.iter().find(|name| !is_known(name)) else { continue };
        let hint = match &known {
            None => "a name cannot be empty".to_owned(),
            Some(known) if known.is_empty() => {
                format!("the violations of this property have no names; leave {option} out")
            }
            Some(known) => {
                let known: Vec<&str> = known.iter().map(String::as_str).collect();
                format!("one of {}", known.join(", "))
            }
        };
        return Err(anyhow!("{option}: unknown kind of anomaly {name:?}\nhint: {hint}"));
    }
    Ok(())
}

/// The checks of one history. A run is checked for all its expected properties, but options about a single check apply
/// to the first.
fn jobs_of(args: &CheckArgs, file: &Path) -> anyhow::Result<Vec<Job>> {
    let property = args.property.as_deref();
    if let Ok(info) = report::recorded_run::info(file)
        && info.options.parts.is_some()
    {
        return jobs_of_parts(args, file, &parts_of_run(file, &info)?);
    }
    if let Some(model) = &args.model {
        return Ok(vec![job(args, file, model, property)?]);
    }
    if !file.is_dir() || is_foreign_run(file) {
        return Err(table::which_model(file));
    }
    let is_of_one = property.is_some() || args.evidence.is_some() || args.html.is_some();
    expectations_of_run(file)?
        .into_iter()
        .take(if is_of_one { 1 } else { usize::MAX })
        .map(|expected| job(args, file, expected.model, property.or(Some(expected.property))))
        .collect()
}

/// The checks of a run with several workloads. `--model` chooses those that have this model.
fn jobs_of_parts(args: &CheckArgs, file: &Path, parts: &[Part]) -> anyhow::Result<Vec<Job>> {
    let property = args.property.as_deref();
    let mut jobs = Vec::new();
    let mut models = BTreeSet::new();
    for part in parts {
        let mut expectations = part.expectations();
        models.extend(expectations.iter().map(|expected| expected.model));
        if let Some(model) = &args.model {
            expectations.retain(|expected| expected.model == model);
            expectations.truncate(1);
        } else if property.is_some() {
            continue;
        }
        for expected in expectations {
            let job = job(args, file, expected.model, property.or(Some(expected.property)))?;
            jobs.push(Job { part: Some(*part), ..job });
        }
    }
    let run = file.display();
    if args.evidence.is_some() {
        return Err(anyhow!(
            "--evidence applies to a whole history, and {run} has several workloads\n\
            hint: --doublecheck verifies the evidence of each"
        ));
    }
    if jobs.is_empty() || args.html.is_some() && jobs.len() > 1 {
        return Err(anyhow!(
            "{run} has several workloads, and the options do not choose one\n\
             hint: pass --model with one of {}",
            Vec::from_iter(models).join(", ")
        ));
    }
    Ok(jobs)
}

fn job(args: &CheckArgs, file: &Path, model: &str, property: Option<&str>) -> anyhow::Result<Job> {
    let filter = AnomalyFilter { ignored: args.ignore.clone(), only: args.only.clone() };
    let checker = table::find(model, property, filter)?;
    let words = args.initial.as_deref().map(initial::parse).transpose()?;
    let (initial, total) = words.map_or((None, None), |words| (words.initial, words.total));
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let options = CheckOptions {
        initial,
        threads: if args.threads == 0 { cores() } else { usize::from(args.threads) },
        total: args.total.or(total),
        witness: args.evidence.is_some() || args.doublecheck,
        method: Method::Fastest,
    };
    Ok(Job {
        source: Source::new(file, &args.reading)?.for_model(model),
        model: model.to_owned(),
        checker,
        options,
        time: args.time_budget,
        memory: args.memory_budget,
        doublecheck: args.doublecheck,
        part: None,
        path: file.to_owned(),
    })
}

/// Checks a history, and prints and counts the result. Returns whether the next history can be checked.
fn judge_and_tell(
    args: &CheckArgs,
    file: &Path,
    job: &Job,
    version: &str,
    tally: &mut Tally,
) -> anyhow::Result<bool> {
    let mut judged = run_check_job(job)?;
    let name = file.display().to_string();
    for note in &judged.notes {
        text::note(&name, note);
    }
    if let Some(path) = &args.evidence {
        let evidence =
            Evidence::of(&judged.check, &job.model, job.checker.property(), &job.options);
        write_evidence(path, &evidence)?;
    }
    // The witness order is only written to the evidence file.
    judged.check.witness = Vec::new();
    shown::shorten(&mut judged.check);
    if let Some(path) = &args.html {
        let page = page(file, job, &judged, version);
        std::fs::write(path, page).with_context(|| format!("cannot write {}", path.display()))?;
    }
    if args.json {
        stdout::print(&json(&name, job, &judged)?, tally);
    } else {
        let colour = Colour::for_stream(&std::io::stdout());
        stdout::print(&text::render_verdict(&name, &judged, colour, width()), tally);
    }
    match &judged.contradiction {
        Some(contradiction) => {
            text::note(&format!("error: {name}: internal error in the checker"), contradiction);
            tally.add(Exit::HarnessFailure);
        }
        None => tally.add(judged.check.verdict.into()),
    }
    Ok(!judged.left_behind && !record::stop::is_requested())
}

fn json(name: &str, job: &Job, judged: &Judged) -> anyhow::Result<String> {
    let report = Report {
        file: name,
        model: &job.model,
        property: job.checker.property(),
        verdict: judged.check.verdict,
        summary: &judged.check.summary,
        reason: judged.check.reason.as_deref(),
        operations: judged.operations.len(),
        events: judged.events,
        spent: judged.spent,
        notes: &judged.notes,
        contradiction: judged.contradiction.as_deref(),
        proved: judged.proved,
        check: &judged.check,
    };
    Ok(format!("{}\n", serde_json::to_string_pretty(&report)?))
}

fn page(file: &Path, job: &Job, judged: &Judged, version: &str) -> String {
    let (mut check, mut notes) = (judged.check.clone(), judged.notes.clone());
    if faults::is_untimed(&judged.operations) {
        notes.push(
            "the history has no times: its events are drawn one millisecond apart".to_owned(),
        );
        space_out(&mut check, &judged.operations);
    }
    let faults = faults::read(file, &job.source, &judged.operations, judged.events);
    let faults = faults.unwrap_or_else(|error| {
        notes.push(format!("faults are not shown: {error:#}"));
        RecordedFaults::Events(Vec::new())
    });
    let page = CheckPage {
        file: &file.display().to_string(),
        model: &job.model,
        property: job.checker.property(),
        about: job.checker.description(),
        operations: &judged.operations,
        notes: &notes,
        check: &check,
        version,
    };
    render_check(&page, &faults)
}

/// Gives the shown operations artificial times: one step for each event before them.
fn space_out(check: &mut Check, operations: &[Operation]) {
    let ends: BTreeMap<u64, Option<u64>> =
        operations.iter().map(|it| (it.invoke_index, it.complete_index)).collect();
    let shown = check.counterexamples.iter_mut().map(|it| &mut it.operations);
    let shown = shown.chain(check.anomalies.iter_mut().map(|it| &mut it.operations));
    for operation in shown.flatten() {
        let end = ends.get(&operation.invoke_index).copied().flatten();
        operation.invoke_time = operation.invoke_index * EVENT_STEP;
        operation.complete_time = operation.complete_time.and(end).map(|end| end * EVENT_STEP);
    }
}

fn write_evidence(path: &Path, evidence: &Evidence) -> anyhow::Result<()> {
    let write = || -> std::io::Result<()> {
        let mut sink = std::io::BufWriter::new(std::fs::File::create(path)?);
        serde_json::to_writer(&mut sink, evidence)?;
        sink.write_all(b"\n")?;
        sink.flush()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Width of the terminal in columns.
fn width() -> usize {
    let mut size = std::mem::MaybeUninit::<libc::winsize>::zeroed();
    // SAFETY: the call fills `size`, whose all-zero value is valid.
    let columns = unsafe {
        match libc::ioctl(libc::STDOUT_FILENO, libc::TIOCGWINSZ, size.as_mut_ptr()) {
            0 => usize::from(size.assume_init().ws_col),
            _ => 0,
        }
    };
    if columns == 0 { WIDTH } else { columns }
}
