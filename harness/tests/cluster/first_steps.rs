//! The first steps of a user: the README, `init` and the tutorial.

use std::fs;
use std::path::Path;

use test_runner::Requirement::{Go, Python, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};
use crate::common::install;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci("first_steps::the_quick_start_works", &[], || {
            the_quick_start_works(Length::Shortened)
        }),
        Test::ci("first_steps::your_own_system_works", &[Python], || {
            your_own_system_works(Length::Shortened)
        }),
        Test::ci("first_steps::the_tutorial_works", &[Simulation, Python], || {
            the_tutorial_works("sealed")
        }),
        Test::full("first_steps::the_tutorial_works_without_simulation", &[Python], || {
            the_tutorial_works("real")
        }),
        Test::quick("first_steps::init_overwrites_nothing", &[], init_overwrites_nothing),
        Test::ci("first_steps::the_client_in_go_works", &[Python, Go], || the_client_works("go")),
        Test::ci("first_steps::the_client_in_rust_works", &[Python], || the_client_works("rust")),
        Test::ci(
            "first_steps::printed_commands_of_run_work",
            &[Simulation],
            printed_commands_of_run_work,
        ),
        Test::full("first_steps::the_quick_start_works_unchanged", &[], || {
            the_quick_start_works(Length::Unchanged)
        }),
        Test::full("first_steps::your_own_system_works_unchanged", &[Python], || {
            your_own_system_works(Length::Unchanged)
        }),
    ]
}

pub(crate) const CHECKOUT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const README: &str = include_str!("../../../README.md");
const TUTORIAL: &str = include_str!("../../../docs/start/tutorial.md");

/// Stands in for cargo in a checkout. It runs the built program, which has `check` as a subcommand.
const CARGO: &str = r#"#!/bin/sh
set -eu
line=$*
refuse() {
    echo "cargo $line: the test does not know $1" >&2
    exit 101
}
# These tests are a part of that command.
[ "$line" != "test --workspace" ] || exit 0
# .ci/full compiles the program with these features.
[ "$line" != "install --locked --path harness --no-default-features --features postgres" ] || exit 0
[ "$1" = run ] || refuse "$1"
shift
package=
features=
while [ "$1" != -- ]; do
    case $1 in
    -p) package=$2 ;;
    --features) features=$2 ;;
    --target-dir) ;;
    *) refuse "$1" ;;
    esac
    shift 2
done
shift
case $package in
harness) manifest=$CHECKOUT/harness/Cargo.toml ;;
check)
    manifest=$CHECKOUT/harness/check/Cargo.toml
    set -- check "$@"
    ;;
*) refuse "the package $package" ;;
esac
grep -qx "name = \"$package\"" "$manifest" || refuse "the package $package"
for feature in $(echo "$features" | tr , ' '); do
    sed -n '/^\[features]/,/^\[/p' "$manifest" | grep -q "^$feature = " || refuse "the feature $feature"
done
exec breakwater "$@"
"#;

/// Stands in for `.ci/setup`, which would change the machine.
const SETUP: &str = "#!/bin/sh\n[ $# = 0 ] && [ -x \"$CHECKOUT/.ci/setup\" ]\n";

/// Whether the long commands of the README get the options of [`SHORTCUTS`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Length {
    Shortened,
    Unchanged,
}

/// Options that end a long command early.
struct Shortcut {
    /// A part of the command.
    marker: &'static str,
    options: &'static str,
    /// Whether the command may end too early for the verdict that the page promises.
    has_any_verdict: bool,
}

/// The first one that fits a command is used.
const SHORTCUTS: &[Shortcut] = &[
    // The violation ends the run, so a busy machine has the whole time limit to show it.
    Shortcut {
        marker: " --bug ",
        options: "--nodes 3 --interval 5s --fail-fast",
        has_any_verdict: false,
    },
    // The tests of suites run real cases.
    Shortcut { marker: " suite nightly ", options: "--list", has_any_verdict: false },
    // One fault, under which a majority answers.
    Shortcut {
        marker: "cargo run -p harness ",
        options: "--nodes 3 --time-limit 14s --interval 9s --keep-quorum",
        has_any_verdict: false,
    },
    Shortcut {
        marker: "breakwater hunt ",
        options: "--world real --jobs 1 --budget 1s --time-limit 7s --explain-budget 1s",
        has_any_verdict: true,
    },
];

/// An empty folder for a user, and the program as `breakwater` on the PATH.
pub(crate) struct Installed {
    pub(crate) dir: TestFolder,
}

