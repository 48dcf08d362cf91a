//! Searches the small Raft of the exam, once for each of its mistakes. The correct server has no finding,
//! so any finding shows the mistake.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use campaign::executor::pool::cores;
use campaign::search::archive::StoredSearch;
use platform::output;
use report::exit_code::Tally;
use runner::usage::{BadUsage, unknown_name_error};
use serde::Deserialize;

use super::searches::{self, Wanted};
use super::techniques::{self, Attempt};
use super::{BenchmarkSpec, Variant, observations};

#[derive(Deserialize)]
struct List {
    #[serde(rename = "mistake")]
    mistakes: Vec<Mistake>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Mistake {
    name: String,
    #[serde(default)]
    held_out: bool,
    /// The scenario that shows the mistake. A mistake counts only if it has one.
    scenario: Option<PathBuf>,
}

/// Prints a row for each mistake, and a column for each variant and seed.
pub(super) fn measure(folder: &Path, spec: &BenchmarkSpec) -> anyhow::Result<Tally> {
    let names = mistakes(folder, spec)?;
    let programs = build(folder, &spec.out)?;
    let columns = Vec::from_iter(
        spec.variants.iter().flat_map(|it| spec.seeds.iter().map(|seed| (*it, *seed))),
    );
    let mut wanted = Vec::new();
    for name in &names {
        for &(variant, seed) in &columns {
            let mut arguments = vec![
                format!("--adapter={}", folder.join("adapter.toml").display()),
                format!("--programs={}", programs.display()),
                format!("--settings=mistake={name}"),
                "--world=sealed".to_owned(),
                "--findings=1".to_owned(),
            ];
            arguments.extend(variant.argument());
            wanted.push(Wanted { name: format!("{name}-{}", variant.name()), seed, arguments });
        }
    }
    let searches = searches::run_searches(&wanted, spec, cores())?;
    // The last run of a search may end long after its budget.
    let is_in_time = |seconds: &f64| *seconds <= spec.budget.as_secs_f64();
    let times = Vec::from_iter(searches.iter().map(|it| found_after(it).filter(is_in_time)));

    let row = |head: &str, cell: &dyn Fn(usize) -> String| {
        format!("| {head} | {} |\n", Vec::from_iter((0..columns.len()).map(cell)).join(" | "))
    };
    let mut text =
        row("mistake", &|it| format!("{}, seed {}", columns[it].0.name(), columns[it].1));
    text += &row("---", &|_| "---".to_owned());
    for (name, times) in names.iter().zip(times.chunks(columns.len())) {
        text += &row(name, &|it| times[it].map_or("-".to_owned(), |time| format!("{time:.0}")));
    }
    text += &row("found", &|column| {
        let found = times.iter().skip(column).step_by(columns.len()).flatten().count();
        format!("{found} of {}", names.len())
    });
    output::result(&(text + "\nCPU seconds until the mistake was found. -: not found.\n"));
    let runs = searches.iter().map(|it| observations::read(&it.night.path));
    let runs = runs.collect::<anyhow::Result<Vec<_>>>()?;
    let is_whole = |position: &usize| columns[position % columns.len()].0 == Variant::Whole;
    let attempts = (0..runs.len()).filter(is_whole).map(|position| {
        let failed = runs[position].iter().find(|run| run.has_failed);
        let mistake = &names[position / columns.len()];
        Attempt::new(mistake, &runs[position], failed.map(|run| run.cpu_seconds))
    });
    output::result(&techniques::render(&Vec::from_iter(attempts)));
    Ok(Tally::single_success())
}

fn mistakes(folder: &Path, spec: &BenchmarkSpec) -> Result<Vec<String>, BadUsage> {
    let path = folder.join("mistakes.toml");
    let read = || anyhow::Ok(toml::from_str(&std::fs::read_to_string(&path)?)?);
    let List { mut mistakes } =
        read().map_err(|error| BadUsage(format!("read {}: {error}", path.display())))?;
    mistakes.retain(|it| it.held_out == spec.held_out && it.scenario.is_some());
    let names = Vec::from_iter(mistakes.into_iter().map(|it| it.name));
    match spec.only.iter().find(|name| !names.contains(name)) {
        Some(name) => Err(unknown_name_error("mistake", name, names.iter().map(String::as_str))),
        None => Ok(if spec.only.is_empty() { names } else { spec.only.clone() }),
    }
}

/// Builds the program, and returns its folder.
fn build(source: &Path, out: &Path) -> anyhow::Result<PathBuf> {
    let folder = std::path::absolute(out.join("program"))?;
    std::fs::create_dir_all(&folder)?;
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition=2024", "-O", "-o"]).arg(folder.join("small-raft"));
    let status = rustc.arg(source.join("src/main.rs")).status().context("run rustc")?;
    ensure!(status.success(), "rustc could not build {}", source.display());
    Ok(folder)
}

/// The CPU seconds until the first finding.
fn found_after(search: &StoredSearch) -> Option<f64> {
    let evaluation = search.state.evaluate();
    let findings = evaluation.failing_findings();
    findings
        .flat_map(|it| it.occurrences.iter())
        .filter_map(|it| it.run.cpu_seconds)
        .reduce(f64::min)
}
