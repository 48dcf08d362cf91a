//! Output of client programs on stderr: kept in a file, and shown line by line with the name of its
//! program, as long as it says something new.

use std::collections::HashMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use platform::output;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::unix::pipe;

/// Name of the file in the folder of the run.
pub(super) const FILE: &str = "clients.log";
/// Longest line; the rest continues on a new line.
const LINE_BYTES_MAX: u64 = 8 << 10;
/// How often the terminal shows lines that differ only in numbers, and (below) how many different lines it shows.
const REPEATS_MAX: u32 = 3;
const KINDS_MAX: usize = 40;

/// The shared log of all client programs of a run.
#[derive(Debug, Clone, Default)]
pub(super) struct Messages {
    path: Option<PathBuf>,
    /// None until the first message.
    file: Arc<Mutex<Option<File>>>,
    shown: Arc<Mutex<Shown>>,
}

/// The lines that the terminal has had.
#[derive(Debug, Default)]
struct Shown {
    /// The count of each line, without its numbers.
    counts: HashMap<String, u32>,
    has_left_out: bool,
}

impl Shown {
    /// The text that the terminal gets for `line`, if any.
    fn admit<'a>(&mut self, line: &'a str) -> Option<&'a str> {
        let kind = line.replace(|sign: char| sign.is_ascii_digit(), "");
        if self.counts.len() < KINDS_MAX || self.counts.contains_key(&kind) {
            let count = self.counts.entry(kind).or_default();
            if *count < REPEATS_MAX {
                *count += 1;
                return Some(line);
            }
        }
        let is_first = !std::mem::replace(&mut self.has_left_out, true);
        is_first.then_some("some further output of the clients is only in clients.log")
    }
}

impl Messages {
    /// Creates the file at `path` with the first message. Without a path the messages are only
    /// shown.
    pub(super) fn new(path: Option<PathBuf>) -> Messages {
        Messages { path, ..Messages::default() }
    }

    /// Copies the output of a pipe until it ends, on a background thread.
    pub(super) fn spawn_pipe_reader(&self, writer: String, pipe: OwnedFd) -> io::Result<()> {
        let pipe = pipe::Receiver::from_owned_fd(pipe)?;
        tokio::spawn(self.clone().read(writer, pipe));
        Ok(())
    }

    async fn read(self, writer: String, pipe: pipe::Receiver) {
        let mut pipe = BufReader::new(pipe);
        let mut line = Vec::new();
        while let Ok(1..) = (&mut pipe).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
            self.show(&format!("{writer}: {}", String::from_utf8_lossy(&line).trim_end()));
            line.clear();
        }
    }

    /// Appends a line to the file, and shows it unless the terminal has had enough such lines.
    pub(super) fn show(&self, line: &str) {
        let shown = if self.path.is_some() { self.shown.lock().admit(line) } else { Some(line) };
        shown.into_iter().for_each(output::note);
        self.log(line);
    }

    /// Appends a line to the file, without showing it.
    pub(super) fn log(&self, line: &str) {
        let mut file = self.file.lock();
        if let (None, Some(path)) = (file.as_ref(), &self.path) {
            // No verdict depends on this file, so a run goes on without it.
            *file = OpenOptions::new().create(true).append(true).open(path).ok();
        }
        if let Some(file) = file.as_mut() {
            let _ = writeln!(file, "{line}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_warning_hides_no_other_line() {
        let mut shown = Shown::default();
        let warnings =
            Vec::from_iter((0..500).map(|it| format!("client of n{}: retry {it}", it % 3)));
        let admitted = Vec::from_iter(warnings.iter().filter_map(|line| shown.admit(line)));
        assert_eq!(admitted[..3], warnings[..3]);
        assert!(admitted.len() == 4 && admitted[3].ends_with(FILE), "{admitted:?}");
        assert_eq!(shown.admit("client of n1: KeyError"), Some("client of n1: KeyError"));
        let different = (0..500).filter(|count| shown.admit(&"x".repeat(*count)).is_some());
        assert_eq!(different.count(), KINDS_MAX - 2);
    }

    #[tokio::test]
    async fn each_line_is_kept_with_its_writer() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(FILE);
        let messages = Messages::new(Some(path.clone()));
        let (mut writer, reader) = pipe::pipe().unwrap();
        let text = b"connects\nbad \xff byte\nwithout its end";
        tokio::io::AsyncWriteExt::write_all(&mut writer, text).await.unwrap();
        drop(writer);
        assert!(!path.exists());
        messages.read("client of n2 [7]".to_owned(), reader).await;
        let kept = std::fs::read_to_string(path).unwrap();
        let expected = ["connects", "bad \u{fffd} byte", "without its end"];
        assert_eq!(kept, expected.map(|line| format!("client of n2 [7]: {line}\n")).concat());
    }
}
