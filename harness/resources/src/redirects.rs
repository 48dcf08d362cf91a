//! Follows the files to which servers have redirected their standard output or error, as in `server 2>>err.log`, so that
//! the logs of their nodes have that output too.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt;
use std::time::SystemTime;

use nix::fcntl::{AtFlags, OFlag, openat};
use nix::libc::{S_IFMT, S_IFREG};
use nix::sys::stat::{Mode, fstatat};
use nix::time::ClockId;

/// Maximum number of files that are followed. Each takes a descriptor.
const FILES_MAX: usize = 64;
/// Maximum number of files whose length is noted. A script may redirect its output to any number of files.
const NOTED_MAX: usize = 4096;

/// The followed files of all nodes.
#[derive(Debug)]
pub struct Redirects {
    files: BTreeMap<FileId, Followed>,
    /// A time before the first start of a node.
    began: SystemTime,
    /// When each node first started, for the nodes of [`Redirects::note_start`].
    first_starts: BTreeMap<u16, SystemTime>,
    /// The length of files when they became the output of a process.
    lengths: BTreeMap<FileId, u64>,
}

/// The device, the inode and the time of creation, because a new file may get the inode of a deleted one.
type FileId = (u64, u64, Option<SystemTime>);

fn id_of(file: &Metadata) -> FileId {
    (file.dev(), file.ino(), file.created().ok())
}

impl Default for Redirects {
    fn default() -> Redirects {
        // The kernel stamps files with this clock, which is up to a tick behind the exact one.
        let now = ClockId::CLOCK_REALTIME_COARSE.now().expect("Linux has this clock");
        Redirects {
            files: BTreeMap::new(),
            began: SystemTime::UNIX_EPOCH + now.into(),
            first_starts: BTreeMap::new(),
            lengths: BTreeMap::new(),
        }
    }
}

#[derive(Debug)]
struct Followed {
    /// `None` if several nodes write to the file, because a line then belongs to no known node.
    node: Option<u16>,
    file: File,
    copied: u64,
}

impl Redirects {
    /// Call this before `node` starts. A file that exists by its first start is not its output, even if the run has
    /// created the file, such as the copy of a mounted folder with old logs.
    pub fn note_start(&mut self, node: u16) {
        self.first_starts.entry(node).or_insert_with(|| {
            let now = SystemTime::now();
            // The node's own files must get a later time, and the clock of files moves in ticks.
            let tick = ClockId::CLOCK_REALTIME_COARSE.res().expect("Linux has this clock");
            std::thread::sleep(tick.into());
            now
        });
    }

    /// Call this before the process `pid` makes `descriptor` its output. What the file has by then is not output.
    pub fn note_redirect(&mut self, proc: BorrowedFd<'_>, pid: i32, descriptor: i32) {
        if self.lengths.len() < NOTED_MAX
            && let Some((_, metadata)) = regular_file(proc, pid, descriptor, OFlag::O_PATH)
        {
            let length = self.lengths.entry(id_of(&metadata)).or_insert(u64::MAX);
            *length = metadata.len().min(*length);
        }
    }

    /// Follows the output of the process `pid` of `node`, if it goes to regular files. `proc` is the folder /proc.
    /// The process must be a server: a script also writes data that way, as in `echo $key >file`.
    pub fn follow(&mut self, node: u16, proc: BorrowedFd<'_>, pid: i32) {
        let began = *self.first_starts.get(&node).unwrap_or(&self.began);
        for descriptor in [1, 2] {
            if self.files.len() < FILES_MAX
                && let Some((file, metadata)) = regular_file(proc, pid, descriptor, OFlag::O_RDONLY)
            {
                // What an older file has already may be of earlier runs, unless it was emptied, as by `2>err.log`.
                let is_new = metadata.created().is_ok_and(|it| it >= began)
                    || flags(proc, pid, descriptor).is_some_and(|it| !it.contains(OFlag::O_APPEND));
                let noted = self.lengths.get(&id_of(&metadata)).copied();
                let copied = noted.unwrap_or(if is_new { 0 } else { metadata.len() });
                let new = Followed { node: Some(node), file, copied };
                let known = self.files.entry(id_of(&metadata)).or_insert(new);
                known.node = known.node.filter(|it| *it == node);
            }
        }
    }

    /// Whether `node` has a followed file.
    pub fn has(&self, node: u16) -> bool {
        self.files.values().any(|it| it.node == Some(node))
    }

    /// Appends the new output of `node` to its `log`.
    pub fn copy(&mut self, node: u16, mut log: &File) -> io::Result<()> {
        let mut deleted = Vec::new();
        for (key, followed) in self.files.iter_mut().filter(|(_, it)| it.node == Some(node)) {
            let metadata = followed.file.metadata()?;
            // A start or a power loss may have shortened the file. No line is copied twice.
            followed.copied = followed.copied.min(metadata.len());
            followed.file.seek(SeekFrom::Start(followed.copied))?;
            let mut new = (&followed.file).take(metadata.len() - followed.copied);
            followed.copied += io::copy(&mut new, &mut log)?;
            deleted.extend((metadata.nlink() == 0).then_some(*key));
        }
        self.files.retain(|key, _| !deleted.contains(key));
        Ok(())
    }
}

