//! Compares small workspaces that the real rustdoc has documented.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

const RELEASED: &str = "
    pub mod run {
        #[derive(Clone)]
        pub struct Options { pub nodes: u8 }
        impl Options { pub fn check(&self) {} }
        mod private { pub struct Token; }
        pub const TOKEN: private::Token = private::Token;
        pub enum World { Real }
        pub trait System { fn start(&self); }
        pub fn run(options: Options) -> i32 { 0 }
    }";

fn api_diff() -> Command {
    Command::new(std::env::var_os("CARGO_BIN_EXE_api-diff").expect("Cargo sets it"))
}

/// Documents a crate `outer` and its dependency `inner`.
fn documented(inner: &str, outer: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a temporary folder");
    fs::write(folder.path().join("inner.rs"), inner).expect("the folder is ours");
    fs::write(folder.path().join("outer.rs"), outer).expect("the folder is ours");
    let script = r#"
        rustc --edition=2024 --crate-type=lib --emit=metadata --out-dir "$0" "$0/inner.rs"
        for name in inner outer; do
            ../../.ci/rustdoc-json --edition=2024 -L "$0" --extern inner -o "$0" "$0/$name.rs"
        done"#;
    let output = Command::new("sh").args(["-ec", script]).arg(folder.path()).output();
    let output = output.expect("sh starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    folder
}

/// The breaks after the released items have moved to another crate, with these replacements.
fn breaks_after_move(replacements: &[(&str, &str)]) -> Vec<String> {
    let moved = RELEASED.replace("Options", "Settings").replace("options", "settings");
    let moved = replacements.iter().fold(moved, |text, (from, to)| text.replace(from, to));
    let outer =
        "mod old { #[doc(hidden)] pub mod run { pub use inner::run::{*, Settings as Options}; } }
        pub use old::*;";
    let folders = [documented("", RELEASED), documented(&moved, outer)];
    let mut command = api_diff();
    let output = command.args(folders.iter().map(TempDir::path)).output().expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

#[test_tiers::tier(ci)]
fn hidden_re_exports_and_additions_are_no_break() {
    let provided_method = ("start(&self);", "start(&self); fn stop(&self) {}");
    assert_eq!(breaks_after_move(&[provided_method, ("Clone", "Clone, Debug")]), [""; 0]);
}

#[test_tiers::tier(ci)]
fn changes_behind_a_re_export_are_found() {
    let breaks = breaks_after_move(&[
        ("Clone", "Debug"),
        ("pub fn check", "fn check"),
        ("pub nodes: u8", "pub nodes: u16, pub rate: u8, private: u8"),
        ("Real", "Real, Sealed"),
        ("start(&self);", "start(&self); fn stop(&self);"),
        ("settings: Settings", "world: World"),
    ]);
    assert_eq!(
        breaks,
        [
            "outer::run::Options: struct no longer exhaustive",
            "outer::run::Options::Clone: impl removed",
            "outer::run::Options::check: function removed",
            "outer::run::Options::nodes: field changed",
            "outer::run::Options::rate: field added",
            "outer::run::System::stop: function added",
            "outer::run::World::Sealed: variant added",
            "outer::run::run: function changed",
        ]
    );
    assert_eq!(breaks_after_move(&[("pub enum", "enum")]), ["outer::run::World: enum removed"]);
}

#[test]
fn a_folder_without_documentation_is_an_error() {
    let empty = tempfile::tempdir().unwrap();
    let output = api_diff().args([empty.path(); 2]).output();
    assert!(!output.unwrap().status.success());
}
