//! The definition of a suite: a TOML file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use runner::run::RunSpec;
use runner::run::spec::waivers::parse_waiver;
use runner::scenario::{LIMIT, Scenario, table_arguments};
use runner::usage::BadUsage;
use serde::Deserialize;
use systems::seed::stream_seed;
use toml::Value;

use super::record::{CaseRecord, is_defining};

/// A suite file that is part of the program.
pub struct BuiltInSuite {
    pub name: &'static str,
    text: &'static str,
}

pub const BUILT_IN: [BuiltInSuite; 2] = [
    BuiltInSuite { name: "smoke", text: include_str!("smoke.toml") },
    BuiltInSuite { name: "nightly", text: include_str!("nightly.toml") },
];

/// The suite `smoke` for a system of the user's, which may not work in a simulation.
const SMOKE_OF_ADAPTERS: &str = include_str!("smoke_of_adapters.toml");

/// Maximum number of cases in a suite. More are taken for a mistake in the file.
const CASES_MAX: usize = 10_000;
/// Maximum number of runs in one round, because all are planned before the first one starts.
const RUNS_MAX: usize = 100_000;

/// A suite file that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DefinitionError {
    /// There is no such suite.
    #[error("unknown suite {name:?}\nhint: smoke, nightly, or a TOML file")]
    Unknown {
        /// The given name.
        name: String,
    },
    /// The file cannot be read.
    #[error("cannot read {path}: {source}")]
    Read {
        /// The path of the file.
        path: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The file has invalid content.
    #[error("{path}: {reason}")]
    Malformed {
        /// The path of the file.
        path: String,
        /// The mistake, with line and column.
        reason: String,
    },
}

/// A suite.
#[derive(Debug)]
pub struct Suite {
    /// Its name, which is also the name of its results folder.
    pub(super) name: String,
    pub about: String,
    pub(super) is_built_in: bool,
    /// Number of times that an invalid run is repeated with the same inputs.
    pub(super) reruns: u32,
    /// Number of clusters that the in-process search of the store simulates.
    pub(super) explore: u64,
    /// The share of a budget that this search takes, in place of that number.
    pub(super) explore_percent: Option<u8>,
    /// Whether no further case starts after a finding that is not accepted.
    pub(super) stop_at_failure: bool,
    /// Whether the suite watches all lines of the store, and not only the changed ones.
    pub(super) every_line: bool,
    /// The requirements that the suite waives, as `--waive` does.
    pub(super) waive: Vec<String>,
    /// All cases, in the order of the file.
    pub(super) cases: Vec<Case>,
}

/// One cell of the matrix.
#[derive(Debug, Clone)]
pub(super) struct Case {
    /// The form in which suite runs store the case, and by which they detect that it has changed.
    pub(super) record: CaseRecord,
    pub(super) spec: RunSpec,
}

impl Case {
    /// Fails if its arguments are not those of a run.
    pub(super) fn new(mut record: CaseRecord) -> Result<Case, BadUsage> {
        let has_scenario = record.has_option("scenario");
        let workload = format!("--workload={}", record.workload);
        let faults = (!has_scenario).then(|| format!("--faults={}", record.faults));
        let words = [workload].into_iter().chain(faults).chain(record.arguments.iter().cloned());
        let spec = RunSpec::from_words(words)?;
        record.digest = digest(&spec)?;
        Ok(Case { spec, record })
    }
}

/// Changes with what a run tests, but not with comments, the places of files, or the tested program.
fn digest(spec: &RunSpec) -> Result<String, BadUsage> {
    let scenario = spec.scenario.as_deref().map(Scenario::read).transpose();
    let steps = scenario.map_err(|error| BadUsage(error.to_string()))?.map(|it| it.steps);
    // Defaults are left out, so that a new option of Breakwater changes no digest.
    let (options, defaults) = (spec.recorded(), RunSpec::default().recorded());
    let options = options
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, value)| is_defining(name) && defaults.get(name) != Some(value));
    let text = serde_json::json!([Vec::from_iter(options), steps]).to_string();
    // The newer program is no part of the test, but the upgrade is.
    let upgrade = if spec.upgrade_to.is_some() { " with an upgrade" } else { "" };
    Ok(format!("{:016x}", stream_seed(0, &(text + upgrade))))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct File {
    #[serde(default)]
    about: String,
    #[serde(default = "default_reruns")]
    reruns: u32,
    #[serde(default)]
    explore: u64,
    explore_percent: Option<u8>,
    #[serde(default)]
    stop_at_failure: bool,
    #[serde(default)]
    every_line: bool,
    #[serde(default, deserialize_with = "waivers")]
    waive: Vec<String>,
    #[serde(default)]
    options: BTreeMap<String, Value>,
    matrix: Vec<Matrix>,
}

