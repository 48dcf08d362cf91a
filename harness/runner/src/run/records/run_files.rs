//! The names of the files that a run writes into its folder, and which of them may be shared.

use std::path::Path;

use clap::ValueEnum;
use record::commands;

/// The kinds of file that may contain secrets although no program has printed one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Private {
    /// The command lines, variables and configuration files of nodes, and the bug reports that have them
    Configuration,
    /// The absolute paths of this machine, and the values of settings that have only one
    Paths,
    /// The programs and files that failed simulated runs have read, and their system calls; implies `paths`
    MachineFiles,
    /// Packet captures
    Packets,
    /// The data directories and temporary files of nodes
    NodeData,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunFile {
    /// A report, history, scenario or printed log.
    Printed,
    Private(Private),
    /// A file that is of no use on another machine.
    Internal,
}

const PRINTED: [&str; 30] = [
    "clients.log",
    commands::FILE,
    report::checklist::CONTROL_FILE,
    "control-history.jsonl",
    "costs.json",
    report::recorded_run::DISK_WAS_TOO_FULL,
    "facts.json",
    "failures.json",
    "history.jsonl",
    "junit.xml",
    "latency.hlog",
    "load.json",
    "log-arrivals.jsonl",
    "model.jq",
    "node-checks.json",
    crate::node_journal::FILE,
    "node-failures.json",
    "output.txt",
    "report.html",
    resources::FILE,
    "results.json",
    "roles.jsonl",
    "run.json",
    "scenario.toml",
    "schedule.jsonl",
    "shrunk.toml",
    "trace.json",
    "why.txt",
    "workload.json",
    "world.json",
];
const INTERNAL: [&str; 10] = [
    report::file_record::EARLY_CHECKSUMS,
    "compose.toml",
    "events.json",
    "halted.json",
    "inside-compose.toml",
    "inside.json",
    "inside.toml",
    super::NODE_NOTES,
    "running.json",
    "waiting.txt",
];

/// Whether `name` is that of a temporary file, such as `.run.json.4711`, which a kill has left behind.
fn is_half_written(name: &str) -> bool {
    let parts = name.strip_prefix('.').and_then(|name| name.rsplit_once('.'));
    parts.is_some_and(|(name, process)| {
        process.parse::<u32>().is_ok() && kind(name.as_ref()).is_some()
    })
}

/// The kind of the file with the path `name` in the folder of a run. `None` if no run writes such a file.
pub fn kind(name: &Path) -> Option<RunFile> {
    let name = super::own_files::usual_name(name);
    let parts = Vec::from_iter(name.iter().map(|part| part.to_str().unwrap_or_default()));
    Some(match parts[..] {
        [name] if PRINTED.contains(&name) => RunFile::Printed,
        ["nodes", _, "log"]
        | ["assertions", _, "sdk.jsonl"]
        | ["workloads", _, "workload.json" | "model.jq"] => RunFile::Printed,
        ["assertions", name] if name.ends_with(".jsonl") => RunFile::Printed,
        [commands::FOLDER, name] if name.ends_with(".stdout") || name.ends_with(".stderr") => {
            RunFile::Printed
        }
        // `calls.log` and `variables.json` have hashes, from which a short secret can be recovered.
        [super::KEPT_FILES | tracer::CALLS | "variables.json"] => {
            RunFile::Private(Private::MachineFiles)
        }
        ["nodes", _, systems::start_script::FILE] => RunFile::Private(Private::Configuration),
        [super::machine_paths::FILE] => RunFile::Private(Private::Paths),
        [tracer::events::PACKETS] => RunFile::Private(Private::Packets),
        ["nodes", _, "data" | "tmp" | "disk" | "backing"] => RunFile::Private(Private::NodeData),
        [name] if INTERNAL.contains(&name) || is_half_written(name) => RunFile::Internal,
        ["nodes", _, "migrated" | "container-files" | "copy-of"]
        | ["nodes" | "workloads"]
        | ["nodes" | "workloads", _]
        | ["assertions" | commands::FOLDER, ..]
        // The commands that explain a run have their own runs in these folders.
        | ["crash-points" | "replays" | "seeds" | "shrink" | "why", ..] => RunFile::Internal,
        _ => return None,
    })
}
