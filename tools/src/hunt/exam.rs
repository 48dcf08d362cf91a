//! The exam: runs `hunt` on released programs, and looks for their published bugs among the findings.
//! `tools/exam/README.md` explains its files, which the searches never see.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use campaign::evaluation::finding_file;
use campaign::executor::pool::cores;
use campaign::grouping::Finding;
use campaign::search::archive::StoredSearch;
use campaign::search::steering::HARSH_DISKS;
use nemesis::FaultClass;
use platform::output;
use report::exit_code::Tally;
use runner::failure::{Evidence, FaultsAndSettings, Signature};
use runner::usage::{BadUsage, unknown_name_error};
use serde::Deserialize;

use super::BenchmarkSpec;
use super::searches::{self, Wanted};

#[derive(Debug, Deserialize)]
struct Exam {
    #[serde(rename = "bug")]
    bugs: Vec<Bug>,
}

#[derive(Debug, Deserialize)]
struct Bug {
    id: String,
    system: String,
    /// The name of the program that has the bug.
    affected: String,
    faults: BTreeSet<FaultClass>,
    #[serde(default)]
    settings: BTreeSet<String>,
    /// Settings under which other defects look the same.
    #[serde(default)]
    without: BTreeSet<String>,
    nodes: Option<u16>,
    /// Whether no other defect causes the same failures.
    #[serde(default)]
    unmistakable: bool,
    failures: Vec<Signature>,
    #[serde(default)]
    consequences: Vec<Signature>,
    log: Option<String>,
    /// A text in the history that shows another defect with the same failures.
    #[serde(rename = "not-in-history")]
    not_in_history: Option<String>,
}

/// A run that has shown a bug.
struct Hit<'a> {
    bug: &'a Bug,
    /// The search's CPU time at this run; `None` if an earlier release did not record it.
    cpu_seconds: Option<f64>,
}

/// The graded result of one search.
struct Marks<'a> {
    seed: u64,
    hits: Vec<Hit<'a>>,
    /// A line for each finding that shows no bug of its program.
    others: Vec<String>,
}

fn lists(list: &[Signature], seen: &Signature) -> bool {
    list.iter().any(|own| own.matches_failure(seen))
}

impl Bug {
    fn explains(&self, failure: &Signature, run: &Evidence) -> bool {
        let needs =
            FaultsAndSettings { faults: self.faults.clone(), settings: self.settings.clone() };
        let had = run.had_before(std::slice::from_ref(failure));
        // Destroyed data can look like any bug.
        let destroys = |run: &FaultsAndSettings| {
            [
                run.faults.contains(&FaultClass::DamagedFile),
                run.faults.contains(&FaultClass::PowerLoss) && run.settings.contains(HARSH_DISKS),
            ]
        };
        let is_unambiguous = destroys(&had) == destroys(&needs)
            && self.without.is_disjoint(&run.conditions.had.settings)
            && (self.nodes.is_none() || self.nodes == run.conditions.nodes);
        lists(&self.failures, failure)
            && had.satisfies(&needs)
            && (is_unambiguous || self.unmistakable || failure.message.is_some())
    }

    fn fits_history_of(&self, run: Option<&Path>) -> bool {
        let Some(text) = &self.not_in_history else { return true };
        let history = run.and_then(|run| std::fs::read_to_string(run.join("history.jsonl")).ok());
        history.is_some_and(|history| !history.contains(text))
    }

    fn is_logged_in(&self, run: Option<&Path>) -> bool {
        let Some(text) = &self.log else { return true };
        let nodes = run
            .into_iter()
            .flat_map(|run| std::fs::read_dir(run.join("nodes")))
            .flatten()
            .flatten();
        nodes
            .map(|node| node.path().join("log"))
            .chain(run.map(|run| run.join("schedule.jsonl")))
            .filter_map(|log| std::fs::read(log).ok())
            .any(|log| String::from_utf8_lossy(&log).contains(text))
    }
}