impl Installed {
    pub(crate) fn new() -> Installed {
        let dir = TestFolder::new();
        for folder in ["bin", "home"] {
            fs::create_dir(dir.path().join(folder)).expect("the folder is ours");
        }
        let link = dir.path().join("bin/breakwater");
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_harness"), link)
            .expect("the folder is ours");
        Installed { dir }
    }

    /// The same in a folder with the parts of a checkout that the README uses.
    fn in_checkout() -> Installed {
        let user = Installed::new();
        let prepare = "mkdir .ci results && cp -r \"$CHECKOUT/results/sample\" results";
        user.run(prepare).assert_code(0);
        let source = user.dir.path().join("stand-in");
        for (path, script) in [("bin/cargo", CARGO), ("home/.ci/setup", SETUP)] {
            fs::write(&source, script).expect("the folder is ours");
            install(&source, &user.dir.path().join(path));
        }
        user
    }

    /// Runs a line in a shell.
    #[track_caller]
    fn run(&self, line: &str) -> Ended {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = self.dir.command_of(Path::new("bash"), &["-c", line]);
        shell
            .current_dir(self.dir.path().join("home"))
            .env("PATH", format!("{}/bin:{path}", self.dir.path().display()))
            .env("CHECKOUT", CHECKOUT)
            .env("CARGO_NET_OFFLINE", "true")
            .env_remove("BREAKWATER_COMMAND")
            .env_remove("CARGO_PKG_NAME");
        self.dir.start_command(shell).wait()
    }

    /// Runs a line in a shell, which must end with this code.
    #[track_caller]
    pub(crate) fn expect(&self, code: i32, line: &str) -> Ended {
        self.expect_one_of(&[code], line)
    }

    #[track_caller]
    fn expect_one_of(&self, codes: &[i32], line: &str) -> Ended {
        let ended = self.run(line);
        assert!(
            ended.code().is_some_and(|code| codes.contains(&code)),
            "{line}\nended with {:?}, not {codes:?}\n{}\n{}",
            ended.code(),
            ended.stdout,
            ended.stderr
        );
        ended
    }

    /// Runs the commands of a page in their order.
    fn follow(&self, steps: &[Step], length: Length) {
        assert!(!steps.is_empty(), "the page has commands");
        for &Step { command, code } in steps {
            let shortcut = SHORTCUTS.iter().find(|shortcut| command.contains(shortcut.marker));
            let Some(shortcut) = shortcut.filter(|_| length == Length::Shortened) else {
                self.expect(code, command);
                continue;
            };
            let codes = if shortcut.has_any_verdict { vec![0, 1, 2] } else { vec![code] };
            self.expect_one_of(&codes, &format!("{command} {}", shortcut.options));
        }
    }
}

/// A line in a block of shell commands.
struct Step {
    /// The line without its comment.
    command: &'static str,
    /// The exit code at the end of its comment, or else 0.
    code: i32,
}

/// The content of a page's code blocks in this language.
fn code_blocks(page: &'static str, language: &str) -> Vec<&'static str> {
    let mut blocks = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        let (named, content) = block.split_once('\n').expect("a block has lines");
        // Commands in a block of another name would not be run.
        assert!(["sh", "text", "python"].contains(&named), "an unknown kind of block: {block}");
        if named == language {
            blocks.push(content);
        }
    }
    blocks
}

/// All commands of a page. They may call only programs that leave the machine as it is.
fn steps(page: &'static str, programs: &[&str]) -> Vec<Step> {
    let mut steps = Vec::new();
    for line in code_blocks(page, "sh").into_iter().flat_map(str::lines) {
        let (command, comment) = line.split_once(" # ").unwrap_or((line, ""));
        for part in command.split(['&', '|', ';']) {
            let program = part.split_whitespace().next();
            let is_known = program.is_none_or(|program| programs.contains(&program));
            assert!(is_known, "the test does not know how to run this: {line}");
        }
        steps.push(Step { command, code: exit_code(comment) });
    }
    steps
}

/// The exit code that the comment of a command names, or else 0.
pub(crate) fn exit_code(comment: &str) -> i32 {
    comment.split_once("exit code ").map_or(0, |(_, code)| code.parse().expect("it is a number"))
}

/// Where a command of the README is typed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Checkout,
    EmptyFolder,
    /// On a machine that can pull images, which no test assumes.
    WithRegistry,
}

