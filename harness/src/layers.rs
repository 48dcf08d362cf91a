//! A test that keeps the imports of this crate from pointing upwards. `ARCHITECTURE.md` draws the layers.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::executor::file_tree::files_below;

/// From the top. A module may import those of later layers only.
const LAYERS: &[&[&str]] = &[
    &["compat", "documents", "layers", "schemas"],
    &["library"],
    &["cli"],
    &["subcommands"],
    &["search", "suites", "crash_points"],
    &["scheduling"],
    &["comparison"],
    &["render"],
    &["evaluation"],
    &["explain"],
    &["grouping"],
    &["outcome"],
    &["acceptance"],
    &["executor"],
    &["run"],
    &["scenario"],
    &["failure"],
    &["bundled", "host", "planted", "usage", "user_file"],
];
/// The layers inside a folder, from the top. The modules of one layer may import each other.
struct Inner {
    /// The folder with the root of its crate.
    source: &'static str,
    /// Its path in that crate.
    parent: &'static [&'static str],
    layers: &'static [&'static [&'static str]],
}

const INNER: [Inner; 3] = [
    Inner {
        source: "src",
        parent: &["run"],
        layers: &[
            &["detection", "finished"],
            &["phases", "judging", "watchers", "load", "nodes"],
            &["prepare", "process", "records", "sealed_world", "spec"],
            &["combined", "fail_fast", "logs", "read_only", "visibility"],
        ],
    },
    Inner {
        source: "src",
        parent: &["search"],
        layers: &[
            &["start", "confirm", "merge", "spec"],
            &["driver"],
            &["hunted", "simulated"],
            &["source"],
            &["benchmark"],
            &["archive"],
            &["page", "summary"],
            &["status", "untried"],
            &["state"],
            &["corpus", "draw", "preflight", "strategy"],
            &["chain", "coverage", "load", "plan", "sites", "steering", "storms"],
            &["places", "space", "trial"],
            &["behaviour", "function_coverage", "measured", "scope", "switches"],
        ],
    },
    Inner {
        source: "systems/src",
        parent: &[],
        layers: &[
            &["plain_etcd"],
            &["registry"],
            &["command", "described", "description", "own_load"],
            &[
                "consul",
                "etcd",
                "galera",
                "nats",
                "omnipaxos",
                "postgres",
                "protocol",
                "rabbitmq",
                "redis",
                "replies",
                "store",
                "zookeeper",
            ],
            &["other_server", "setup", "watching"],
            &[
                "access",
                "admin",
                "background_clients",
                "http",
                "http_date",
                "installed",
                "kept_connections",
                "ordinary_user",
                "outcome",
                "replica",
                "seed",
                "service",
                "settings",
                "traits",
            ],
        ],
    },
];
/// The lines that export released items at their paths. They use none.
const EXPORTS: [&str; 3] = [
    "pub use crate::plain_etcd::{EtcdNodes, version};",
    "pub use crate::compat::cli::*;",
    "pub use crate::compat::run::*;",
];
/// Crates that the root exports.
const CRATES: [&str; 2] = ["simulation", "worlds"];

fn layer(module: &str) -> Option<usize> {
    LAYERS.iter().position(|modules| modules.contains(&module))
}

/// Adds the paths of a `use` tree such as `a::{b, c::d}`, or the one path at the start of a text.
fn add_paths(prefix: &[String], text: &mut &str, paths: &mut Vec<Vec<String>>) {
    let mut path = prefix.to_vec();
    loop {
        let end =
            text.find(|sign: char| !sign.is_alphanumeric() && sign != '_').unwrap_or(text.len());
        path.extend((end > 0).then(|| text[..end].to_owned()));
        *text = &text[end..];
        let Some(rest) = text.strip_prefix("::") else { return paths.push(path) };
        *text = rest;
        if text.starts_with('{') {
            while !text.starts_with('}') {
                *text = text[1..].trim_start();
                add_paths(&path, text, paths);
                *text = &text[text.find([',', '}']).expect("the tree is closed")..];
            }
            *text = &text[1..];
            return;
        }
    }
}

/// The paths in a file that begin with `crate` or `super`, from the root of the crate.
fn paths(module: &[String], source: &str) -> Vec<Vec<String>> {
    let is_code = |line: &&str| !line.trim_start().starts_with("//") && !EXPORTS.contains(line);
    let code: Vec<&str> = source.lines().filter(is_code).collect();
    let code = code.join("\n");
    // Unit tests may use anything.
    let code = code.split("mod tests {").next().unwrap_or_default();
    let starts = code.match_indices("crate::").chain(code.match_indices("super::"));
    let mut paths = Vec::new();
    for (start, _) in starts.filter(|(start, _)| !code[..*start].ends_with([':', '$'])) {
        add_paths(&[], &mut &code[start..], &mut paths);
    }
    let from_root =
        |path: Vec<String>| match path.iter().take_while(|part| *part == "super").count() {
            0 => path[1..].to_vec(),
            up => [&module[..module.len().saturating_sub(up)], &path[up..]].concat(),
        };
    paths.into_iter().map(from_root).collect()
}