impl Exam {
    /// The bugs that a failure is evidence of. A consequence of another bug in the same run is evidence of none.
    fn shown(&self, failure: &Signature, run: &Evidence) -> Vec<&Bug> {
        let of_system = || self.bugs.iter().filter(|bug| bug.system == run.conditions.system);
        let mut occurred =
            of_system().filter(|bug| run.failures.iter().any(|seen| bug.explains(seen, run)));
        let is_consequence = occurred.any(|bug| lists(&bug.consequences, failure));
        of_system().filter(|bug| !is_consequence && bug.explains(failure, run)).collect()
    }

    fn hits(&self, finding: &Finding, root: &Path) -> Vec<Hit<'_>> {
        let mut hits = Vec::new();
        for occurrence in &finding.occurrences {
            let (run, cpu_seconds) = (&occurrence.run, occurrence.run.cpu_seconds);
            let folder = run.folder.as_ref().map(|folder| root.join(folder));
            let bugs =
                occurrence.signatures().flat_map(|failure| self.shown(failure, &run.evidence));
            hits.extend(
                bugs.filter(|bug| bug.is_logged_in(folder.as_deref()))
                    .filter(|bug| bug.fits_history_of(folder.as_deref()))
                    .map(|bug| Hit { bug, cpu_seconds }),
            );
        }
        hits
    }

    fn mark(&self, Wanted { name, seed, .. }: &Wanted, search: &StoredSearch) -> Marks<'_> {
        let mut marks = Marks { seed: *seed, hits: Vec::new(), others: Vec::new() };
        for (number, finding) in (1..)
            .zip(&search.state.evaluate().findings)
            .filter(|(_, finding)| finding.accepted_label().is_none())
        {
            let mut hits = self.hits(finding, &search.night.path);
            let similar =
                BTreeSet::from_iter(hits.iter().map(|hit| format!(", like {}", hit.bug.id)));
            hits.retain(|hit| hit.bug.affected == *name && finding.is_failure());
            if hits.is_empty() {
                let page = search.night.path.join(finding_file(number, "md"));
                marks.others.push(format!(
                    "- {name}, seed {seed}: {} ({}{}): {}\n",
                    output::one_line(&finding.title()),
                    finding.signature(),
                    String::from_iter(similar),
                    page.display()
                ));
            }
            marks.hits.append(&mut hits);
        }
        marks
    }
}

/// Runs a search for each program and seed, and prints the table.
pub(super) fn run_exam(folder: &Path, spec: &BenchmarkSpec) -> anyhow::Result<Tally> {
    let path = folder.join("bugs.toml");
    let read = || anyhow::Ok(toml::from_str(&std::fs::read_to_string(&path)?)?);
    let exam: Exam =
        read().map_err(|error| BadUsage(format!("read {}: {error}", path.display())))?;
    let programs = BTreeSet::from_iter(exam.bugs.iter().map(|bug| bug.affected.as_str()));
    if let Some(name) = spec.only.iter().find(|name| !programs.contains(name.as_str())) {
        return Err(unknown_name_error("program", name, programs.into_iter()).into());
    }
    let bugs = Vec::from_iter(
        exam.bugs.iter().filter(|bug| spec.only.is_empty() || spec.only.contains(&bug.affected)),
    );
    let mut wanted: Vec<Wanted> = Vec::new();
    for Bug { system, affected, .. } in &bugs {
        if wanted.iter().all(|search| search.name != *affected) {
            let arguments = vec![
                format!("--system={system}"),
                format!("--programs={}", unpack(folder, affected)?),
            ];
            wanted.extend(spec.seeds.iter().map(|&seed| Wanted {
                name: affected.clone(),
                seed,
                arguments: arguments.clone(),
            }));
        }
    }
    // Real runs leave a part of their core unused.
    let searches = searches::run_searches(&wanted, spec, cores() * 3 / 2)?;
    let marks = Vec::from_iter(
        wanted.iter().zip(&searches).map(|(wanted, search)| exam.mark(wanted, search)),
    );
    output::result(&table(&bugs, &spec.seeds, &marks));
    Ok(Tally::single_success())
}

