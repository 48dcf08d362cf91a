//! Follows the files to which servers have redirected their standard output or error, as in `server 2>>err.log`, so that
//! the logs of their nodes have that output too.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use nix::fcntl::{AtFlags, OFlag, openat};
use nix::libc::{O_APPEND, S_IFMT, S_IFREG};
use nix::sys::stat::{Mode, fstatat};
use nix::time::ClockId;

use crate::seen_part::SeenPart;

/// The descriptors of standard output and error.
const OUTPUTS: [i32; 2] = [1, 2];
/// Maximum number of files that are followed. Each takes a descriptor.
const FILES_MAX: usize = 64;
/// Longest wait for the next tick of the clock of files, which may have been set back.
const TICK_MAX: Duration = Duration::from_secs(1);

/// The followed files of all nodes.
#[derive(Debug)]
pub struct Redirects {
    files: BTreeMap<FileId, Followed>,
    /// A time before the first start of a node.
    began: SystemTime,
    /// When each node first started, for the nodes of [`Redirects::note_start`].
    first_starts: BTreeMap<u16, SystemTime>,
}

/// The device, the inode and the time of creation, because a new file may get the inode of a deleted one.
type FileId = (u64, u64, Option<SystemTime>);

fn id_of(file: &Metadata) -> FileId {
    (file.dev(), file.ino(), file.created().ok())
}

/// The clock with which the kernel stamps files. It moves in ticks, and so is behind the exact one.
fn time_of_files() -> SystemTime {
    let now = ClockId::CLOCK_REALTIME_COARSE.now().expect("Linux has this clock");
    SystemTime::UNIX_EPOCH + now.into()
}

impl Default for Redirects {
    fn default() -> Redirects {
        Redirects { files: BTreeMap::new(), began: time_of_files(), first_starts: BTreeMap::new() }
    }
}

#[derive(Debug)]
struct Followed {
    /// `None` if several nodes write to the file, because a line then belongs to no known node.
    node: Option<u16>,
    file: File,
    copied: SeenPart,
}

/// What the files of a process's standard output and error had when they were redirected. A child inherits it.
#[derive(Debug, Clone, Default)]
pub struct EarlierOutput([Option<(FileId, Arc<SeenPart>)>; 2]);

impl EarlierOutput {
    /// Call this before the process `pid` copies its descriptor `from` to `to`. `proc` is the folder /proc.
    pub fn note(&mut self, proc: BorrowedFd<'_>, pid: i32, from: i32, to: i32) {
        let Some(position) = OUTPUTS.iter().position(|it| *it == to) else { return };
        self.0[position] = regular_file(proc, pid, from).and_then(|(file, metadata)| {
            let id = id_of(&metadata);
            let known = self.of(id).cloned();
            Some((id, known.or_else(|| SeenPart::of(&file, metadata.len()).ok().map(Arc::new))?))
        });
    }

    fn of(&self, file: FileId) -> Option<&Arc<SeenPart>> {
        self.0.iter().flatten().find(|it| it.0 == file).map(|it| &it.1)
    }
}

impl Redirects {
    /// Call this before `node` starts. A file that exists by its first start is not its output, even if the run has
    /// created the file, such as the copy of a mounted folder with old logs.
    pub fn note_start(&mut self, node: u16) {
        self.first_starts.entry(node).or_insert_with(|| {
            let (now, deadline) = (SystemTime::now(), Instant::now() + TICK_MAX);
            // The node's own files must get a later time.
            while time_of_files() < now && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(1));
            }
            now
        });
    }

    /// Follows the output of the process `pid` of `node`, if it goes to regular files. `proc` is the folder /proc.
    /// The process must be a server: a script also writes data that way, as in `echo $key >file`.
    /// `earlier` is empty in a real run, which does not see a process redirect its output.
    pub fn follow(&mut self, node: u16, proc: BorrowedFd<'_>, pid: i32, earlier: &EarlierOutput) {
        let began = *self.first_starts.get(&node).unwrap_or(&self.began);
        for descriptor in OUTPUTS {
            let Some((file, metadata)) = regular_file(proc, pid, descriptor) else { continue };
            let id = id_of(&metadata);
            if let Some(known) = self.files.get_mut(&id) {
                known.node = known.node.filter(|it| *it == node);
            } else if self.files.len() < FILES_MAX {
                let is_new = metadata.created().is_ok_and(|it| it >= began);
                let copied = match earlier.of(id) {
                    Some(seen) => Ok(SeenPart::clone(seen)),
                    None if is_new || was_emptied(proc, pid, descriptor, metadata.len()) => {
                        Ok(SeenPart::default())
                    }
                    // What an older file has already may be of earlier runs.
                    None => SeenPart::of(&file, metadata.len()),
                };
                self.files
                    .extend(copied.map(|copied| (id, Followed { node: Some(node), file, copied })));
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
            let start = followed.copied.end_in(&followed.file)?;
            let metadata = followed.file.metadata()?;
            followed.file.seek(SeekFrom::Start(start))?;
            let mut new = (&followed.file).take(metadata.len().saturating_sub(start));
            let end = start + io::copy(&mut new, &mut log)?;
            if [start, end] != [followed.copied.length(); 2] {
                followed.copied = SeenPart::of(&followed.file, end)?;
            }
            deleted.extend((metadata.nlink() == 0).then_some(*key));
        }
        self.files.retain(|key, _| !deleted.contains(key));
        Ok(())
    }
}

