//! The live line: the progress of a run.

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use record::output::one_line;
use workloads::checker::Verdict;

use crate::terminal::{Colour, verdict_word};
use crate::words;

/// Maximum time between two lines if the output is not a terminal. CI systems end silent jobs.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Maximum length of the description of a fault in a plain line, in characters.
const FAULT_MAX: usize = 90;

/// Returns to the start of a terminal's line, and clears it.
pub const CLEAR: &str = "\r\x1b[2K";

/// The text that replaces the current line of a terminal. Wrapping is off meanwhile, so that a long
/// line is cut instead of doubled.
pub fn replace_line_text(line: &str) -> String {
    format!("{CLEAR}\x1b[?7l{line}\x1b[?7h")
}

/// The numbers of the live line.
#[derive(Debug, Clone, PartialEq)]
pub struct LiveNumbers {
    /// Time since the run began.
    pub elapsed: Duration,
    /// Length of the workload, if it is limited.
    pub time_limit: Option<Duration>,
    /// Successful operations per second in the last few seconds.
    pub ops_per_second: f64,
    /// Median latency in the last few seconds.
    pub p50: Option<Duration>,
    /// 99th percentile of the latency in the last few seconds.
    pub p99: Option<Duration>,
    /// Descriptions of the active faults, such as `partition: majorities-ring`.
    pub faults: Vec<String>,
    /// The verdict so far, if a checker runs during the run.
    pub verdict: Option<Verdict>,
}

/// The output mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LiveMode {
    /// Rewrites one line of a terminal.
    Rewrite(Colour),
    /// Plain lines: one for each fault, and one with the numbers after 30 seconds without a line.
    Lines,
}

/// Renders [`LiveNumbers`] repeatedly.
#[derive(Debug)]
pub struct LiveLine {
    mode: LiveMode,
    shown: Option<LiveNumbers>,
    /// The time of the last plain line.
    written: Duration,
}

impl LiveMode {
    /// The mode for a stream: rewriting only on a terminal.
    pub fn for_stream(stream: &impl IsTerminal) -> LiveMode {
        if stream.is_terminal() {
            LiveMode::Rewrite(Colour::for_stream(stream))
        } else {
            LiveMode::Lines
        }
    }
}

impl LiveLine {
    /// A live line that has not been shown yet.
    pub fn new(mode: LiveMode) -> LiveLine {
        LiveLine { mode, shown: None, written: Duration::ZERO }
    }

    /// Shows the numbers if it is time to. May be called at any rate.
    pub fn update(&mut self, out: &mut impl Write, numbers: &LiveNumbers) -> io::Result<()> {
        match self.mode {
            LiveMode::Rewrite(colour) => {
                out.write_all(replace_line_text(&line(numbers, colour)).as_bytes())?;
            }
            LiveMode::Lines => {
                let earlier = self.shown.as_ref();
                let is_new = |fault: &&String| earlier.is_none_or(|it| !it.faults.contains(fault));
                for fault in numbers.faults.iter().filter(is_new) {
                    let fault = words::shorten(&one_line(fault), FAULT_MAX);
                    writeln!(out, "{:5.1} s  {fault}", numbers.elapsed.as_secs_f64())?;
                    self.written = numbers.elapsed;
                }
                if numbers.elapsed >= self.written + SILENCE_MAX
                    || earlier.is_some_and(|earlier| earlier.verdict != numbers.verdict)
                {
                    writeln!(out, "{}", line(numbers, Colour::Never))?;
                    self.written = numbers.elapsed;
                }
            }
        }
        self.shown = Some(numbers.clone());
        out.flush()
    }

    /// Removes the line, so that other output can follow. The next update shows it again.
    pub fn clear(&mut self, out: &mut impl Write) -> io::Result<()> {
        if let (LiveMode::Rewrite(_), Some(_)) = (self.mode, &self.shown) {
            out.write_all(CLEAR.as_bytes())?;
            out.flush()?;
        }
        Ok(())
    }
}

/// `12 s of 60 s | 1,204 ops/s | p50 1.2 ms, p99 8.4 ms | fault: partition | valid so far`
fn line(numbers: &LiveNumbers, colour: Colour) -> String {
    let nanoseconds = |duration: Duration| duration.as_nanos() as u64;
    let time = match numbers.time_limit {
        Some(limit) => format!("{} s of {} s", numbers.elapsed.as_secs(), limit.as_secs()),
        None => format!("{} s", numbers.elapsed.as_secs()),
    };
    let latency = match (numbers.p50, numbers.p99) {
        (Some(p50), Some(p99)) => format!(
            "p50 {}, p99 {}",
            words::duration(nanoseconds(p50)),
            words::duration(nanoseconds(p99))
        ),
        (Some(p50), None) => format!("p50 {}", words::duration(nanoseconds(p50))),
        _ if numbers.ops_per_second > 0.0 => "few operations succeed".to_owned(),
        _ => "no operation succeeds".to_owned(),
    };
    let fault = match numbers.faults.as_slice() {
        [] => "no fault".to_owned(),
        faults => format!("fault: {}", faults.join(", ")),
    };
    let verdict = numbers.verdict.map_or_default(|verdict| {
        format!(" | {} so far", colour.verdict(verdict, &verdict_word(verdict).to_lowercase()))
    });
    format!(
        "{time} | {} ops/s | {latency} | {fault}{verdict}",
        words::count(numbers.ops_per_second.max(0.0).round() as u64)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    fn numbers(seconds: u64, faults: &[&str]) -> LiveNumbers {
        LiveNumbers {
            elapsed: Duration::from_secs(seconds),
            time_limit: Some(Duration::from_secs(60)),
            ops_per_second: 1204.4,
            p50: Some(Duration::from_micros(1200)),
            p99: Some(Duration::from_micros(8400)),
            faults: faults.iter().map(|&fault| fault.to_owned()).collect(),
            verdict: None,
        }
    }

    #[test]
    fn a_log_gets_one_line_for_each_fault_and_is_never_silent_for_long() {
        let mut out = Vec::new();
        let mut live = LiveLine::new(LiveMode::Lines);
        for second in 0..45 {
            let faults: &[&str] = if matches!(second, 7..9 | 11) { &["pause n3"] } else { &[] };
            live.update(&mut out, &numbers(second, faults)).unwrap();
        }
        expect![[r#"
              7.0 s  pause n3
             11.0 s  pause n3
            41 s of 60 s | 1,204 ops/s | p50 1.2 ms, p99 8.4 ms | no fault
        "#]]
        .assert_eq(&String::from_utf8(out).unwrap());
    }

    #[test]
    fn a_terminal_line_is_rewritten_and_can_be_cleared() {
        let mut out = Vec::new();
        let mut live = LiveLine::new(LiveMode::Rewrite(Colour::Never));
        live.update(&mut out, &numbers(1, &[])).unwrap();
        live.clear(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.starts_with("\r\x1b[2K\x1b[?7l1 s of 60 s | "));
        assert!(text.ends_with("\x1b[?7h\r\x1b[2K"));
        assert!(!text.contains('\n'));
    }
}
