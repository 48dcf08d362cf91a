//! The things that a test can ask of the machine.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::OnceLock;

use nix::unistd::geteuid;
use serde::{Deserialize, Serialize};

use crate::probe;
use crate::program::Program;

/// An unused user id. No such user is created.
pub(crate) const ORDINARY_UID: u32 = 54321;

/// Something that a machine may lack after plain `.ci/setup`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Requirement {
    /// The tests were started by root.
    Root,
    /// The test starts its programs as [`ordinary_user`], who must have the other requirements.
    OrdinaryUser,
    /// The platform `namespaces`. Without it, the default platform is `loopback`.
    Namespaces,
    /// `--fabric iptables`. Includes `Namespaces`.
    Iptables,
    /// Disk faults in the real world. Includes `Namespaces`.
    Fuse,
    /// ptrace(2), which clock faults in the real world need.
    Clocks,
    /// A simulation. Includes `Namespaces` and `Clocks`.
    Simulation,
    Python,
    Etcd,
    Redis,
    Nats,
    Go,
    Gdb,
    Busybox,
    DockerCompose,
    Dqlite,
    MongoDb,
    Consul,
}

/// A requirement that this machine does not meet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Missing {
    pub(crate) requirement: Requirement,
    pub(crate) reason: String,
    /// The command that makes the requirement available.
    pub(crate) remedy: String,
}

/// The requirements of the test that this process runs.
static GRANTED: OnceLock<BTreeSet<Requirement>> = OnceLock::new();

impl Requirement {
    /// The path of a program that the running test has declared.
    #[track_caller]
    pub fn path(self) -> PathBuf {
        assert!(is_granted(self), "the test does not declare the requirement {self:?}");
        let program = Program::of(self).unwrap_or_else(|| panic!("{self:?} is no program"));
        program.find().expect("the test would have been skipped without it")
    }

    fn implied(self) -> &'static [Requirement] {
        match self {
            Requirement::Iptables | Requirement::Fuse => &[Requirement::Namespaces],
            Requirement::Simulation => &[Requirement::Namespaces, Requirement::Clocks],
            _ => &[],
        }
    }
}

/// The user and group id to which the running test must change for its programs. None if it has not
/// declared [`Requirement::OrdinaryUser`], or if it runs as such a user.
pub fn ordinary_user() -> Option<u32> {
    (is_granted(Requirement::OrdinaryUser) && geteuid().is_root()).then_some(ORDINARY_UID)
}

pub(crate) fn grant(requirements: BTreeSet<Requirement>) {
    GRANTED.set(requirements).expect("a process runs one test");
}

fn is_granted(requirement: Requirement) -> bool {
    GRANTED.get().is_some_and(|granted| granted.contains(&requirement))
}

pub(crate) fn with_implied(requirements: &[Requirement]) -> BTreeSet<Requirement> {
    let implied = requirements.iter().flat_map(|requirement| requirement.implied());
    implied.chain(requirements).copied().collect()
}

/// The first of these requirements that the machine does not meet.
pub(crate) fn first_missing(requirements: &BTreeSet<Requirement>) -> Option<Missing> {
    let is_root = geteuid().is_root();
    let changes_user = is_root && requirements.contains(&Requirement::OrdinaryUser);
    requirements.iter().find_map(|&requirement| match Program::of(requirement) {
        Some(program) => program.missing(),
        None if requirement == Requirement::Root => (!is_root).then(|| Missing {
            requirement,
            reason: "the tests were not started by root".to_owned(),
            remedy: r#"cargo --config 'target."cfg(unix)".runner="sudo"' test --workspace ::root"#
                .to_owned(),
        }),
        None => {
            let missing = if changes_user { probe::as_ordinary_user() } else { probe::as_caller() };
            missing.iter().find(|missing| missing.requirement == requirement).cloned()
        }
    })
}
