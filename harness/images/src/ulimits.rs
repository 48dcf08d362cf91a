//! The limits of setrlimit(2) for the programs of a container.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

/// The supported resources. `nproc` is missing, because it would count the user's processes on the whole machine.
const RESOURCES: [(&str, Resource); 14] = [
    ("core", Resource::RLIMIT_CORE),
    ("cpu", Resource::RLIMIT_CPU),
    ("data", Resource::RLIMIT_DATA),
    ("fsize", Resource::RLIMIT_FSIZE),
    ("locks", Resource::RLIMIT_LOCKS),
    ("memlock", Resource::RLIMIT_MEMLOCK),
    ("msgqueue", Resource::RLIMIT_MSGQUEUE),
    ("nice", Resource::RLIMIT_NICE),
    ("nofile", Resource::RLIMIT_NOFILE),
    ("rss", Resource::RLIMIT_RSS),
    ("rtprio", Resource::RLIMIT_RTPRIO),
    ("rttime", Resource::RLIMIT_RTTIME),
    ("sigpending", Resource::RLIMIT_SIGPENDING),
    ("stack", Resource::RLIMIT_STACK),
];

/// The soft and the hard limit by the name of each resource; -1 is no limit.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Ulimits(BTreeMap<String, [i64; 2]>);

impl Ulimits {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Refuses an unknown resource, and limits that the kernel would refuse.
    pub fn check(&self) -> Result<(), String> {
        for (name, [soft, hard]) in &self.0 {
            if RESOURCES.iter().all(|(known, _)| known != name) {
                return Err(format!("{name:?} is not supported"));
            }
            if soft.cast_unsigned() > hard.cast_unsigned() {
                return Err(format!("the soft limit of {name} is above its hard limit"));
            }
        }
        Ok(())
    }

    /// The resources for which this process has a lower limit than requested, each with that limit.
    pub fn beyond_machine(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.given().filter_map(|(name, resource, [_, hard])| {
            let (_, most) = getrlimit(resource).ok()?;
            (most < hard).then_some((name, most))
        })
    }

    fn given(&self) -> impl Iterator<Item = (&'static str, Resource, [u64; 2])> {
        RESOURCES.into_iter().filter_map(|(name, resource)| {
            Some((name, resource, self.0.get(name)?.map(i64::cast_unsigned)))
        })
    }

    /// Sets the limits for `command`. No hard limit is raised.
    pub(crate) fn apply_to(&self, command: &mut Command) {
        for (_, resource, [soft, hard]) in self.given() {
            let set = move || {
                let (_, most) = getrlimit(resource)?;
                Ok(setrlimit(resource, soft.min(most), hard.min(most))?)
            };
            // SAFETY: the closure makes two system calls, and allocates nothing.
            unsafe { command.pre_exec(set) };
        }
    }
}
