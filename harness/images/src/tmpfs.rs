//! A folder in memory with options of its own.

use std::io;
use std::path::Path;

use nix::mount::{MsFlags, mount};
use serde::{Deserialize, Serialize};

/// The options that the file system reads. Each has a number.
const SETTINGS: [&str; 6] = ["size", "nr_blocks", "nr_inodes", "mode", "uid", "gid"];
const FLAGS: [(&str, MsFlags); 11] = [
    ("noexec", MsFlags::MS_NOEXEC),
    ("nosuid", MsFlags::MS_NOSUID),
    ("nodev", MsFlags::MS_NODEV),
    ("noatime", MsFlags::MS_NOATIME),
    ("nodiratime", MsFlags::MS_NODIRATIME),
    ("strictatime", MsFlags::MS_STRICTATIME),
    ("relatime", MsFlags::empty()),
    ("exec", MsFlags::empty()),
    ("suid", MsFlags::empty()),
    ("dev", MsFlags::empty()),
    ("defaults", MsFlags::empty()),
];

/// Options of tmpfs(5), such as `size=64m`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TmpfsOptions(Vec<String>);

fn flag(option: &str) -> Option<MsFlags> {
    FLAGS.iter().find(|(name, _)| *name == option).map(|(_, flag)| *flag)
}

fn is_setting(option: &str) -> bool {
    option.split_once('=').is_some_and(|(name, value)| {
        let number = value.trim_end_matches(|unit| "kmgtKMGT%".contains(unit));
        SETTINGS.contains(&name) && number.parse::<u64>().is_ok()
    })
}

impl TmpfsOptions {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Refuses an option that is not known.
    pub fn check(&self) -> Result<(), String> {
        match self.0.iter().find(|option| flag(option).is_none() && !is_setting(option)) {
            Some(option) => Err(format!("the option {option:?} of tmpfs is not supported")),
            None => Ok(()),
        }
    }

    /// Mounts the tmpfs at `place`. In a container with only one user, that user owns the folder.
    pub(crate) fn mount(&self, place: &Path, has_all_users: bool) -> io::Result<()> {
        let all = || self.0.iter().map(String::as_str);
        let is_owner = |option: &str| option.starts_with("uid=") || option.starts_with("gid=");
        let settings =
            all().filter(|option| is_setting(option) && (has_all_users || !is_owner(option)));
        let settings = Vec::from_iter(settings).join(",");
        let flags = all().filter_map(flag).collect();
        Ok(mount(Some("tmpfs"), place, Some("tmpfs"), flags, Some(settings.as_str()))?)
    }
}
