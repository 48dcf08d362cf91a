//! Scenarios and an example adapter that are built into the harness, so that an installed harness
//! has them too.
//!
//! They are found by name (`cut-off-leader`) or by their path in the checkout, unless a file with
//! that path exists.

use std::io;
use std::path::{Path, PathBuf};

use platform::output;
use report::files;

/// A built-in scenario.
pub struct BundledScenario {
    pub name: &'static str,
    pub text: &'static str,
}

macro_rules! scenarios {
    ($($name:literal)*) => {
        &[$(BundledScenario {
            name: $name,
            text: include_str!(concat!("../../scenarios/", $name, ".toml")),
        }),*]
    };
}

/// All built-in scenarios, in the order of their names.
pub const SCENARIOS: &[BundledScenario] = scenarios! {
    "chained"
    "constrained-election"
    "cut-off-leader"
    "cut-off-leader-long"
    "drifting-lease"
    "kill-all"
    "last-copy"
    "leader-kills"
    "leader-partitions"
    "lost-copy"
    "lost-log"
    "missed-member"
    "power-loss-all"
    "quorum-loss"
    "spread-damage"
};

/// Name of the example adapter, a store in Python, and its path in the checkout.
const EXAMPLE: [&str; 2] = ["python-example", "harness/examples/adapter/adapter.toml"];
/// The name of the adapter file among the files of the example.
pub const ADAPTER_FILE_NAME: &str = "adapter.toml";
const ADAPTER_FILE: &str = include_str!("../../examples/adapter/adapter.toml");
const STORE: &str = include_str!("../../examples/adapter/store.py");
/// The value of `client.run` in [`ADAPTER_FILE`].
const PYTHON_CLIENT: &str = r#"["python3", "{{ here }}/client.py"]"#;
/// JSON schemas for editors, which the tests in `schemas.rs` generate.
pub const SCHEMAS: [(&str, &str); 3] = [
    ("schemas/description.json", include_str!("../../schemas/description.json")),
    ("schemas/scenario.json", include_str!("../../schemas/scenario.json")),
    ("schemas/suite.json", include_str!("../../schemas/suite.json")),
];

const CARGO_MANIFEST: &str = r#"[package]
name = "client"
edition = "2024"

[[bin]]
name = "client"
path = "client.rs"

[dependencies]
serde_json = "1"

# This package is no member of a workspace around it.
[workspace]
"#;

/// The language of the example's client program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    Python,
    Go,
    Rust,
}

impl Language {
    /// The command that builds the client program in its folder.
    pub fn build_command(self) -> Option<&'static str> {
        match self {
            Language::Python => None,
            Language::Go => Some("go build client.go"),
            Language::Rust => Some("cargo build --target-dir target"),
        }
    }
}

/// The names and texts of the example's files.
pub fn example_files(language: Language) -> Vec<(&'static str, String)> {
    let (run, client): (&str, &[(&str, &str)]) = match language {
        Language::Python => (
            PYTHON_CLIENT,
            &[
                ("client.py", include_str!("../../examples/adapter/client.py")),
                (
                    "breakwater_client.py",
                    include_str!("../../examples/adapter/breakwater_client.py"),
                ),
            ],
        ),
        Language::Go => (
            r#"["{{ here }}/client"]"#,
            &[("client.go", include_str!("../../examples/adapter/client.go"))],
        ),
        Language::Rust => (
            r#"["{{ here }}/target/debug/client"]"#,
            &[
                ("client.rs", include_str!("../../examples/adapter/client.rs")),
                ("Cargo.toml", CARGO_MANIFEST),
            ],
        ),
    };
    let mut files = vec![(
        ADAPTER_FILE_NAME,
        ADAPTER_FILE.replace(PYTHON_CLIENT, run).replace("../../schemas", "./schemas"),
    )];
    files.extend(client.iter().map(|&(name, text)| (name, text.to_owned())));
    files.push(("store.py", STORE.to_owned()));
    files
}

/// The text of a built-in scenario, by its name or its path in the checkout.
pub fn scenario(path: &Path) -> Option<&'static str> {
    let given = path.to_str()?;
    let name = match given.strip_prefix("harness/scenarios/") {
        Some(file) => file.strip_suffix(".toml")?,
        None => given,
    };
    SCENARIOS.iter().find(|scenario| scenario.name == name).map(|scenario| scenario.text)
}

/// The path of an adapter file. The built-in example is first written to a folder in `results`,
/// because its programs must be files.
pub fn resolve_adapter_path(path: &Path, results: &Path) -> io::Result<PathBuf> {
    if path.exists() || !EXAMPLE.iter().any(|known| path == Path::new(known)) {
        return Ok(path.to_owned());
    }
    let folder = results.join(EXAMPLE[0]);
    std::fs::create_dir_all(&folder)?;
    for (name, text) in example_files(Language::Python) {
        let path = folder.join(name);
        match std::fs::read(&path) {
            Ok(old) if old == text.as_bytes() => {}
            Ok(_) => output::note(&format!(
                "warning: {} differs from the built-in example, and is used as it is\n\
                 hint: delete the file to get the built-in one",
                path.display()
            )),
            // Other runs may be reading the file.
            Err(_) => files::write_atomically(&path, text.as_bytes()).map_err(io::Error::other)?,
        }
    }
    Ok(folder.join(ADAPTER_FILE_NAME))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Scenario;

    #[test]
    fn every_scenario_of_the_checkout_is_bundled_and_can_be_read() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios");
        let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        let mut names: Vec<String> =
            files.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned()).collect();
        names.sort();
        assert_eq!(SCENARIOS.iter().map(|it| it.name).collect::<Vec<_>>(), names);
        for name in names {
            let path = format!("harness/scenarios/{name}.toml");
            let by_path = Scenario::read(Path::new(&path)).unwrap();
            assert_eq!(Scenario::read(Path::new(&name)).unwrap(), by_path);
        }
    }

    #[test]
    fn the_example_is_written_where_it_can_be_run_and_other_paths_stay() {
        let results = tempfile::tempdir().unwrap();
        for known in EXAMPLE {
            let path = resolve_adapter_path(Path::new(known), results.path()).unwrap();
            assert!(path.with_file_name("client.py").is_file());
            // Reading looks for the client's program, and this machine may have no Python.
            let text = std::fs::read_to_string(&path).unwrap().replace("python3", "sh");
            let copy = path.with_file_name("without-python.toml");
            std::fs::write(&copy, text).unwrap();
            systems::Adapter::read(&copy).unwrap();
        }
        let other = Path::new("my/adapter.toml");
        assert_eq!(resolve_adapter_path(other, results.path()).unwrap(), other);
    }
}