fn readme_steps(place: Place) -> Vec<Step> {
    let place_of = |step: &Step| match step.command.starts_with("breakwater ") {
        _ if step.command.contains("examples/compose/") => Place::WithRegistry,
        true => Place::EmptyFolder,
        false => Place::Checkout,
    };
    let all = steps(README, &[".ci/setup", "cargo", "breakwater", "docker"]);
    all.into_iter().filter(|step| place_of(step) == place).collect()
}

fn the_quick_start_works(length: Length) {
    Installed::in_checkout().follow(&readme_steps(Place::Checkout), length)
}

fn your_own_system_works(length: Length) {
    Installed::new().follow(&readme_steps(Place::EmptyFolder), length)
}

/// The last command of the page is the `hunt` for the real world.
fn tutorial_steps(world: &str) -> Vec<Step> {
    let mut steps = steps(TUTORIAL, &["breakwater", "grep", "sed"]);
    let real = steps.pop().expect("the page has commands");
    if world == "real" {
        let hunt = steps
            .iter()
            .position(|step| step.command.contains(" hunt "))
            .expect("the page searches");
        steps[hunt] = Step { code: 1, ..real };
        // The shrunk scenario of a real run does not fail every time.
        steps.retain(|step| !step.command.contains("stale-read.toml"));
    }
    steps
}

fn the_tutorial_works(world: &str) {
    let user = Installed::new();
    let steps = tutorial_steps(world);
    let codes: Vec<i32> = steps.iter().map(|step| step.code).collect();
    assert!(codes.contains(&1) && codes.last() == Some(&0), "{codes:?}");
    user.follow(&steps, Length::Unchanged);
    let original = include_str!("../../examples/adapter/store.py");
    let bug = *code_blocks(TUTORIAL, "python").first().expect("the tutorial shows the bug");
    let repaired = fs::read_to_string(user.dir.path().join("home/store.py"));
    assert_eq!(repaired.expect("init wrote it"), original.replace(bug, ""));
}

fn init_overwrites_nothing() {
    let dir = TestFolder::new();
    fs::write(dir.path().join("store.py"), "mine").expect("the folder is ours");
    let refused = dir.expect_run(254, &["init"]);
    assert!(refused.stderr.contains("store.py exists"), "{}", refused.stderr);
    assert_eq!(fs::read_to_string(dir.path().join("store.py")).expect("it stays"), "mine");
    assert!(!dir.path().join("adapter.toml").exists());
}

/// Follows the printed commands up to `doctor`, in a folder whose name a shell would split.
fn the_client_works(language: &str) {
    let user = Installed::new();
    let init = user.expect(0, &format!("breakwater init 'my system' --language {language}"));
    let next: Vec<&str> = init.stdout.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    let [build, doctor, _hunt] = next[..] else { panic!("{}", init.stdout) };
    let unbuilt = user.expect(254, doctor);
    assert!(unbuilt.stdout.contains("client.run"), "{}", unbuilt.stdout);
    user.expect(0, build);
    user.expect(0, doctor);
    // The pause makes requests overlap and time out, so that clients are closed and replaced.
    let run = "breakwater run --adapter 'my system/adapter.toml' --workload cas-register --nodes 1 \
        --keys 1 --rate 50 --time-limit 3s --seed 1 --faults none --operation-timeout 500ms \
        --step '1s for 1s: pause all'";
    user.expect(0, run);
    let history = fs::read_to_string(user.dir.path().join("home/results/latest/history.jsonl"));
    assert!(history.expect("a run was made").contains("answered no: "));
}

fn printed_commands_of_run_work() {
    let user = Installed::new();
    let scenario = "format = 1\n[options]\nnodes = 1\nrate = 20\ntime-limit = \"3s\"\n\
        fault-order = \"single\"\ncheck-time-budget = \"9s\"\n";
    fs::write(user.dir.path().join("home/short.toml"), scenario).expect("the folder is ours");
    user.expect(0, "breakwater run --scenario short.toml --world sealed --seed 1 --runs 2");
    let latest_run = || -> serde_json::Value {
        let text = fs::read(user.dir.path().join("home/results/latest/run.json"));
        serde_json::from_slice(&text.expect("a run was made")).expect("it is JSON")
    };
    let first = latest_run();
    assert_eq!(first["options"]["program"], "single");
    assert_eq!(first["options"]["check_time_budget"], "9s");
    let repeat = first["command"].as_str().expect("it is a text");
    assert!(repeat.starts_with("breakwater run "), "{repeat}");
    user.expect(0, repeat);
    let second = latest_run();
    assert_ne!(second["run"], first["run"]);
    assert_eq!((&second["seed"], &second["nodes"]), (&first["seed"], &first["nodes"]));
}
