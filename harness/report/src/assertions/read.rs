//! Reads the files of the SDKs: one JSON object on each line, in protocol version 1.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use record::output::one_line;
use serde::Deserialize;
use serde_json::Value;

use super::{Assertion, Assertions, Kind, NAME, Violation};
use crate::words;

/// Maximum number of bytes that are read of a line, and (below) of a file and of all files.
const LINE_MAX: u64 = 4 << 20;
pub(super) const FILE_MAX: u64 = 64 << 20;
const TOTAL_MAX: u64 = 512 << 20;
/// Maximum number of assertions that are kept. Violated ones have their own limit, so that none is displaced.
pub(super) const ASSERTIONS_MAX: usize = 10_000;
const VIOLATED_MAX: usize = 50;
/// Maximum number of details per violation, and (below) of characters in a message, a location or a detail.
const DETAILS_MAX: usize = 12;
const MESSAGE_MAX: usize = 200;
const DETAIL_MAX: usize = 2_000;

#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Entry>,
}

/// The declaration or an evaluation of an assertion.
#[derive(Deserialize)]
struct Entry {
    message: String,
    assert_type: AssertType,
    must_hit: bool,
    /// False in a declaration.
    hit: bool,
    condition: bool,
    #[serde(default)]
    location: Value,
    #[serde(default)]
    details: Value,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

impl Assertions {
    /// Reads the assertions of the run in this folder; none if no program wrote any.
    pub fn read(run: &Path) -> Assertions {
        Assertions::read_files(run, &|_| true)
    }

    /// Like `read`, but only reads the files with the wanted names, such as `n1-command-7.jsonl`.
    pub fn read_files(run: &Path, is_wanted: &dyn Fn(&str) -> bool) -> Assertions {
        let mut assertions = Assertions::default();
        let folder = run.join(NAME);
        let paths = files(&folder).unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                assertions.unread = Some(format!("{NAME}: {error}"));
            }
            Vec::new()
        });
        let mut left = TOTAL_MAX;
        for path in paths {
            let name = path.trim_prefix(&folder).to_string_lossy();
            let name = one_line(&name);
            if is_wanted(&name)
                && let Err(error) = assertions.read_file(&path, &name, &mut left)
            {
                assertions.unread.get_or_insert(format!("{NAME}/{name}: {error}"));
            }
        }
        assertions
    }

    /// Reads a file, and subtracts its bytes from `left`.
    fn read_file(&mut self, path: &Path, name: &str, left: &mut u64) -> io::Result<()> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        if length == 0 {
            self.empty.push(name.to_owned());
        }
        let limit = length.min(FILE_MAX).min(*left);
        *left -= limit;
        if limit < length {
            let reason = format!("only {limit} of {length} bytes were read");
            self.unread.get_or_insert(format!("{NAME}/{name}: {reason}"));
        }
        let program = program(name);
        let command = name
            .trim_end_matches(".jsonl")
            .split_once("-command-")
            .and_then(|(_, number)| number.parse().ok());
        let mut reader = BufReader::new(file.take(limit));
        let mut line = Vec::new();
        for number in 1_u64.. {
            line.clear();
            if reader.by_ref().take(LINE_MAX).read_until(b'\n', &mut line)? == 0 {
                break;
            }
            let is_complete = line.ends_with(b"\n");
            let entry = if !is_complete && line.len() as u64 == LINE_MAX {
                reader.skip_until(b'\n')?;
                Err(format!("it is longer than {LINE_MAX} bytes"))
            } else {
                match entry(&line) {
                    Err(error) if !is_complete && error.is_eof() => {
                        self.torn += 1;
                        continue;
                    }
                    read => read.map_err(|error| text(&error.to_string(), MESSAGE_MAX)),
                }
            };
            match entry {
                Ok(Some(entry)) => self.add(&entry, &program, command),
                Ok(None) => {}
                Err(reason) => {
                    let place = || format!("{NAME}/{name}, line {number}: {reason}");
                    self.unread.get_or_insert_with(place);
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, entry: &Entry, program: &str, command: Option<u64>) {
        let kind = match (entry.assert_type, entry.must_hit) {
            (AssertType::Always, true) => Kind::Always,
            (AssertType::Always, false) => Kind::AlwaysOrUnreachable,
            (AssertType::Sometimes, _) => Kind::Sometimes,
            (AssertType::Reachability, true) => Kind::Reachable,
            (AssertType::Reachability, false) => Kind::Unreachable,
        };
        let name = format!("{} \"{}\"", kind.word(), text(&entry.message, MESSAGE_MAX));
        let is_violated = entry.hit && kind.is_violated_by(entry.condition);
        let has_room =
            self.all.len() < ASSERTIONS_MAX || is_violated && self.violated < VIOLATED_MAX;
        if !has_room && !self.all.contains_key(&name) {
            return;
        }
        let assertion = self.all.entry(name).or_insert_with_key(|name| Assertion {
            name: name.clone(),
            kind,
            location: location(&entry.location),
            is_evaluated: false,
            times_true: 0,
            times_false: 0,
            violation: None,
        });
        assertion.is_evaluated |= entry.hit;
        let is_true = kind == Kind::Reachable || entry.condition && !is_violated;
        assertion.times_true += u64::from(entry.hit && is_true);
        assertion.times_false += u64::from(entry.hit && !is_true);
        if !is_violated {
            return;
        }
        match &mut assertion.violation {
            Some(first) if first.program == program => {}
            Some(first) => drop(first.other_programs.insert(program.to_owned())),
            None if self.violated < VIOLATED_MAX => {
                self.violated += 1;
                // Several places may have the same message.
                assertion.location = location(&entry.location);
                assertion.violation = Some(Violation {
                    program: program.to_owned(),
                    command,
                    details: details(&entry.details),
                    other_programs: BTreeSet::new(),
                });
            }
            None => {}
        }
    }
}

/// The ordinary files in the folder and in its subfolders, in the order of their names.
fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in walkdir::WalkDir::new(folder).max_depth(2) {
        let entry = entry?;
        if entry.file_type().is_file() && entry.path().extension().is_some_and(|end| end == "jsonl")
        {
            files.push(entry.into_path());
        }
    }
    files.sort();
    Ok(files)
}

