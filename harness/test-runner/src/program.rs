//! The programs that tests can require, and where `.ci/setup` installs them.

use std::env;
use std::path::PathBuf;

use crate::requirement::{Missing, Requirement};

pub(crate) struct Program {
    pub(crate) requirement: Requirement,
    pub(crate) name: &'static str,
    place: Place,
    /// The option of `.ci/setup` that installs it.
    setup: &'static str,
}

enum Place {
    /// The folder of the distribution's package. Tests rely on that build, or start it in a simulated
    /// world, where the wrapper of a version manager does not work.
    Packaged(&'static str),
    OnPath,
    /// An environment of conda in `BREAKWATER_TOOLS`.
    Tools(&'static str),
}

const fn program(
    requirement: Requirement,
    name: &'static str,
    place: Place,
    setup: &'static str,
) -> Program {
    Program { requirement, name, place, setup }
}

/// `.ci/bare` hides the same programs.
pub(crate) const PROGRAMS: &[Program] = &[
    program(Requirement::Python, "python3", Place::Packaged("/usr/bin"), "--tests"),
    program(Requirement::Etcd, "etcd", Place::Packaged("/usr/bin"), "--tests"),
    program(Requirement::Redis, "redis-server", Place::Packaged("/usr/bin"), "--tests"),
    program(Requirement::Nats, "nats-server", Place::Packaged("/usr/sbin"), "--tests"),
    program(Requirement::Go, "go", Place::OnPath, "--tests"),
    program(Requirement::Gdb, "gdb", Place::OnPath, "--tests"),
    program(Requirement::Busybox, "busybox", Place::OnPath, "--tests"),
    program(Requirement::DockerCompose, "docker-compose", Place::Tools("compose"), "--tests"),
    program(Requirement::Dqlite, "dqlite-demo", Place::OnPath, "--full"),
    program(Requirement::MongoDb, "mongod", Place::Tools("mongodb"), "--full"),
    program(Requirement::Consul, "consul", Place::Tools("consul"), "--full"),
];

impl Program {
    pub(crate) fn of(requirement: Requirement) -> Option<&'static Program> {
        PROGRAMS.iter().find(|program| program.requirement == requirement)
    }

    pub(crate) fn find(&self) -> Option<PathBuf> {
        platform::find_program(self.expected().as_os_str()).ok()
    }

    pub(crate) fn missing(&self) -> Option<Missing> {
        self.find().is_none().then(|| Missing {
            requirement: self.requirement,
            reason: format!("there is no {}", self.expected().display()),
            remedy: format!(".ci/setup {}", self.setup),
        })
    }

    /// The folder that must come first on the PATH, so that the name means this program.
    pub(crate) fn packaged_in(&self) -> Option<&'static str> {
        match self.place {
            Place::Packaged(folder) => Some(folder),
            Place::OnPath | Place::Tools(_) => None,
        }
    }

    /// The program's path, or only its name if it may be anywhere on the PATH.
    fn expected(&self) -> PathBuf {
        let folder = match self.place {
            Place::Packaged(folder) => folder.into(),
            Place::OnPath => PathBuf::new(),
            Place::Tools(environment) => {
                let default =
                    || env::home_dir().unwrap_or_default().join(".cache/breakwater-tools");
                let tools = env::var_os("BREAKWATER_TOOLS").map_or_else(default, PathBuf::from);
                tools.join(environment).join("bin")
            }
        };
        folder.join(self.name)
    }
}
