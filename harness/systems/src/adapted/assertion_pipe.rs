//! A named pipe whose bytes the harness appends to a file. Programs can truncate a file, but not a pipe.
//!
//! Invariant: the harness holds both ends, so an `open` never waits, and a kill loses nothing.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::stat::Mode;
use parking_lot::Mutex;

/// A file stops growing beyond this size. The check of the assertions reports such a file.
const FILE_BYTES_MAX: usize = 64 << 20;
const BUFFER_BYTES: usize = 64 << 10;
/// Enough reads to empty the largest pipe that an ordinary user can have.
const READS_MAX: usize = 16;

pub(super) struct AssertionPipe {
    reader: Arc<Reader>,
    /// Keeps the pipe open, because the thread that copies ends when all writers are closed.
    _writer: File,
}

struct Reader {
    pipe: File,
    target: Mutex<Target>,
}

#[derive(Default)]
struct Target {
    /// The file for the pipe's bytes. It is created with the first byte.
    file: PathBuf,
    bytes: usize,
    failure: Option<String>,
}

impl AssertionPipe {
    /// Creates a pipe to which every user can write.
    pub(super) fn create(path: &Path) -> io::Result<AssertionPipe> {
        nix::unistd::mkfifo(path, Mode::S_IRUSR)?;
        fs::set_permissions(path, Permissions::from_mode(0o666))?;
        let pipe = File::options().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(path)?;
        let writer = File::options().write(true).open(path)?;
        let reader = Arc::new(Reader { pipe, target: Mutex::default() });
        let copier = reader.clone();
        std::thread::Builder::new().name("assertions".to_owned()).spawn(move || copier.copy())?;
        Ok(AssertionPipe { reader, _writer: writer })
    }

    /// Sends all further bytes to this file.
    pub(super) fn redirect(&self, file: PathBuf) {
        let mut target = self.reader.target.lock();
        self.reader.drain(&mut target);
        target.file = file;
        target.bytes = 0;
    }

    /// The file that gets the pipe's bytes now.
    pub(super) fn file(&self) -> PathBuf {
        self.reader.target.lock().file.clone()
    }

    /// Returns when the file has all that was written before the call. Fails if bytes were ever lost.
    pub(super) fn flush(&self) -> Result<(), String> {
        let mut target = self.reader.target.lock();
        self.reader.drain(&mut target);
        target.failure.clone().map_or(Ok(()), Err)
    }
}

impl Reader {
    fn copy(&self) {
        loop {
            let mut polled = [PollFd::new(self.pipe.as_fd(), PollFlags::POLLIN)];
            match poll(&mut polled, PollTimeout::NONE) {
                Ok(_) if polled[0].revents() == Some(PollFlags::POLLHUP) => return,
                Ok(_) | Err(Errno::EINTR) => self.drain(&mut self.target.lock()),
                Err(errno) => {
                    self.target.lock().failure =
                        Some(format!("cannot wait for assertions: {errno}"));
                    return;
                }
            }
        }
    }

    fn drain(&self, target: &mut Target) {
        let mut buffer = [0; BUFFER_BYTES];
        for _ in 0..READS_MAX {
            let Ok(length @ 1..) = (&self.pipe).read(&mut buffer) else { return };
            if target.bytes > FILE_BYTES_MAX {
                continue;
            }
            target.bytes += length;
            let file = File::options().create(true).append(true).open(&target.file);
            if let Err(error) = file.and_then(|mut file| file.write_all(&buffer[..length])) {
                target.failure = Some(format!("cannot write {}: {error}", target.file.display()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_writer_that_truncates_erases_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let [path, first, second] =
            ["pipe", "first", "second"].map(|name| folder.path().join(name));
        let pipe = AssertionPipe::create(&path).unwrap();
        pipe.redirect(first.clone());
        ["a\n", "b\n"].iter().for_each(|line| fs::write(&path, line).unwrap());
        pipe.redirect(second.clone());
        fs::write(&path, "c\n").unwrap();
        pipe.flush().unwrap();
        assert_eq!(
            [first, second].map(|file| fs::read_to_string(file).unwrap()),
            ["a\nb\n", "c\n"]
        );

        pipe.redirect(folder.path().join("missing/third"));
        fs::write(&path, "d\n").unwrap();
        assert!(pipe.flush().unwrap_err().contains("missing/third"));
    }
}
