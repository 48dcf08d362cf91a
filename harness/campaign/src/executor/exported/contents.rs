//! Copies the content of a text file into an export, without its private parts.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::sync::LazyLock;

use regex::Regex;
use report::node_log::Arrival;

use crate::executor::redaction::Redactor;

/// A file is read in pieces of this many bytes, each extended to the end of its line.
const PIECE: u64 = 1 << 20;
/// Maximum number of bytes by which a piece is extended.
const LINE_MAX: u64 = 64 << 20;

/// The offsets at which the replaced parts of a file end: in the original, and in the copy.
pub(super) type Shifts = Vec<(u64, u64)>;

/// Whether the file has a text that `redactor` replaces.
pub(super) fn is_private(source: &Path, redactor: &Redactor) -> io::Result<bool> {
    Ok(!redact(source, &mut io::sink(), redactor)?.is_empty())
}

pub(super) fn copy(source: &Path, target: &Path, redactor: &Redactor) -> io::Result<Shifts> {
    let mut copy = BufWriter::new(File::create(target)?);
    let shifts = redact(source, &mut copy, redactor)?;
    copy.flush().map(|()| shifts)
}

fn redact(source: &Path, copy: &mut dyn Write, redactor: &Redactor) -> io::Result<Shifts> {
    let mut reader = BufReader::new(File::open(source)?);
    let (mut shifts, mut piece, mut read, mut written) = (Vec::new(), Vec::new(), 0, 0);
    while reader.by_ref().take(PIECE).read_to_end(&mut piece)? > 0 {
        reader.by_ref().take(LINE_MAX).read_until(b'\n', &mut piece)?;
        let note = |before: usize, after: usize| {
            shifts.push((read + before as u64, written + after as u64))
        };
        let redacted = redactor.bytes(&piece, note);
        copy.write_all(&redacted)?;
        (read, written) = (read + piece.len() as u64, written + redacted.len() as u64);
        piece.clear();
    }
    Ok(shifts)
}

/// Corrects the lengths of `node`'s log in the copied file `arrivals`, which gives each line its time.
pub(super) fn shift_arrivals(arrivals: &Path, node: &str, shifts: &Shifts) -> anyhow::Result<()> {
    let mut text = String::new();
    for mut arrival in report::recorded_run::read_json_lines::<Arrival>(arrivals)? {
        let earlier = &shifts[..shifts.partition_point(|(before, _)| *before <= arrival.length)];
        if let Some((before, after)) = earlier.last().filter(|_| arrival.node.to_string() == node) {
            arrival.length = arrival.length - before + after;
        }
        text += &(serde_json::to_string(&arrival)? + "\n");
    }
    // The copy may be a hard link.
    fs::remove_file(arrivals)?;
    Ok(fs::write(arrivals, text)?)
}

/// The page of a finding without the nodes' command lines and configuration, which version 0.4.0 included.
pub(super) fn without_start_scripts(page: &str) -> Cow<'_, str> {
    // The Markdown indents each script, and the HTML escapes it, so no script can contain its own end.
    static SCRIPTS: LazyLock<Regex> = LazyLock::new(|| {
        let markdown = r"### Command lines and configuration\n.*?\n(?<next>### )";
        let html = "<details><summary>Command line and configuration of .*?</details>";
        Regex::new(&format!("(?s){markdown}|{html}")).expect("the pattern is valid")
    });
    SCRIPTS.replace_all(page, "$next")
}
