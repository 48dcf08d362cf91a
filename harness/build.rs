//! Puts the git commit and the level of optimisation into the binary, for `run.json` and `bench`.

use std::process::Command;

fn main() {
    let commit = git(&["--short", "HEAD"]).unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=BREAKWATER_COMMIT=git {commit}");
    let level = std::env::var("OPT_LEVEL").unwrap_or_default();
    println!("cargo::rustc-env=BREAKWATER_OPT_LEVEL={level}");
    // Files that do not exist would compile the crate again each time.
    println!("cargo::rerun-if-changed=build.rs");
    // In a linked work tree `.git` is no folder.
    for file in ["HEAD", "logs/HEAD"] {
        if let Some(path) = git(&["--git-path", file]) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("rev-parse").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