/// Opens the file of a process's descriptor, if it is a regular file.
fn regular_file(proc: BorrowedFd<'_>, pid: i32, descriptor: i32) -> Option<(File, Metadata)> {
    let path = format!("{pid}/fd/{descriptor}");
    // To open a pipe would add a reader to it.
    let status = fstatat(proc, path.as_str(), AtFlags::empty());
    status.ok().filter(|it| it.st_mode & S_IFMT == S_IFREG)?;
    let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    let file = File::from(openat(proc, path.as_str(), flags, Mode::empty()).ok()?);
    let metadata = file.metadata().ok()?;
    Some((file, metadata))
}

/// Whether the file of a process's descriptor, which has this `length`, was emptied for the process, as by `2>err.log`.
/// A program may also append by seeking to the end, but then the file is longer than what the program has written.
fn was_emptied(proc: BorrowedFd<'_>, pid: i32, descriptor: i32, length: u64) -> bool {
    let field = |file: &str, name: &str, radix: u32| {
        let (path, flags) = (format!("{pid}/{file}"), OFlag::O_RDONLY | OFlag::O_CLOEXEC);
        let file = File::from(openat(proc, path.as_str(), flags, Mode::empty()).ok()?);
        let text = io::read_to_string(file).ok()?;
        u64::from_str_radix(text.lines().find_map(|it| it.strip_prefix(name))?.trim(), radix).ok()
    };
    field(&format!("fdinfo/{descriptor}"), "flags:", 8).is_some_and(|it| it & O_APPEND as u64 == 0)
        && field("io", "wchar:", 10).is_some_and(|written| written >= length)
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
            redirects.follow(node, proc.as_fd(), cat.id().cast_signed(), &EarlierOutput::default());
            writeln!(output, "{line}").unwrap();
            [1, 2].into_iter().for_each(|node| redirects.copy(node, &log).unwrap());
        }
        cat.wait().unwrap();
        (&log).rewind().unwrap();
        assert_eq!(io::read_to_string(log).unwrap(), "first\nsecond\n");
    }

    /// The log of node 1, whose server has `output`, and prints "early" before it is up.
    fn log_of(mut redirects: Redirects, earlier: &EarlierOutput, output: File) -> String {
        let (proc, log) = (File::open("/proc").unwrap(), tempfile::tempfile().unwrap());
        let mut server = Command::new("sh");
        server.args(["-c", "echo early >&2; echo; exec cat"]);
        let server = server.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(output);
        let mut server = server.spawn().unwrap();
        server.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        redirects.follow(1, proc.as_fd(), server.id().cast_signed(), earlier);
        redirects.copy(1, &log).unwrap();
        server.wait().unwrap();
        (&log).rewind().unwrap();
        io::read_to_string(log).unwrap()
    }

    fn file_with(text: &str, appends: bool) -> File {
        let mut file = tempfile::Builder::new().append(appends).tempfile().unwrap().into_file();
        file.write_all(text.as_bytes()).unwrap();
        file
    }

    #[test]
    fn a_file_of_this_run_is_copied_from_its_start() {
        let log = log_of(Redirects::default(), &EarlierOutput::default(), file_with("", true));
        assert_eq!(log, "early\n");
    }

    #[test]
    fn a_file_that_is_older_than_its_node_is_copied_whole_only_if_it_was_emptied() {
        for (text, appends, log) in
            [("an old panic\n", true, ""), ("an old panic\n", false, ""), ("", false, "early\n")]
        {
            let mut redirects = Redirects::default();
            let file = file_with(text, appends);
            redirects.note_start(1);
            assert_eq!(log_of(redirects, &EarlierOutput::default(), file), log);
        }
    }

    #[test]
    fn output_begins_where_the_file_ended_at_its_redirect() {
        let (proc, redirects) = (File::open("/proc").unwrap(), Redirects::default());
        let (file, mut earlier) = (file_with("an old panic\n", true), EarlierOutput::default());
        earlier.note(proc.as_fd(), std::process::id().cast_signed(), file.as_raw_fd(), 2);
        assert_eq!(log_of(redirects, &earlier, file), "early\n");
    }
}
