//! The stdout or stderr of a command in a live container.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;

use nix::poll::{PollFd, PollFlags, poll};

/// Number of bytes that are kept from the beginning, and (below) from the end, of an output.
const HEAD_BYTES: usize = 96 << 10;
const TAIL_BYTES: usize = 32 << 10;
/// Enough reads to empty a full pipe.
const LAST_READS_MAX: usize = 16;

pub(crate) struct Output {
    /// The pipe from the command. `None` once the output has ended.
    pub(crate) pipe: Option<io::PipeReader>,
    /// The file for the output. It gets the beginning at once, because a kill of the container ends this process too.
    file: Option<PathBuf>,
    tail: Vec<u8>,
    total: usize,
}

impl Output {
    pub(crate) fn new(pipe: Option<impl Into<OwnedFd>>, file: Option<PathBuf>) -> Output {
        Output { pipe: pipe.map(|pipe| pipe.into().into()), file, tail: Vec::new(), total: 0 }
    }

    /// Reads once, if the pipe has something. Returns whether it had.
    pub(crate) fn read(&mut self) -> bool {
        let Some(pipe) = &mut self.pipe else { return false };
        if poll(&mut [PollFd::new(pipe.as_fd(), PollFlags::POLLIN)], 0_u8) != Ok(1) {
            return false;
        }
        let mut buffer = [0; 16 << 10];
        match pipe.read(&mut buffer) {
            Ok(0) | Err(_) => self.pipe = None,
            Ok(length) => self.add(&buffer[..length]),
        }
        true
    }

    fn add(&mut self, bytes: &[u8]) {
        self.append(&bytes[..bytes.len().min(HEAD_BYTES.saturating_sub(self.total))]);
        self.total += bytes.len();
        self.tail.extend(bytes);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
    }

    fn append(&self, bytes: &[u8]) {
        if let Some(path) = self.file.as_ref().filter(|_| !bytes.is_empty()) {
            // The result of the command matters more, and has the end of the output too.
            let _ = File::options()
                .create(true)
                .append(true)
                .open(path)
                .and_then(|mut file| file.write_all(bytes));
        }
    }

    /// Reads the rest without waiting, and returns the end. A thread discards the further output of a process that is
    /// left behind, which SIGPIPE would otherwise end.
    pub(crate) fn finish(mut self) -> String {
        (0..LAST_READS_MAX).take_while(|_| self.read()).count();
        let unwritten = self.total.saturating_sub(HEAD_BYTES);
        if unwritten > TAIL_BYTES {
            self.append(format!("\n[{} bytes are left out]\n", unwritten - TAIL_BYTES).as_bytes());
        }
        self.append(&self.tail[self.tail.len().saturating_sub(unwritten)..]);
        if let Some(mut pipe) = self.pipe {
            let _ = std::thread::Builder::new().spawn(move || io::copy(&mut pipe, &mut io::sink()));
        }
        String::from_utf8_lossy(&self.tail).trim().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(text: &str) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut output = Output::new(None::<OwnedFd>, Some(file.path().to_owned()));
        text.as_bytes().chunks(1000).for_each(|part| output.add(part));
        output.finish();
        std::fs::read_to_string(file.path()).unwrap()
    }

    #[test]
    fn only_the_middle_of_a_long_output_is_left_out() {
        let [head, tail] = ["a".repeat(HEAD_BYTES), "z".repeat(TAIL_BYTES)];
        for whole in ["short".to_owned(), format!("{head}z"), format!("{head}{tail}")] {
            assert_eq!(kept(&whole), whole);
        }
        assert_eq!(
            kept(&format!("{head}middle{tail}")),
            format!("{head}\n[6 bytes are left out]\n{tail}")
        );
    }
}
