//! The output of `doctor`: one entry for each part, printed as soon as the part has been tried.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::sync::Arc;

use platform::output;
use report::terminal::Colour;
use report::words;
use runner::run::nodes::cluster::Cluster;
use runner::run::process::stop::Stop;
use workloads::checker::Verdict;

/// Maximum number of lines that are shown of a log, or of the output of programs.
pub(super) const TAIL_LINES: usize = 10;
/// Maximum number of bytes that are read from the end of the output of programs.
const TAIL_BYTES: u64 = 16 << 10;
/// Maximum length of a line in a failure, in characters.
const LINE_MAX: usize = 400;

const EXIT_HINT: &str = "find out why the nodes exited first; the other errors may follow from that. \
                         `exits.expected` allows a harmless exit";

/// The reason why a part does not work.
#[derive(Debug)]
pub(super) struct Failure {
    reason: String,
    hint: Option<String>,
}

impl Failure {
    pub(super) fn new(reason: impl ToString) -> Failure {
        Failure { reason: reason.to_string(), hint: None }
    }

    pub(super) fn from_error(error: &(dyn std::error::Error + 'static)) -> Failure {
        Failure::new(output::format_error_chain(error))
    }

    pub(super) fn with_hint(self, hint: impl ToString) -> Failure {
        Failure { hint: Some(hint.to_string()), ..self }
    }

    /// Adds quoted lines below a heading, if there are any.
    pub(super) fn with_quoted_lines(mut self, heading: &str, lines: &str) -> Failure {
        if !lines.trim().is_empty() {
            self.reason.push_str(&format!("\n{heading}:"));
            self.reason.extend(lines.lines().map(|line| format!("\n  | {line}")));
        }
        self
    }
}

/// A part failed or the user pressed Ctrl-C, so the parts that depend on it are not tried.
#[derive(Debug)]
pub(super) struct Halted;

/// The parts that were tried.
#[derive(Default)]
pub(super) struct Checklist {
    passed: u64,
    failed: Vec<String>,
    /// The optional parts that the adapter file does not have.
    unset: Vec<String>,
    stderr: Option<CapturedStderr>,
    stop: Option<Stop>,
    /// The cluster on which parts are being tried.
    cluster: Option<Arc<Cluster>>,
}

impl Checklist {
    /// From now on the stderr of this process and its programs goes to a file, and is shown with
    /// failures only. A client that cannot start would otherwise repeat its error until the timeout.
    pub(super) fn capture_stderr(&mut self, file: &Path) -> io::Result<()> {
        self.stderr = Some(CapturedStderr::begin(file)?);
        Ok(())
    }

    pub(super) fn release_stderr(&mut self) {
        self.stderr = None;
    }

    /// From now on, a failure first names the nodes of this cluster that have exited.
    pub(super) fn watch(&mut self, cluster: Option<Arc<Cluster>>) {
        self.cluster = cluster;
    }

    /// No part is tried after this stop was requested.
    pub(super) fn end_on(&mut self, stop: Stop) {
        self.stop = Some(stop);
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop.as_ref().is_some_and(Stop::is_requested)
    }

    /// Tries a part, which describes its success in a few words.
    pub(super) fn check(
        &mut self,
        part: &str,
        attempt: impl FnOnce() -> Result<String, Failure>,
    ) -> Result<(), Halted> {
        if self.is_stopped() {
            return Err(Halted);
        }
        let seen = attempt().map_err(|failure| self.fail(part, failure))?;
        self.pass(part, &seen);
        self.take_stderr();
        Ok(())
    }

    pub(super) fn pass(&mut self, part: &str, seen: &str) {
        self.passed += 1;
        print_entry(&coloured(Verdict::Valid, "ok    "), part, &output::one_line(seen));
    }