fn waivers<'de, D: serde::Deserializer<'de>>(names: D) -> Result<Vec<String>, D::Error> {
    let parse = |name: &String| parse_waiver(name).map_err(serde::de::Error::custom);
    Vec::deserialize(names)?.iter().map(parse).collect()
}

/// All combinations of workloads, entries of faults, and sets of options.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Matrix {
    workloads: Vec<String>,
    faults: Vec<String>,
    #[serde(default = "default_seeds")]
    seeds: u32,
    #[serde(default = "default_options")]
    options: Vec<BTreeMap<String, Value>>,
}

fn default_reruns() -> u32 {
    2
}

fn default_seeds() -> u32 {
    1
}

fn default_options() -> Vec<BTreeMap<String, Value>> {
    vec![BTreeMap::new()]
}

/// Loads a built-in suite by its name, or reads a file.
pub fn load(name: &str) -> Result<Suite, DefinitionError> {
    if let Some(built_in) = BUILT_IN.iter().find(|built_in| built_in.name == name) {
        return Ok(Suite { is_built_in: true, ..parse(name, name, built_in.text)? });
    }
    let path = Path::new(name);
    if path.extension().is_none() && !path.exists() {
        return Err(DefinitionError::Unknown { name: name.to_owned() });
    }
    let text = systems::read_text(path)
        .map_err(|source| DefinitionError::Read { path: name.to_owned(), source })?;
    parse(&name_of(name), name, &text)
}

/// Like [`load`], for a suite that is to run on the system of `--adapter`.
pub(super) fn load_for_adapter(name: &str) -> Result<Suite, DefinitionError> {
    let suite = match name {
        "smoke" => Suite { is_built_in: true, ..parse(name, name, SMOKE_OF_ADAPTERS)? },
        _ => load(name)?,
    };
    Ok(Suite { explore: 0, ..suite })
}

/// The name of the suite that the argument of `suite` selects: `ci` for `tests/ci.toml`.
pub fn name_of(argument: &str) -> String {
    Path::new(argument).file_stem().map_or("suite".into(), |stem| stem.to_string_lossy().into())
}

/// The absolute path of a file that a suite names, if it exists relative to the suite's file.
fn beside(suite: &Path, file: &str) -> Option<PathBuf> {
    std::path::absolute(suite.parent()?.join(file)).ok().filter(|path| path.is_file())
}

