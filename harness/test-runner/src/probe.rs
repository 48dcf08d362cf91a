//! Probes which kernel features a user may use. That needs a single-threaded process, so a child does it.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use platform::capability::Capability;
use tracer::{WorldError, WorldOptions};

use crate::requirement::{Missing, ORDINARY_UID, Requirement};

/// The only argument of the child.
pub(crate) const ARGUMENT: &str = "--probe-machine";

/// The requirements that the user of this process lacks.
pub(crate) fn as_caller() -> &'static [Missing] {
    static MISSING: LazyLock<Vec<Missing>> =
        LazyLock::new(|| ask(&mut child()).expect("the test program starts again"));
    &MISSING
}

/// The requirements that an unprivileged user lacks. Only root may call this.
pub(crate) fn as_ordinary_user() -> &'static [Missing] {
    static MISSING: LazyLock<Vec<Missing>> = LazyLock::new(|| {
        ask(child().uid(ORDINARY_UID).gid(ORDINARY_UID)).unwrap_or_else(|error| {
            vec![Missing {
                requirement: Requirement::OrdinaryUser,
                reason: format!("start a program as user {ORDINARY_UID}: {error}"),
                remedy: "run cargo test as an ordinary user".to_owned(),
            }]
        })
    });
    &MISSING
}

fn child() -> Command {
    // By this path another user can start it, even from a folder that is closed to that user.
    let mut command = Command::new("/proc/self/exe");
    command.arg(ARGUMENT).current_dir("/").env("TMPDIR", "/tmp");
    command
}

fn ask(child: &mut Command) -> std::io::Result<Vec<Missing>> {
    let output = child.output()?;
    assert!(output.status.success(), "probe: {}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout).expect("the probe prints JSON"))
}

/// The work of the child: prints the missing requirements.
pub(crate) fn answer() {
    let capabilities = platform::probe().expect("the machine can be probed");
    let requirements = Capability::ALL.into_iter().filter_map(|capability| {
        Some(Missing {
            requirement: requirement_with(capability)?,
            reason: one_line(&format!(
                "{}: {}",
                capability.name(),
                capabilities.missing_reason(capability)?
            )),
            remedy: capabilities.remedy(capability),
        })
    });
    let mut missing: Vec<Missing> = requirements.collect();
    missing.extend(try_simulation());
    let text = serde_json::to_vec(&missing).expect("texts can be written as JSON");
    std::io::stdout().write_all(&text).expect("the parent reads");
}

fn requirement_with(capability: Capability) -> Option<Requirement> {
    match capability {
        Capability::Namespaces
        | Capability::Mounts
        | Capability::Network
        | Capability::Nftables => Some(Requirement::Namespaces),
        Capability::Iptables => Some(Requirement::Iptables),
        Capability::Fuse => Some(Requirement::Fuse),
        Capability::Clocks => Some(Requirement::Clocks),
        // Every machine on which the harness works has it.
        Capability::Loopback => None,
    }
}

/// Tries to start a simulation. It counts as missing only if the machine forbids it; any other error is a bug that the
/// tests must expose.
fn try_simulation() -> Option<Missing> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let options = WorldOptions {
        folder: folder.path().to_owned(),
        program: "/bin/true".into(),
        arguments: vec!["true".into()],
        environment: Vec::new(),
        seed: 1,
        limit: Duration::from_secs(60),
        full_log: false,
        has_disks: false,
        keeps_data: false,
        shows_output: false,
        leaks_clock: false,
    };
    let ended = tracer::run_world(options, tracer::Setup::default());
    let Err(WorldError::Forbidden(reason)) = ended else { return None };
    Some(Missing {
        requirement: Requirement::Simulation,
        reason: one_line(&reason),
        remedy: "cargo run -p harness -- doctor names the settings".to_owned(),
    })
}

fn one_line(text: &str) -> String {
    text.replace('\n', "; ")
}
