//! The list of the files of a run that a site gets. Other files may have passwords, or the data of a node.
//! `calls.log` and `world.json` have hashes of the files that a run has read, from which a short secret can
//! be recovered; so the first is left out, and the hashes are removed from the copy of the second.

use std::path::Path;

use record::commands;

use crate::run::records::recorded_variables;

const FILES: [&str; 28] = [
    "clients.log",
    commands::FILE,
    "costs.json",
    "events.json",
    "facts.json",
    "failures.json",
    "history.jsonl",
    "junit.xml",
    "latency.hlog",
    "load.json",
    "log-arrivals.jsonl",
    "model.jq",
    "node-checks.json",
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
    recorded_variables::FILE,
    "why.txt",
    "workload.json",
    "world.json",
];
/// Earlier releases wrote the translation of a compose file there, with the values of its variables.
const TRANSLATION: &str = "compose.toml";

/// Whether the site gets this file of a run.
pub(super) fn is_exported(run: &Path, file: &Path) -> bool {
    let parts =
        file.strip_prefix(run).unwrap_or(file).iter().map(|part| part.to_str().unwrap_or_default());
    match Vec::from_iter(parts)[..] {
        // The packets have the passwords with which services log in.
        ["trace.pcap"] => {
            ![recorded_variables::FILE, TRANSLATION].iter().any(|name| run.join(name).exists())
        }
        [name] => FILES.contains(&name),
        ["workloads", _, "workload.json" | "model.jq"]
        | ["nodes", _, "log"]
        | ["assertions", _, "sdk.jsonl"] => true,
        ["assertions", name] => name.ends_with(".jsonl"),
        [commands::FOLDER, name] => name.ends_with(".stdout") || name.ends_with(".stderr"),
        _ => false,
    }
}
