//! `list`: prints tables of workloads, faults, systems and so on.

use std::path::Path;

use clap::{Args, ValueEnum};
use nemesis::fault::{ClusterShape, FAULTS, FaultKind, fault_kind};
use report::exit_code::Tally;
use runner::bundled::{BundledScenario, SCENARIOS, scenario};
use runner::run::spec::DEFAULT_SYSTEM;
use runner::scenario::Scenario;
use runner::usage::{BadUsage, unknown_name_error};
use systems::{MISSING_SYSTEMS, SYSTEMS, SystemEntry, system};

/// Options of `list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// The table to list.
    #[arg(value_enum)]
    table: Table,
    /// One row, in full: `list faults kill`.
    name: Option<String>,
}

/// A table that can be listed.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Table {
    /// Operations of the clients, for --workload.
    Workloads,
    /// Faults, for --faults.
    Faults,
    /// Systems under test, for --system.
    Systems,
    /// Defects that can be planted in the store, for --bug.
    Bugs,
    /// Setup parameters of the store and of etcd, for --setup.
    Setups,
    /// Models for `check --model`, with the properties of each.
    Models,
    /// Properties, for `check --property`.
    Properties,
    /// Built-in scenarios, for --scenario.
    Scenarios,
}

/// The rows of the built-in store, each a name and a text. A build without the store has none.
#[derive(Debug, Default)]
pub struct StoreRows {
    pub bugs: Vec<(String, String)>,
    pub parameters: Vec<(String, String)>,
}

pub fn run(args: &ListArgs, store: StoreRows) -> anyhow::Result<Tally> {
    platform::output::result(&list(args.table, args.name.as_deref(), store)?);
    Ok(Tally::single_success())
}

/// A table with one line for each row, or the full description of one row.
///
/// # Errors
/// Fails if the table has no row of this name.
pub fn list(table: Table, name: Option<&str>, store: StoreRows) -> Result<String, BadUsage> {
    let mut rows = rows(table, store);
    let Some(name) = name else {
        if matches!(table, Table::Workloads | Table::Faults) {
            rows.iter_mut().for_each(|(_, about)| *about = first_sentence(about).to_owned());
        }
        return Ok(columns(&rows));
    };
    let Some((name, about)) = rows.iter().find(|(known, _)| known == name) else {
        return Err(unknown_name_error("name", name, rows.iter().map(|(known, _)| known.as_str())));
    };
    let more = match table {
        Table::Faults => fault_kind(name).map_or(String::new(), fault_page),
        Table::Systems => system(name).map_or(String::new(), system_page),
        Table::Scenarios => {
            scenario(Path::new(name)).map_or(String::new(), |text| format!("\n{text}"))
        }
        _ => String::new(),
    };
    Ok(format!("{name}\n{}\n{more}", wrapped(about)))
}

fn first_sentence(text: &str) -> &str {
    text.find(". ").map_or(text, |end| &text[..=end])
}

/// Wraps text at 100 characters, except in longer words.
fn wrapped(text: &str) -> String {
    const WIDTH: usize = 100;
    let mut lines = String::new();
    let mut width = 0;
    for word in text.split(' ') {
        let length = word.chars().count();
        if width > 0 && width + 1 + length > WIDTH {
            lines.push('\n');
            width = 0;
        } else if width > 0 {
            lines.push(' ');
            width += 1;
        }
        lines.push_str(word);
        width += length;
    }
    lines
}

fn rows(table: Table, store: StoreRows) -> Vec<(String, String)> {
    match table {
        Table::Workloads => workloads::registry::WORKLOADS
            .iter()
            .map(|workload| (workload.name.to_owned(), workload.about.to_owned()))
            .collect(),
        Table::Faults => {
            FAULTS.iter().map(|kind| (kind.name.to_owned(), kind.about.to_owned())).collect()
        }
        Table::Systems => {
            let here = SYSTEMS.iter().map(|system| (system.name.to_owned(), about_system(system)));
            let left_out = MISSING_SYSTEMS.iter().map(|(name, feature)| {
                (name.to_string(), format!("[built without it; it needs --features {feature}]"))
            });
            here.chain(left_out).collect()
        }
        Table::Models => check::models(),
        Table::Properties => check::properties(),
        Table::Bugs => store.bugs,
        Table::Setups => SYSTEMS.iter().flat_map(parameters).chain(store.parameters).collect(),
        Table::Scenarios => SCENARIOS
            .iter()
            .map(|bundled| (bundled.name.to_owned(), about_scenario(bundled)))
            .collect(),
    }
}

/// The parameters of a system's `--setup`. Those of the default system are listed under `run`.
fn parameters(system: &SystemEntry) -> Vec<(String, String)> {
    let owner = if system.name == DEFAULT_SYSTEM { "run" } else { system.name };
    let adapter_file = systems::adapter_file(system.name).unwrap_or_default();
    adapter_file.parameters().iter().map(|parameter| parameter.row(owner)).collect()
}

fn about_scenario(bundled: &BundledScenario) -> String {
    Scenario::read(Path::new(bundled.name)).map_or(String::new(), |scenario| scenario.about)
}

/// A description of the system, and whether it is installed.
fn about_system(system: &SystemEntry) -> String {
    let here = match (system.version)() {
        Ok(version) if version.is_empty() => format!("installed: {}", runner::host::commit()),
        Ok(version) => format!("installed: {version}"),
        Err(_) => format!("not installed; {}", system.install),
    };
    format!("{} [{here}]", system.about)
}

fn columns(rows: &[(String, String)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    rows.iter().map(|(name, about)| format!("{name:width$}  {about}\n")).collect()
}

/// The help of a kind of fault, and the names of its variants for a cluster of five nodes.
fn fault_page(kind: &FaultKind) -> String {
    let mut variants: Vec<String> = Vec::new();
    for variant in
        nemesis::faults::step_variants(kind, ClusterShape { nodes: 5, keep_quorum: false })
    {
        let name = variant.variant();
        if !variants.contains(&name) {
            variants.push(name);
        }
    }
    let help: Vec<String> = kind.help.lines().map(wrapped).collect();
    let variants = wrapped(&format!("Variants (5 nodes): {}", variants.join("; ")));
    format!("\n{}\n{variants}\n", help.join("\n"))
}

/// The workloads and settings of a system.
fn system_page(system: &SystemEntry) -> String {
    let offered = workloads::registry::WORKLOADS
        .iter()
        .filter(|workload| system.interfaces.contains(&workload.interface));
    let offered = offered.map(|workload| workload.name).collect::<Vec<_>>().join(", ");
    let settings: String = system
        .settings
        .iter()
        .map(|setting| {
            format!("  {}={}  {}\n", setting.name, setting.values.join("|"), setting.about)
        })
        .collect();
    let mut page = format!("\nWorkloads: {offered}\n");
    if !system.least_version.is_empty() {
        page.push_str(&format!("Minimum version: {}\n", system.least_version));
    }
    if !settings.is_empty() {
        page.push_str(&format!("\nSettings (the first value is the default):\n{settings}"));
    }
    page
}
