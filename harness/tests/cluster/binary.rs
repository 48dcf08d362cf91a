//! Runs the binary under test in a folder of its own.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use report::numbers::FunctionCounts;
use tempfile::TempDir;
use test_runner::ordinary_user;

use crate::common::{install, witness};
use crate::run_folder::RunFolder;

/// Timeout for an event in a running command, such as a line on stderr.
const EVENT_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for the end of a command, which may be a whole search on a busy machine.
const END_TIMEOUT: Duration = Duration::from_secs(900);

/// Pause between two checks of a condition.
const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// A folder in which the binary is started. Its name is in the environment of every process that
/// the binary starts.
pub(crate) struct TestFolder {
    folder: TempDir,
    program: PathBuf,
    /// Whether the binary is not told that cargo has started it, so that it prints its own path in commands.
    pub(crate) is_installed: bool,
}

impl TestFolder {
    /// Creates a folder. For a test with an ordinary user it is open to that user, and has a copy of
    /// the binary.
    pub(crate) fn new() -> TestFolder {
        let folder = tempfile::Builder::new().prefix("breakwater-").tempdir_in("/tmp");
        let folder = folder.expect("/tmp is writable");
        let mut program = PathBuf::from(env!("CARGO_BIN_EXE_harness"));
        if ordinary_user().is_some() {
            let open = fs::Permissions::from_mode(0o777);
            fs::set_permissions(folder.path(), open).expect("it is our folder");
            let copy = folder.path().join("harness");
            install(&program, &copy);
            program = copy;
        }
        TestFolder { folder, program, is_installed: false }
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Starts the binary in a process group of its own.
    pub(crate) fn start(&self, arguments: &[&str]) -> Running<'_> {
        self.start_command(self.command(arguments))
    }

    /// Starts a command made by [`TestFolder::command`].
    pub(crate) fn start_command(&self, mut command: Command) -> Running<'_> {
        let [stdout, stderr] = ["stdout", "stderr"].map(|name| self.path().join(name));
        let create = |path| File::create(path).expect("the folder is ours");
        command.stdout(create(&stdout)).stderr(create(&stderr));
        let child = command.spawn().expect("the binary can be started");
        Running { child, stdout, stderr, dir: self }
    }

    /// The command for the binary, with an empty stdin.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        self.command_of(&self.program, arguments)
    }

    /// The same for another program, such as a shell that starts the binary.
    pub(crate) fn command_of(&self, program: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command
            .args(arguments)
            .current_dir(self.path())
            .env("BREAKWATER_TEST", self.token())
            .env_remove("RUST_LOG")
            .env_remove("GITHUB_STEP_SUMMARY")
            .stdin(Stdio::null())
            .process_group(0);
        if self.is_installed {
            command.env_remove("CARGO_PKG_NAME");
        }
        if let Some(id) = ordinary_user() {
            command.uid(id).gid(id);
        }
        command
    }

    /// Runs a command of a page in a shell. Such a command may expect the binary on the `PATH`.
    pub(crate) fn shell(&self, command: &str) -> Ended {
        let folder = self.program.parent().expect("the binary is in a folder").display();
        let mut shell = self.command_of(Path::new("/bin/sh"), &["-c", command]);
        shell.env("PATH", format!("{folder}:{}", std::env::var("PATH").expect("there is a PATH")));
        self.start_command(shell).wait()
    }

    /// Runs the binary to its end.
    pub(crate) fn run(&self, arguments: &[&str]) -> Ended {
        self.start(arguments).wait()
    }

    /// Runs the binary, which must end with this code.
    #[track_caller]
    pub(crate) fn expect_run(&self, code: i32, arguments: &[&str]) -> Ended {
        let ended = self.run(arguments);
        ended.assert_code(code);
        if [1, 3].contains(&code) {
            self.audit_stories();
        }
        ended
    }

    /// Compares the story of each failure so far with the records of its run.
    #[track_caller]
    fn audit_stories(&self) {
        for run in runner::run::records::find_runs::find_runs(&self.path().join("results"))
            .iter()
            .flat_map(|folder| runner::run::Run::read(folder))
        {
            assert_eq!(runner::run::story::audit::of_run(&run), [""; 0], "{}", run.info.run);
        }
    }

    /// The folder of the only run in `results`.
    #[track_caller]
    pub(crate) fn only_run(&self) -> RunFolder {
        let mut runs = self.runs();
        assert_eq!(runs.len(), 1, "exactly one run: {runs:?}");
        RunFolder(runs.remove(0))
    }

    /// The folders of all runs in `results`.
    pub(crate) fn runs(&self) -> Vec<PathBuf> {
        let entries = |path: &Path| -> Vec<PathBuf> {
            let Ok(read) = fs::read_dir(path) else { return Vec::new() };
            read.flatten()
                .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
                .map(|entry| entry.path())
                .collect()
        };
        entries(&self.path().join("results")).iter().flat_map(|group| entries(group)).collect()
    }

    fn token(&self) -> String {
        self.path().file_name().expect("it has a name").to_string_lossy().into_owned()
    }

    /// Pids of the nodes, without the processes of their stubs.
    pub(crate) fn nodes(&self) -> Vec<i32> {
        witness::processes(&self.token(), "node")
    }

    /// Checks that no process that was started from this folder is left.
    #[track_caller]
    pub(crate) fn assert_nothing_runs(&self) {
        let token = self.token();
        witness::eventually("no process is left", || witness::processes(&token, "").is_empty());
    }
}

