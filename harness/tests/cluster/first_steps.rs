//! The first steps of a user: `init`, the tutorial, and the installed program's manuals.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::TestFn;
use crate::binary::{Ended, Skipped, TestFolder};

pub(crate) const TESTS: &[(&str, TestFn)] = &[
    ("first_steps::the_tutorial_works", the_tutorial_works),
    ("first_steps::init_overwrites_nothing", init_overwrites_nothing),
    ("first_steps::the_client_in_go_works", || the_client_works("go", "go")),
    ("first_steps::the_client_in_rust_works", || the_client_works("rust", "cargo")),
    ("first_steps::printed_commands_of_run_work", printed_commands_of_run_work),
    ("first_steps::manuals_have_the_installed_name", manuals_have_the_installed_name),
];

const TUTORIAL: &str = include_str!("../../../docs/tutorial.md");

/// An empty folder for a user, and the program as `breakwater` on the PATH.
struct Installed {
    dir: TestFolder,
}

impl Installed {
    fn new() -> Installed {
        let dir = TestFolder::new();
        for folder in ["bin", "home"] {
            fs::create_dir(dir.path().join(folder)).expect("the folder is ours");
        }
        let link = dir.path().join("bin/breakwater");
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_harness"), link)
            .expect("the folder is ours");
        Installed { dir }
    }

    /// Runs a line in a shell, which must end with this code.
    #[track_caller]
    fn expect(&self, code: i32, line: &str) -> Result<Ended, Skipped> {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = self.dir.command_of(Path::new("bash"), &["-c", line]);
        shell
            .current_dir(self.dir.path().join("home"))
            // The Python of a version manager is a script, which is slow to start.
            .env("PATH", format!("{}/bin:/usr/bin:{path}", self.dir.path().display()))
            .env("CARGO_NET_OFFLINE", "true")
            .env_remove("CARGO_PKG_NAME");
        let ended = self.dir.start_command(shell).wait().unless_skipped()?;
        assert_eq!(ended.code(), Some(code), "{line}\n{}\n{}", ended.stdout, ended.stderr);
        Ok(ended)
    }
}

/// The content of the tutorial's code blocks in this language.
fn code_blocks(language: &str) -> impl Iterator<Item = &'static str> {
    let blocks = TUTORIAL.split("```").skip(1).step_by(2);
    blocks.filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

/// Each command must end with the exit code in its comment, or else with 0.
fn the_tutorial_works() -> Result<(), Skipped> {
    let user = Installed::new();
    // The tutorial needs a sealed world, and so namespaces.
    let probe =
        "doctor --adapter python-example --workload register --platform namespaces --out ..";
    user.expect(0, &format!("breakwater {probe}"))?;
    let mut codes = Vec::new();
    for line in code_blocks("sh").flat_map(str::lines) {
        let comment = line.split_once("# exit code ");
        let code = comment.map_or(0, |(_, code)| code.parse().expect("it is a number"));
        user.expect(code, line)?;
        codes.push(code);
    }
    assert!(codes.contains(&1) && codes.last() == Some(&0), "{codes:?}");
    let original = include_str!("../../examples/adapter/store.py");
    let bug = code_blocks("python").next().expect("the tutorial shows the bug");
    let repaired = fs::read_to_string(user.dir.path().join("home/store.py"));
    assert_eq!(repaired.expect("init wrote it"), original.replace(bug, ""));
    Ok(())
}

fn init_overwrites_nothing() -> Result<(), Skipped> {
    let dir = TestFolder::new();
    fs::write(dir.path().join("store.py"), "mine").expect("the folder is ours");
    let refused = dir.expect_run(254, &["init"])?;
    assert!(refused.stderr.contains("store.py exists"), "{}", refused.stderr);
    assert_eq!(fs::read_to_string(dir.path().join("store.py")).expect("it stays"), "mine");
    assert!(!dir.path().join("adapter.toml").exists());
    Ok(())
}

/// Follows the printed commands up to `doctor`, in a folder whose name a shell would split.
fn the_client_works(language: &str, compiler: &str) -> Result<(), Skipped> {
    if Command::new(compiler).arg("version").stdout(Stdio::null()).status().is_err() {
        return Err(Skipped(format!("{compiler} is not installed")));
    }
    let user = Installed::new();
    let init = user.expect(0, &format!("breakwater init 'my system' --language {language}"))?;
    let next: Vec<&str> = init.stdout.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    let [build, doctor, _hunt] = next[..] else { panic!("{}", init.stdout) };
    let unbuilt = user.expect(254, doctor)?;
    assert!(unbuilt.stdout.contains("client.run"), "{}", unbuilt.stdout);
    user.expect(0, build)?;
    user.expect(0, doctor)?;
    Ok(())
}

fn printed_commands_of_run_work() -> Result<(), Skipped> {
    let user = Installed::new();
    let scenario = "format = 1\n[options]\nnodes = 1\nrate = 20\ntime-limit = \"3s\"\n\
        fault-order = \"single\"\ncheck-time-budget = \"9s\"\n";
    fs::write(user.dir.path().join("home/short.toml"), scenario).expect("the folder is ours");
    user.expect(0, "breakwater run --scenario short.toml --world sealed --seed 1 --runs 2")?;
    let latest_run = || -> serde_json::Value {
        let text = fs::read(user.dir.path().join("home/results/latest/run.json"));
        serde_json::from_slice(&text.expect("a run was made")).expect("it is JSON")
    };
    let first = latest_run();
    assert_eq!(first["options"]["program"], "single");
    assert_eq!(first["options"]["check_time_budget"], "9s");
    let repeat = first["command"].as_str().expect("it is a text");
    assert!(repeat.starts_with("breakwater run "), "{repeat}");
    user.expect(0, repeat)?;
    let second = latest_run();
    assert_ne!(second["run"], first["run"]);
    assert_eq!((&second["seed"], &second["nodes"]), (&first["seed"], &first["nodes"]));
    Ok(())
}

fn manuals_have_the_installed_name() -> Result<(), Skipped> {
    let user = Installed::new();
    let complete = "source <(breakwater completions bash); COMP_WORDS=(breakwater run --fault-o); \
        COMP_CWORD=2; _breakwater breakwater --fault-o run; echo \"${COMPREPLY[@]}\"";
    let table = [
        ("breakwater -h", "\n  breakwater run --system etcd"),
        (complete, "--fault-order\n"),
        ("breakwater man pages && cat pages/breakwater.1", "breakwater\\-hunt(1)"),
        ("cat pages/breakwater-run.1", "\\-\\-time\\-limit"),
        ("breakwater describe etcd", "\nprotocol = \"etcd\"\n"),
    ];
    for (line, text) in table {
        let ended = user.expect(0, line)?;
        assert!(ended.stdout.contains(text), "{text:?} in {}", ended.stdout);
    }
    let unknown = user.expect(254, "breakwater describe command")?;
    assert!(unknown.stderr.contains("etcd"), "{}", unknown.stderr);
    Ok(())
}
