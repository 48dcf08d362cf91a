//! Runs the cases, each in a process of its own.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use test_runner::Requirement::{OrdinaryUser, Root};
use test_runner::{Test, ordinary_user};

use crate::cases::{CASES, Case, Check};
use crate::common::{install, witness};

const CASE_TIMEOUT: Duration = Duration::from_secs(300);

/// A scenario's process, as seen from outside. It is killed on drop.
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
            assert!(Instant::now() < deadline, "not ended within {CASE_TIMEOUT:?}");
            std::thread::park_timeout(Duration::from_millis(5));
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        // The runner shows this after a failure, and with `--nocapture`.
        eprint!("{}", self.printed());
    }
}

/// Every case for every user.
pub(crate) fn tests() -> Vec<Test> {
    let for_each_user = |case: &'static Case| {
        [("root", Root), ("ordinary", OrdinaryUser)].map(|(user, requirement)| {
            let requirements = [case.requirements, &[requirement]].concat();
            Test::quick(&format!("{}::{user}", case.name), &requirements, || run_case(case))
        })
    };
    CASES.iter().flat_map(for_each_user).collect()
}

fn run_case(case: &Case) {
    let folder = tempfile::Builder::new().prefix("breakwater-").tempdir_in("/tmp");
    let folder = folder.expect("/tmp is writable");
    let mut running = start_scenario(case, folder.path()).expect("the scenario starts");
    if let Check::Outside(check) = case.check {
        check(&mut running);
    }
    let status = running.wait();
    assert!(status.success() || matches!(case.check, Check::Outside(_)), "{status}");
    witness::eventually("no process is left", || witness::processes(&running.token, "").is_empty());
}

/// Starts this program as the user of the test, from a copy that this user may read.
fn start_scenario(case: &Case, folder: &Path) -> std::io::Result<Running> {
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
    if let Some(id) = ordinary_user() {
        command.uid(id).gid(id);
    }
    let token = folder.file_name().expect("it has a name").to_string_lossy().into_owned();
    Ok(Running { child: command.spawn()?, token, output })
}