/// The running binary. It is killed on drop.
pub(crate) struct Running<'a> {
    child: Child,
    stdout: PathBuf,
    stderr: PathBuf,
    dir: &'a TestFolder,
}

impl Running<'_> {
    pub(crate) fn pid(&self) -> Pid {
        Pid::from_raw(self.child.id().cast_signed())
    }

    /// Sends SIGINT to the whole process group, as Ctrl-C in a terminal does.
    pub(crate) fn interrupt(&self) {
        killpg(self.pid(), Signal::SIGINT).expect("it runs");
    }

    pub(crate) fn stderr(&self) -> String {
        fs::read_to_string(&self.stderr).unwrap_or_default()
    }

    /// Waits until the run has recorded enough operations for a verdict.
    #[track_caller]
    pub(crate) fn await_operations(self) -> Self {
        self.await_events(300)
    }

    /// Waits until the history of the run has so many events.
    #[track_caller]
    pub(crate) fn await_events(mut self, count: usize) -> Self {
        let recorded = |dir: &TestFolder| {
            let runs = dir.runs();
            let history = runs.first().map(|run| run.join("history.jsonl"));
            let text = history.and_then(|path| fs::read(path).ok()).unwrap_or_default();
            text.iter().filter(|&&byte| byte == b'\n').count()
        };
        if self.until("operations are recorded", |running| recorded(running.dir) >= count) {
            return self;
        }
        panic!("it ended early: {:?}", self.wait());
    }

    /// Waits for a text on stderr.
    #[track_caller]
    pub(crate) fn await_stderr(&mut self, text: &str) {
        let seen = self.until(text, |running| running.stderr().contains(text));
        assert!(seen, "it ended without {text:?}: {}", self.stderr());
    }

    /// Waits for a condition. Returns false if the process ended before.
    #[track_caller]
    pub(crate) fn until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) -> bool {
        self.until_within(EVENT_TIMEOUT, what, condition)
    }

    #[track_caller]
    pub(crate) fn until_within(
        &mut self,
        timeout: Duration,
        what: &str,
        condition: impl Fn(&Self) -> bool,
    ) -> bool {
        let deadline = Instant::now() + timeout;
        loop {
            if condition(self) {
                return true;
            }
            if self.child.try_wait().expect("it is our child").is_some() {
                return condition(self);
            }
            assert!(Instant::now() < deadline, "never {what}: {}", self.stderr());
            std::thread::park_timeout(LOOK_AGAIN);
        }
    }

    /// Waits for the end of the process.
    #[track_caller]
    pub(crate) fn wait(mut self) -> Ended {
        self.until_within(END_TIMEOUT, "the end", |_| false);
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let stdout = read(&self.stdout);
        Ended {
            status: self.child.wait().expect("it is our child"),
            details: details(self.dir.path(), &stdout).unwrap_or_default(),
            stdout,
            stderr: read(&self.stderr),
        }
    }
}

/// See [`Ended::details`]. `stdout` names the report of the run, relative to `folder`.
fn details(folder: &Path, stdout: &str) -> Option<String> {
    let report = stdout.lines().find_map(|line| line.strip_prefix("report      "))?;
    let file = fs::read(folder.join(report).with_file_name("results.json")).ok()?;
    let results: report::results::Results = serde_json::from_slice(&file).ok()?;
    let mut lines =
        Vec::from_iter(results.checks.iter().map(|it| format!("{}: {}", it.name, it.summary)));
    let sum = |part: fn(&FunctionCounts) -> u64| results.operations.iter().map(part).sum::<u64>();
    let [ok, fail, info] = [sum(|it| it.ok), sum(|it| it.fail), sum(|it| it.info)];
    lines.push(format!("{} ({ok} ok, {fail} fail, {info} info)", ok + fail + info));
    lines.push(results.recovery.summary);
    Some(lines.join("\n") + "\n")
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let _ = kill(self.pid(), Signal::SIGKILL);
            let _ = self.child.wait();
        }
    }
}

/// Exit status and output of the binary.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) status: ExitStatus,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// What the terminal summary of a run leaves to `results.json`: a line for each check, the counts of
    /// the operations, and the recovery.
    pub(crate) details: String,
}

impl Ended {
    /// The output together with the [`Ended::details`].
    pub(crate) fn said(&self) -> String {
        [&*self.stdout, &self.stderr, &self.details].concat()
    }

    /// The exit code. None if a signal ended the process.
    pub(crate) fn code(&self) -> Option<i32> {
        self.status.code()
    }

    #[track_caller]
    pub(crate) fn assert_code(&self, code: i32) {
        let Ended { status, stdout, stderr, .. } = self;
        assert_eq!(self.code(), Some(code), "{status}\n{stdout}\n{stderr}");
        // A panic of the harness begins a line. A node's panic is quoted inside a line.
        let is_own_panic =
            |line: &str| line.starts_with("thread '") && line.contains(" panicked at ");
        for text in [stdout, stderr] {
            assert!(!text.lines().any(is_own_panic), "{text}");
        }
    }
}
