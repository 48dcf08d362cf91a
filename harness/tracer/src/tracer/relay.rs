//! Shows the output of the first program while the world runs.
//!
//! The program writes to a file, so that it cannot notice who reads it.

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::api::places::{OUTPUT, RUN};
use crate::ptrace::switches::real_time;

/// Interval at which the output file is polled.
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) struct Relay {
    is_on: bool,
    /// The folder of the run outside of the world.
    folder: String,
    file: Option<File>,
    looked: Duration,
}

impl Relay {
    pub(crate) fn new(is_on: bool, folder: &Path) -> Relay {
        // Nothing is left of an earlier world in the same folder.
        let _ = std::fs::remove_file(PathBuf::from(RUN).join(OUTPUT));
        Relay { is_on, folder: folder.display().to_string(), file: None, looked: real_time() }
    }

    /// The path of the output file inside the simulation.
    pub(crate) fn path(&self) -> PathBuf {
        PathBuf::from(RUN).join(OUTPUT)
    }

    /// Copies new output to stderr, if it is time.
    pub(crate) fn pass_on(&mut self) {
        if self.is_on && real_time() >= self.looked + PAUSE {
            self.finish();
        }
    }

    /// Copies all new output to stderr.
    pub(crate) fn finish(&mut self) {
        if !self.is_on {
            return;
        }
        self.looked = real_time();
        if self.file.is_none() {
            self.file = File::open(self.path()).ok();
        }
        let mut text = Vec::new();
        if let Some(file) = &mut self.file {
            // Output that cannot be shown is still in the file.
            let _ = file.read_to_end(&mut text);
            let _ = std::io::stderr()
                .write_all(String::from_utf8_lossy(&text).replace(RUN, &self.folder).as_bytes());
        }
    }
}