/// The writer of a file, such as `n2 (start 1)` for `n2-1.jsonl`, or `n2` for `n2/sdk.jsonl`.
fn program(file: &str) -> String {
    let name = file.split(['/', '.']).next().unwrap_or(file);
    match name.split_once('-') {
        Some(("client", number)) => format!("client {number}"),
        Some((node, rest)) if let Some(number) = rest.strip_prefix("command-") => {
            format!("{node} (test command {number})")
        }
        Some((node, start)) => format!("{node} (start {start})"),
        None => name.to_owned(),
    }
}

/// The assertion on a line; none for an empty line and for other events.
fn entry(line: &[u8]) -> serde_json::Result<Option<Entry>> {
    let line = String::from_utf8_lossy(line);
    if line.trim().is_empty() {
        return Ok(None);
    }
    let line = without_lone_surrogates(line.trim_end());
    serde_json::from_str::<Line>(&line).map(|line| line.antithesis_assert)
}

/// Replaces the escapes of lone surrogates, which `serde_json` refuses. Python writes them for bytes that are not
/// UTF-8.
fn without_lone_surrogates(line: &str) -> String {
    const ESCAPE_LENGTH: usize = r"\ud800".len();
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix(r"\u")?.get(..4)?, 16).ok();
    let is_low = |text: &str| matches!(unit(text), Some(0xdc00..=0xdfff));
    let mut mended = String::with_capacity(line.len());
    let mut rest = line;
    while let Some(start) = rest.find('\\') {
        let (before, escape) = rest.split_at(start);
        let (length, replacement) = match unit(escape) {
            Some(0xd800..=0xdbff) if is_low(&escape[ESCAPE_LENGTH..]) => (2 * ESCAPE_LENGTH, None),
            Some(0xd800..=0xdfff) => (ESCAPE_LENGTH, Some("\u{fffd}")),
            _ if escape.starts_with(r"\\") => (2, None),
            _ => (1, None),
        };
        mended.extend([before, replacement.unwrap_or(&escape[..length])]);
        rest = &escape[length..];
    }
    mended + rest
}

/// Formats a location, such as `src/log.rs:41 in append`.
fn location(location: &Value) -> String {
    let part = |name: &str| location[name].as_str().filter(|part| !part.is_empty());
    let mut place = part("file").unwrap_or_default().to_owned();
    if let Some(line) = location["begin_line"].as_u64().filter(|&line| line > 0) {
        place += &format!(":{line}");
    }
    if let Some(function) = part("function") {
        place += &format!(" in {function}");
    }
    text(place.trim_start(), DETAIL_MAX)
}

/// Formats each field, such as `term = 4`.
fn details(details: &Value) -> Vec<String> {
    let line = |name: &str, value: &Value| text(&format!("{name} = {value}"), DETAIL_MAX);
    match details {
        Value::Null => Vec::new(),
        Value::Object(fields) if fields.len() <= DETAILS_MAX => {
            fields.iter().map(|(name, value)| line(name, value)).collect()
        }
        whole => vec![line("details", whole)],
    }
}

/// A program's text on one line, without control characters.
fn text(text: &str, limit: usize) -> String {
    one_line(&words::shorten(text, limit))
}