/// Opens the file of a process's descriptor, if it is a regular file.
fn regular_file(
    proc: BorrowedFd<'_>,
    pid: i32,
    descriptor: i32,
    access: OFlag,
) -> Option<(File, Metadata)> {
    let path = format!("{pid}/fd/{descriptor}");
    // To open a pipe would add a reader to it.
    let status = fstatat(proc, path.as_str(), AtFlags::empty());
    status.ok().filter(|it| it.st_mode & S_IFMT == S_IFREG)?;
    let flags = access | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    let file = File::from(openat(proc, path.as_str(), flags, Mode::empty()).ok()?);
    let metadata = file.metadata().ok()?;
    Some((file, metadata))
}

/// The flags with which a process's descriptor was opened.
fn flags(proc: BorrowedFd<'_>, pid: i32, descriptor: i32) -> Option<OFlag> {
    let path = format!("{pid}/fdinfo/{descriptor}");
    let file = openat(proc, path.as_str(), OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty());
    let text = io::read_to_string(File::from(file.ok()?)).ok()?;
    let octal = text.lines().find_map(|line| line.strip_prefix("flags:"))?;
    i32::from_str_radix(octal.trim(), 8).ok().map(OFlag::from_bits_retain)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::fd::{AsFd, AsRawFd};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn only_the_new_lines_of_a_node_s_own_file_reach_its_log() {
        let (mut output, log) =
            (tempfile::NamedTempFile::new().unwrap(), tempfile::tempfile().unwrap());
        writeln!(output, "an earlier run").unwrap();
        let appending = File::options().append(true).open(&output).unwrap();
        let mut cat = Command::new("cat");
        let cat = cat.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(appending);
        let mut cat = cat.spawn().unwrap();
        let proc = File::open("/proc").unwrap();
        let mut redirects = Redirects { began: SystemTime::now(), ..Redirects::default() };
        for (node, line) in [(1, "first"), (1, "second"), (2, "of any node")] {
            redirects.follow(node, proc.as_fd(), cat.id().cast_signed());
            writeln!(output, "{line}").unwrap();
            [1, 2].into_iter().for_each(|node| redirects.copy(node, &log).unwrap());
        }
        cat.wait().unwrap();
        (&log).rewind().unwrap();
        assert_eq!(io::read_to_string(log).unwrap(), "first\nsecond\n");
    }

    /// The log of node 1, whose server has `output`.
    fn log_of(mut redirects: Redirects, output: File) -> String {
        let (proc, log) = (File::open("/proc").unwrap(), tempfile::tempfile().unwrap());
        let mut cat = Command::new("cat");
        let cat = cat.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(output);
        let mut cat = cat.spawn().unwrap();
        redirects.follow(1, proc.as_fd(), cat.id().cast_signed());
        redirects.copy(1, &log).unwrap();
        cat.wait().unwrap();
        (&log).rewind().unwrap();
        io::read_to_string(log).unwrap()
    }

    /// A new file that is open for appending.
    fn file_with(line: &str) -> File {
        let mut file = tempfile::Builder::new().append(true).tempfile().unwrap().into_file();
        writeln!(file, "{line}").unwrap();
        file
    }

    #[test]
    fn a_file_of_this_run_is_copied_from_its_start() {
        assert_eq!(log_of(Redirects::default(), file_with("an early panic")), "an early panic\n");
    }

    #[test]
    fn a_file_that_was_copied_for_the_node_is_not_its_output() {
        let mut redirects = Redirects::default();
        let copy = file_with("an old panic");
        redirects.note_start(1);
        assert_eq!(log_of(redirects, copy), "");
    }

    #[test]
    fn an_older_file_that_is_overwritten_is_copied_from_its_start() {
        let (mut redirects, mut file) = (Redirects::default(), tempfile::tempfile().unwrap());
        redirects.note_start(1);
        writeln!(file, "an early panic").unwrap();
        assert_eq!(log_of(redirects, file), "an early panic\n");
    }

    #[test]
    fn output_begins_where_the_file_ended_at_its_first_redirect() {
        let (proc, mut redirects) = (File::open("/proc").unwrap(), Redirects::default());
        let mut file = file_with("an old panic");
        for line in ["first", "second"] {
            let pid = std::process::id().cast_signed();
            redirects.note_redirect(proc.as_fd(), pid, file.as_raw_fd());
            writeln!(file, "{line}").unwrap();
        }
        assert_eq!(log_of(redirects, file), "first\nsecond\n");
    }
}