    pub(super) fn fail(&mut self, part: &str, failure: Failure) -> Halted {
        // Ctrl-C also ends the client programs.
        if self.is_stopped() {
            return Halted;
        }
        self.failed.push(part.to_owned());
        let Failure { mut reason, mut hint } =
            failure.with_quoted_lines("stderr of programs", &self.take_stderr());
        let exits = self.cluster.as_ref().map(|it| it.crash_sentences()).unwrap_or_default();
        if !exits.is_empty() {
            reason = format!("{}\n{reason}", exits.join("\n"));
            // The hint of the part would send the user to the client, which only sees the consequence.
            hint = hint.filter(|_| part.starts_with("node.")).or(Some(EXIT_HINT.to_owned()));
        }
        print_entry(&coloured(Verdict::Invalid, "FAILED"), part, "");
        let hint = hint.map(|hint| format!("hint: {hint}"));
        for line in reason.lines().chain(hint.as_deref()) {
            output::result(&format!("        {}\n", words::shorten(line, LINE_MAX)));
        }
        Halted
    }

    /// Names a part that the adapter file lacks, with its use.
    pub(super) fn print_absent(&self, part: &str, benefit: &str) {
        print_entry("absent", part, benefit);
    }

    /// Remembers an optional part that the adapter file lacks, for [`Checklist::print_optional`].
    pub(super) fn record_missing_optional(&mut self, part: &str) {
        self.unset.push(part.to_owned());
    }

    /// Names all optional parts that the adapter file lacks, in one line.
    pub(super) fn print_optional(&self) {
        if !self.unset.is_empty() {
            let parts = self.unset.join(", ");
            self.print_absent(
                "optional parts",
                &format!("{parts}; see docs/reference/adapter-file.md"),
            );
        }
    }

    /// Names a part that cannot be tried here, with the reason.
    pub(super) fn print_untried(&self, part: &str, reason: &str) {
        print_entry("skip  ", part, reason);
    }

    pub(super) fn note(&self, part: &str, text: &str) {
        print_entry("note  ", part, &output::one_line(text));
    }

    pub(super) fn print_waiting(&self, text: &str) {
        print_entry("wait  ", "", &output::one_line(&words::shorten(text, LINE_MAX)));
    }

    /// The verdict on all parts, and a sentence about it.
    pub(super) fn summary(&self) -> (Verdict, String) {
        if !self.failed.is_empty() {
            (Verdict::Invalid, format!("failed: {}", self.failed.join(", ")))
        } else if self.is_stopped() {
            (Verdict::Unknown, "stopped before all parts were tested".to_owned())
        } else {
            (
                Verdict::Valid,
                format!("all {} that were tried work", words::format_count(self.passed, "part")),
            )
        }
    }

    fn take_stderr(&mut self) -> String {
        self.stderr.as_mut().and_then(|stderr| stderr.take().ok()).unwrap_or_default()
    }
}

fn coloured(verdict: Verdict, text: &str) -> String {
    Colour::for_stream(&io::stdout()).verdict(verdict, text)
}

fn print_entry(state: &str, part: &str, text: &str) {
    let line = format!("{state}  {:<22}  {text}", output::one_line(part));
    output::result(&format!("{}\n", line.trim_end()));
}

/// Redirects stderr to a file until it is dropped.
struct CapturedStderr {
    original: OwnedFd,
    unread: File,
}

impl CapturedStderr {
    fn begin(path: &Path) -> io::Result<CapturedStderr> {
        let original = io::stderr().as_fd().try_clone_to_owned()?;
        let written = File::options().create(true).append(true).open(path)?;
        let unread = File::open(path)?;
        nix::unistd::dup2_stderr(written)?;
        Ok(CapturedStderr { original, unread })
    }

    /// The last lines that were written since the previous call.
    fn take(&mut self) -> io::Result<String> {
        let length = self.unread.metadata()?.len();
        let start = self.unread.stream_position()?.max(length.saturating_sub(TAIL_BYTES));
        self.unread.seek(SeekFrom::Start(start))?;
        let mut bytes = Vec::new();
        (&mut self.unread).take(TAIL_BYTES).read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().collect();
        Ok(lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n"))
    }
}

impl Drop for CapturedStderr {
    fn drop(&mut self) {
        // A failure of stderr cannot be reported.
        let _ = nix::unistd::dup2_stderr(&self.original);
        if std::thread::panicking() {
            output::note(&self.take().unwrap_or_default());
        }
    }
}