fn parse(name: &str, path: &str, text: &str) -> Result<Suite, DefinitionError> {
    let malformed = |reason: String| DefinitionError::Malformed { path: path.to_owned(), reason };
    let file: File = systems::from_bounded_toml(text)
        .map_err(|error| malformed(error.to_string().trim_end().to_owned()))?;
    let size = |it: &Matrix| it.workloads.len() * it.faults.len() * it.options.len();
    let count: usize = file.matrix.iter().map(size).sum();
    if !(1..=CASES_MAX).contains(&count) {
        return Err(malformed(format!(
            "matrix: expected 1 to a maximum of {CASES_MAX} cases, got {count}"
        )));
    }
    if let Some(position) = file.matrix.iter().position(|it| size(it) == 0) {
        return Err(malformed(format!(
            "matrix number {} has no case, because one of its lists is empty; delete it, or write \
             `options = [{{}}]` for a case without options",
            position + 1
        )));
    }
    let runs: usize = file.matrix.iter().map(|it| size(it) * it.seeds as usize).sum();
    if runs > RUNS_MAX {
        return Err(malformed(format!(
            "matrix.seeds: all cases together have {runs} seeds, which is above the maximum of {RUNS_MAX}"
        )));
    }
    if file.explore_percent.is_some_and(|it| it > 90 || file.explore == 0) {
        return Err(malformed("explore-percent: expected at most 90, beside `explore`".to_owned()));
    }
    let (mut cases, mut ids) = (Vec::new(), BTreeSet::new());
    for matrix in &file.matrix {
        for workload in &matrix.workloads {
            for faults in &matrix.faults {
                for own in &matrix.options {
                    // Limits add to those of the suite, and are no part of the name of a case.
                    let mut own = own.clone();
                    let limits = BTreeMap::from_iter(own.remove_entry(LIMIT));
                    let name = match own.remove("name") {
                        Some(Value::String(name)) => Some(name),
                        Some(other) => {
                            return Err(malformed(format!("the name {other} is no text")));
                        }
                        None => None,
                    };
                    let mut options = file.options.clone();
                    options.extend(own.clone());
                    for name in ["adapter", "scenario"] {
                        // Released suites find a scenario in the working directory or among the built-in scenarios.
                        if let Some(Value::String(file)) = options.get_mut(name)
                            && (name == "adapter" || Scenario::read(file.as_ref()).is_err())
                            && let Some(found) = beside(Path::new(path), file)
                        {
                            *file = found.display().to_string();
                        }
                    }
                    let mut arguments = table_arguments(&options).map_err(malformed)?;
                    arguments.extend(table_arguments(&limits).map_err(malformed)?);
                    let own = name
                        .map_or_else(|| table_arguments(&own), |it| Ok(vec![it]))
                        .map_err(malformed)?;
                    let case = CaseRecord::new(workload, faults, &own, arguments, matrix.seeds);
                    if !ids.insert(case.id.clone()) {
                        return Err(malformed(format!("the case {} occurs twice", case.id)));
                    }
                    cases.push(case);
                }
            }
        }
    }
    let case = |record: CaseRecord| {
        let id = record.id.clone();
        Case::new(record).map_err(|BadUsage(reason)| malformed(format!("the case {id}: {reason}")))
    };
    let cases = cases.into_iter().map(case).collect::<Result<_, _>>()?;
    Ok(Suite {
        name: name.to_owned(),
        about: file.about,
        is_built_in: false,
        reruns: file.reruns,
        explore: file.explore,
        explore_percent: file.explore_percent,
        stop_at_failure: file.stop_at_failure,
        every_line: file.every_line,
        waive: file.waive,
        cases,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_matrix_without_cases_is_refused() {
        let matrix = "[[matrix]]\nworkloads = ['set']\nfaults = ['kill']\n";
        let refused = parse("try", "try.toml", &format!("{matrix}{matrix}options = []")).err();
        assert!(refused.unwrap().to_string().contains("matrix number 2 has no case"));
    }

    #[test]
    fn a_case_changes_with_what_its_files_test_but_not_with_their_comments_or_places() {
        let digest = |step: &str, options: &str| {
            let folder = tempfile::tempdir().unwrap();
            let scenario = format!("format = 1\n[[step]]\nat = '1s'\nfault = 'kill'\n{step}");
            let adapter = format!(
                "format = 2\n[node]\nstart = ['true']\n[client]\nprotocol = 'redis'\n[options]\n{options}"
            );
            let arguments = [("scenario", scenario), ("adapter", adapter)].map(|(name, text)| {
                let file = folder.path().join(format!("{name}.toml"));
                std::fs::write(&file, text).unwrap();
                format!("--{name}={}", file.display())
            });
            Case::new(CaseRecord::new("set", "none", &[], arguments.into(), 1))
                .unwrap()
                .record
                .digest
        };
        let usual = digest("for = '2s'", "");
        assert_eq!(digest("for = '2s' # long enough", "# none"), usual);
        assert_ne!(digest("for = '1s'", ""), usual);
        assert_ne!(digest("for = '2s'", "time-limit = '5s'"), usual);
    }

    #[test]
    fn a_case_changes_with_an_upgrade_but_not_with_the_newer_program() {
        let digest = |newer: Option<&str>| {
            digest(&RunSpec { upgrade_to: newer.map(Into::into), ..RunSpec::default() }).unwrap()
        };
        assert_eq!(digest(Some("v2")), digest(Some("v3")));
        assert_ne!(digest(Some("v2")), digest(None));
    }

    #[test]
    fn a_matrix_is_multiplied_out() {
        let text = r#"
            [options]
            nodes = 3
            [[matrix]]
            workloads = ["register", "set"]
            faults = ["kill", "partition,pause"]
            options = [{}, { shards = 2, keep-quorum = true, hold = false }]
            seeds = 4
        "#;
        let suite = parse("try", "try.toml", text).unwrap();
        let ids: Vec<&str> = suite.cases.iter().map(|case| case.record.id.as_str()).collect();
        assert_eq!(ids.len(), 8);
        assert_eq!(ids[0], "register kill");
        assert_eq!(ids[3], "register partition,pause --keep-quorum --shards=2");
        let last = &suite.cases[7].record;
        assert_eq!(last.arguments, ["--keep-quorum", "--nodes=3", "--shards=2"]);
        assert_eq!((last.seeds, suite.reruns), (4, 2));
    }

    #[test]
    fn the_limits_of_a_case_add_to_those_of_the_suite_and_leave_its_name() {
        let text = "options.limit = ['failover under 2s']\n\
                    [[matrix]]\nworkloads = ['set']\nfaults = ['kill']\n\
                    options = [{ nodes = 3, limit = 'recovery under 5s' }]";
        let case = parse("try", "try.toml", text).unwrap().cases.remove(0);
        assert_eq!(case.record.id, "set kill --nodes=3");
        let limits = Vec::from_iter(case.spec.limits.iter().map(ToString::to_string));
        assert_eq!(limits, ["failover under 2s", "recovery under 5s"]);
    }

    #[test]
    fn an_adapter_is_found_beside_the_suite_before_the_working_directory() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("try.toml");
        let text = "options = { adapter = 'mine.toml' }\n\
                    [[matrix]]\nworkloads = ['set']\nfaults = ['kill']";
        std::fs::write(&file, text).unwrap();
        let case = || load(file.to_str().unwrap()).unwrap().cases.remove(0);
        assert_eq!(case().spec.adapter, Some("mine.toml".into()));
        let adapter = folder.path().join("mine.toml");
        std::fs::write(&adapter, "").unwrap();
        assert_eq!(case().spec.adapter, Some(adapter));
    }

    #[test]
    fn what_makes_no_sense_is_refused_with_its_place() {
        let refused = |text: &str| parse("try", "try.toml", text).unwrap_err().to_string();
        assert!(refused("matrix = []").contains("expected 1 to"), "{}", refused("matrix = []"));
        assert!(refused("[[matrix]]\nworkload = []").contains("line 2"));
        let twice = "[[matrix]]\nworkloads = ['a', 'a']\nfaults = ['kill']";
        let typo = "options = { nodez = 3 }\n[[matrix]]\nworkloads = ['set']\nfaults = ['kill']";
        assert!(refused(typo).contains("set kill: unexpected argument '--nodez'"));
        assert!(refused(twice).contains("a kill occurs twice"));
        let names = Vec::from_iter((0..300).map(|it| it.to_string()));
        let wide = format!("[[matrix]]\nworkloads = {names:?}\nfaults = {names:?}");
        assert!(refused(&wide).contains("maximum of 10000 cases, got 90000"));
        let deep = format!("[[matrix]]\nworkloads = {names:?}\nfaults = ['kill']\nseeds = 1000");
        assert!(refused(&deep).contains("300000 seeds, which is above the maximum of 100000"));
        assert!(load("nosuch").unwrap_err().to_string().contains("unknown suite"));
        assert!(
            load("nosuch.toml").unwrap_err().to_string().starts_with("cannot read nosuch.toml")
        );
    }

    #[test]
    fn every_case_of_the_built_in_suites_is_a_run_that_can_be_made() {
        for BuiltInSuite { name, .. } in BUILT_IN {
            for case in load(name).unwrap().cases {
                if let Err(error) = runner::run::prepare::resolved::ResolvedRun::resolve(case.spec)
                {
                    panic!("{}: {}", case.record.id, error.0);
                }
            }
        }
    }
}
