//! Output of client programs on stderr: shown line by line with the name of its program, and kept
//! in a file.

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

/// The shared log of all client programs of a run.
#[derive(Debug, Clone, Default)]
pub(super) struct Messages {
    path: Option<PathBuf>,
    /// None until the first message.
    file: Arc<Mutex<Option<File>>>,
}

impl Messages {
    /// Creates the file at `path` with the first message. Without a path the messages are only
    /// shown.
    pub(super) fn new(path: Option<PathBuf>) -> Messages {
        Messages { path, file: Arc::default() }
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

    /// Shows a line, and appends it to the file.
    pub(super) fn show(&self, line: &str) {
        output::note(line);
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
