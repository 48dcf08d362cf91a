//! A test that keeps the imports inside the big crates from pointing upwards. `ARCHITECTURE.md` draws
//! the layers; Cargo keeps the order between crates.

use std::path::Path;

use campaign::executor::file_tree::files_below;

/// The layers inside a folder, from the top. The modules of one layer may import each other.
struct Inner {
    /// The folder with the root of its crate.
    source: &'static str,
    /// Its path in that crate.
    parent: &'static [&'static str],
    layers: &'static [&'static [&'static str]],
}

const INNER: [Inner; 5] = [
    Inner {
        source: "campaign/src",
        parent: &[],
        layers: &[
            &["embedded"],
            &["search"],
            &["suites"],
            &["crash_points"],
            &["scheduling"],
            &["comparison", "archive"],
            &["render"],
            &["evaluation"],
            &["explain"],
            &["grouping"],
            &["outcome"],
            &["acceptance"],
            &["executor"],
        ],
    },
    Inner {
        source: "runner/src",
        parent: &[],
        layers: &[
            &["embedded"],
            &["run"],
            &["scenario"],
            &["failure"],
            &["node_journal"],
            &["bundled"],
            &["host"],
            &["user_file"],
            &["usage"],
        ],
    },
    Inner {
        source: "runner/src",
        parent: &["run"],
        layers: &[
            &["start"],
            &["simulation"],
            &["finished"],
            &["run_info"],
            &["story"],
            &["recorded", "detection"],
            &["phases"],
            &["judging"],
            &["watchers"],
            &["load"],
            &["nodes"],
            &["records"],
            &["process"],
            &["prepare"],
            &["combined"],
            &["load_source"],
            &["fail_fast"],
            &["logs"],
            &["read_only"],
            &["spec"],
            &["command_line"],
        ],
    },
    Inner {
        source: "campaign/src",
        parent: &["search"],
        layers: &[
            &["start", "confirm", "merge", "spec"],
            &["driver"],
            &["hunted", "exploration"],
            &["source"],
            &["archive"],
            &["page", "summary"],
            &["status", "untried"],
            &["state"],
            &["corpus", "draw", "first_start", "preflight", "strategy", "timeouts"],
            &["chain", "coverage", "load", "mixed", "plan", "sites", "steering"],
            &["places", "space", "trial"],
            &["basics", "behaviour", "function_coverage", "measured", "scope", "switches"],
        ],
    },
    Inner {
        source: "systems/src",
        parent: &[],
        layers: &[
            &["plain_etcd"],
            &["registry"],
            &["command", "adapted", "adapter_file", "own_load"],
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
                "start_script",
                "traits",
            ],
        ],
    },
];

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
    let is_code = |line: &&str| !line.trim_start().starts_with("//");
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

fn module_of(file: &Path) -> Vec<String> {
    let path = file.with_extension("");
    path.iter()
        .filter(|part| *part != "mod")
        .map(|part| part.to_string_lossy().into_owned())
        .collect()
}

#[test]
fn no_import_points_upwards() {
    let mut found = Vec::new();
    for Inner { source, parent, layers } in INNER {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(source);
        let layer = |path: &[String]| {
            let name = path.get(parent.len()).filter(|_| path[..parent.len()] == *parent)?;
            layers.iter().position(|modules| modules.contains(&name.as_str()))
        };
        for file in files_below(&root.join(parent.join("/")), usize::MAX).unwrap() {
            let module = module_of(file.strip_prefix(&root).unwrap());
            let is_exempt = module == parent
                || module
                    .iter()
                    .any(|part| part == "lib" || part == "stored" || part.ends_with("tests"));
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
    let seen = |file: &str, source: &str| {
        Vec::from_iter(paths(&module_of(Path::new(file)), source).iter().map(|it| it.join("::")))
    };
    assert_eq!(seen("run/mod.rs", "use crate::{a::b, c::{d, e::f}};"), ["a::b", "c::d", "c::e::f"]);
    assert_eq!(seen("run/a/b.rs", "fn f() { super::super::c::d() }"), ["run::c::d"]);
    assert_eq!(seen("run/a.rs", "use super::b;\nmod tests { use super::*; }"), ["run::b"]);
}

#[test]
fn the_architecture_page_has_these_layers() {
    let page = include_str!("../../ARCHITECTURE.md");
    let (_, picture) = page.split_once("## Layers").expect("the page has this heading");
    for Inner { layers, .. } in &INNER[..3] {
        let modules = layers.concat().into_iter().filter(|module| *module != "embedded");
        let places = Vec::from_iter(modules.filter_map(|it| picture.find(&format!(" {it}  "))));
        assert!(places.len() >= 3 && places.is_sorted(), "{layers:?}: {places:?}");
    }
}