/// Unpacks a program of the exam, and returns its folder.
fn unpack(exam: &Path, program: &str) -> anyhow::Result<String> {
    let script = std::path::absolute(exam.join("unpack"))?;
    let ended = Command::new(&script).arg(program).stderr(Stdio::inherit()).output();
    let ended = ended.with_context(|| format!("run {}", script.display()))?;
    ensure!(ended.status.success(), "{} could not unpack {program}", script.display());
    Ok(String::from_utf8(ended.stdout)?.trim_end().to_owned())
}

/// A row in Markdown for each bug, and a column for each seed.
fn table(bugs: &[&Bug], seeds: &[u64], marks: &[Marks<'_>]) -> String {
    let row = |head: &str, cell: &dyn Fn(u64) -> String| {
        format!("| {head} | {} |\n", Vec::from_iter(seeds.iter().copied().map(cell)).join(" | "))
    };
    let hits = |bug: &Bug, seed: u64| {
        let all = marks.iter().filter(|marks| marks.seed == seed).flat_map(|marks| &marks.hits);
        Vec::from_iter(all.filter(|hit| hit.bug.id == bug.id).map(|hit| hit.cpu_seconds))
    };
    let mut text = row("bug", &|seed| format!("seed {seed}")) + &row("---", &|_| "---".to_owned());
    for bug in bugs {
        text += &row(&bug.id, &|seed| match hits(bug, seed) {
            times if times.is_empty() => "-".to_owned(),
            times => times
                .into_iter()
                .flatten()
                .reduce(f64::min)
                .map_or("found".to_owned(), |seconds| format!("{seconds:.0}")),
        });
    }
    text += &row("found", &|seed| {
        format!(
            "{} of {}",
            bugs.iter().filter(|bug| !hits(bug, seed).is_empty()).count(),
            bugs.len()
        )
    });
    let others = Vec::from_iter(marks.iter().flat_map(|marks| &marks.others).cloned());
    text + &format!(
        "\nCPU seconds until the bug was found. -: not found.\n\nOther findings: {}\n{}",
        others.len(),
        others.concat()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAM: &str = "
        [[bug]]
        id = 'divergence'
        system = 'db'
        affected = 'db-1'
        faults = ['restart']
        failures = [{ anomaly = 'failed-write' }]
        consequences = [{ anomaly = 'reliable' }]
        [[bug]]
        id = 'skip'
        system = 'db'
        affected = 'db-1'
        faults = []
        failures = [{ anomaly = 'reliable' }]";

    fn shown(faults: &[&str]) -> Vec<String> {
        let exam: Exam = toml::from_str(EXAM).unwrap();
        let run = Evidence::example(faults, &["anomaly = 'failed-write'", "anomaly = 'reliable'"]);
        run.failures
            .iter()
            .flat_map(|failure| exam.shown(failure, &run))
            .map(|bug| bug.id.clone())
            .collect()
    }

    #[test]
    fn a_bug_needs_its_faults_and_its_consequences_show_no_other_bug() {
        assert_eq!(shown(&["kill"]), ["divergence"]);
        assert_eq!(shown(&["pause"]), ["skip"]);
        assert_eq!(shown(&["corrupt-file"]), [""; 0]);
    }

    #[test]
    fn a_history_with_the_sign_of_another_defect_shows_no_bug() {
        let exam: Exam = toml::from_str(&format!("{EXAM}\nnot-in-history = '9223'")).unwrap();
        let run = tempfile::tempdir().unwrap();
        let fits = |history: &str| {
            std::fs::write(run.path().join("history.jsonl"), history).unwrap();
            exam.bugs[1].fits_history_of(Some(run.path()))
        };
        assert!(fits("2000") && !fits("9223372036000"));
        assert!(!exam.bugs[1].fits_history_of(None));
    }

    #[test]
    fn each_program_of_the_exam_can_be_unpacked() {
        let exam: Exam = toml::from_str(include_str!("../../exam/bugs.toml")).unwrap();
        let packages = include_str!("../../exam/packages.txt");
        for bug in exam.bugs {
            assert!(packages.contains(&format!("\n{} ", bug.affected)), "{}", bug.id);
        }
    }
}