/// The faults of the imports in a file.
fn faults(module: &[String], source: &str, released: &BTreeSet<String>) -> Vec<String> {
    let fault = |path: Vec<String>| {
        let target = path.first()?;
        let reason =
            if module[0] != "compat" && released.contains(&path[..path.len().min(2)].join("::")) {
                "is a released path"
            } else if *target == module[0] {
                let is_other_command = target == "subcommands" && path.get(1) != module.get(1);
                is_other_command.then_some("is another subcommand")?
            } else if CRATES.contains(&target.as_str()) || layer(target) > layer(&module[0]) {
                return None;
            } else {
                "is not in a lower layer"
            };
        Some(format!("{} imports {}, which {reason}", module.join("::"), path.join("::")))
    };
    paths(module, source).into_iter().filter_map(fault).collect()
}

/// The items that `compat` adds to the modules `cli` and `run`.
fn released_paths(root: &Path) -> BTreeSet<String> {
    let source = std::fs::read_to_string(root.join("compat/run.rs")).unwrap();
    let modules = source.lines().filter_map(|line| line.strip_prefix("pub mod "));
    let of_run = modules.map(|rest| format!("run::{}", rest.trim_end_matches([' ', '{', ';'])));
    let others =
        ["run::run", "cli::Cli", "cli::Command", "cli::RunArgs", "cli::Table", "cli::World"];
    of_run.chain(others.map(str::to_owned)).collect()
}

fn module_of(file: &Path) -> Vec<String> {
    let path = file.with_extension("");
    path.iter()
        .filter(|part| *part != "mod")
        .map(|part| part.to_string_lossy().into_owned())
        .collect()
}

#[test]
fn no_import_points_upwards() {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src");
    let released = released_paths(&root);
    let mut found = Vec::new();
    let mut checked = 0;
    for file in files_below(&root, usize::MAX).unwrap() {
        let module = module_of(file.strip_prefix(&root).unwrap());
        if file.extension().is_some_and(|extension| extension == "rs")
            // Unit tests may use anything.
            && module.iter().all(|part| part != "tests")
            && !["lib", "main", "bin", "layers"].contains(&module[0].as_str())
        {
            assert!(layer(&module[0]).is_some(), "{} is missing in LAYERS", module[0]);
            found.extend(faults(&module, &std::fs::read_to_string(&file).unwrap(), &released));
            checked += 1;
        }
    }
    assert!(checked > 100 && found.is_empty(), "{checked} files:\n{}", found.join("\n"));
}

#[test]
fn no_import_inside_run_search_and_systems_points_upwards() {
    let mut found = Vec::new();
    for Inner { source, parent, layers } in INNER {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(source);
        let layer = |path: &[String]| {
            let name = path.get(parent.len()).filter(|_| path[..parent.len()] == *parent)?;
            layers.iter().position(|modules| modules.contains(&name.as_str()))
        };
        for file in files_below(&root.join(parent.join("/")), usize::MAX).unwrap() {
            let module = module_of(file.strip_prefix(&root).unwrap());
            let is_exempt =
                module == parent || module.iter().any(|part| part == "lib" || part == "tests");
            if is_exempt || file.extension().is_none_or(|extension| extension != "rs") {
                continue;
            }
            let own = layer(&module).unwrap_or_else(|| panic!("{module:?} is missing in INNER"));
            let mut imports = paths(&module, &std::fs::read_to_string(&file).unwrap());
            imports.retain(|path| layer(path).is_some_and(|other| other < own));
            found.extend(
                imports
                    .iter()
                    .map(|path| format!("{} imports {}", module.join("::"), path.join("::"))),
            );
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn every_form_of_import_is_seen() {
    let released = BTreeSet::from(["run::options".to_owned()]);
    let count =
        |file: &str, source: &str| faults(&module_of(Path::new(file)), source, &released).len();
    assert_eq!(count("run/mod.rs", "use crate::{usage::a, executor::{b, c::d}};"), 2);
    assert_eq!(count("run/a/b.rs", "fn f() { super::super::super::search::hunt() }"), 1);
    assert_eq!(count("search/a.rs", "use crate::suites::b; use crate::run::options::C;"), 2);
    assert_eq!(count("cli/mod.rs", "use crate::compat::cli::Cli; use crate::commands::a;"), 2);
    assert_eq!(count("subcommands/a.rs", "use super::b::c;\nmod tests { use super::*; }"), 1);
    assert_eq!(count("subcommands/a/b.rs", "use super::c; use crate::search::d;"), 0);
}

#[test]
fn the_architecture_page_has_these_layers() {
    let page = include_str!("../../ARCHITECTURE.md");
    let (_, picture) = page.split_once("## Layers").expect("the page has this heading");
    let place = |module: &&str| {
        picture.find(&format!("\n{module} ")).unwrap_or_else(|| panic!("{module} is missing"))
    };
    let firsts: Vec<usize> =
        LAYERS.iter().filter_map(|modules| modules.first()).map(place).collect();
    assert!(firsts.is_sorted(), "{firsts:?}");
}
