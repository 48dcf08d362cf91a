//! Runs the cases, each in a process of its own.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::cases::{CASES, Case, Check};
use crate::common::suite::{self, Outcome};
use crate::common::{install, run_side_by_side, skip, witness};

/// Exit code of a scenario that cannot run on this machine. Its last line has the reason.
pub(crate) const SKIPPED: i32 = 77;

/// An unused user id. No such user is created.
const ORDINARY: u32 = 54321;

const CASE_TIMEOUT: Duration = Duration::from_secs(120);

/// The user that runs a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum User {
    /// Real root.
    Root,
    /// A user without any capability.
    Ordinary,
}

/// A scenario's process, as seen from outside.
pub(crate) struct Running {
    pub(crate) child: Child,
    /// A text in the command line of every process that the scenario starts.
    pub(crate) token: String,
    pub(crate) output: PathBuf,
}

impl Running {
    /// The output so far.
    pub(crate) fn printed(&self) -> String {
        fs::read_to_string(&self.output).unwrap_or_default()
    }

    /// Waits for the end of the process.
    pub(crate) fn wait(&mut self) -> std::process::ExitStatus {
        let deadline = Instant::now() + CASE_TIMEOUT;
        loop {
            if let Some(status) = self.child.try_wait().expect("it is our child") {
                return status;
            }
            if Instant::now() > deadline {
                self.child.kill().expect("it is our child");
                self.child.wait().expect("it is our child");
                panic!("not ended within {CASE_TIMEOUT:?}:\n{}", self.printed());
            }
            std::thread::park_timeout(Duration::from_millis(5));
        }
    }
}

/// Runs every case for every user.
pub(crate) fn run() {
    let trials = CASES.iter().flat_map(|case| {
        [User::Root, User::Ordinary].map(|user| {
            let name = format!("{}::{user:?}", case.name).to_lowercase();
            suite::trial(&name, move || run_case(case, user))
        })
    });
    run_side_by_side(trials.collect())
}

fn run_case(case: &Case, user: User) -> Outcome {
    // SAFETY: no arguments, cannot fail.
    let root = unsafe { libc::geteuid() } == 0;
    if user == User::Root && !root {
        return Outcome::Skipped(skip::NOT_ROOT.to_owned());
    }
    let folder = tempfile::Builder::new().prefix("breakwater-").tempdir_in("/tmp");
    let folder = folder.expect("/tmp is writable");
    let mut running = start_scenario(case, user, folder.path()).expect("the scenario starts");
    let outside = match case.check {
        Check::Inside => Ok(()),
        Check::Outside(check) => {
            // A scenario that skips itself never prints that it is ready; the check notices its
            // end.
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| check(&mut running)))
        }
    };
    let status = running.wait();
    let printed = running.printed();
    if status.code() == Some(SKIPPED) {
        return Outcome::Skipped(printed.lines().last().unwrap_or_default().to_owned());
    }
    let expected = match case.check {
        Check::Inside => status.success(),
        Check::Outside(_) => outside.is_ok(),
    };
    let clean = std::panic::catch_unwind(|| {
        witness::eventually("no process is left", || {
            witness::processes(&running.token, "").is_empty()
        });
    });
    assert!(expected && clean.is_ok(), "{status}\n{printed}");
    for line in printed.lines().filter(|line| line.starts_with("measured")) {
        eprintln!("    {}: {line}", case.name);
    }
    Outcome::Passed
}

/// Starts this program as another user, from a copy that this user may read.
fn start_scenario(case: &Case, user: User, folder: &Path) -> std::io::Result<Running> {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o777))?;
    let program = folder.join("platform-test");
    install(&std::env::current_exe()?, &program);
    let output = folder.join("output");
    let log = fs::File::create(&output)?;
    let mut command = Command::new(&program);
    command
        .args(["scenario", case.name])
        .arg(folder)
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0);
    // SAFETY: no arguments, cannot fail.
    if user == User::Ordinary && unsafe { libc::geteuid() } == 0 {
        command.uid(ORDINARY).gid(ORDINARY);
    }
    let token = folder.file_name().expect("it has a name").to_string_lossy().into_owned();
    Ok(Running { child: command.spawn()?, token, output })
}
