//! Lines of node logs, placed on the time axis of the run.
//!
//! A line has the time at which the harness saw it arrive. Its own time only refines that, because
//! it may be missing, in another zone, or from a clock that a fault has moved.

mod selection;

use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;
use record::NodeId;
use serde::{Deserialize, Serialize};

pub use self::selection::LineKind;
use self::selection::{Kinds, sample};
use crate::log_level::{LogLevel, log_level};
use crate::log_lines::{self, Line};
use crate::results::RunFacts;

/// Maximum number of lines that a report shows of one node, and of all.
const NODE_LINES_MAX: usize = 400;
const RUN_LINES_MAX: usize = 2_000;
/// Maximum number of lines that [`texts_until`] returns.
const READ_MAX: usize = 1_000_000;
/// Longest text of a line in characters.
const TEXT_MAX: usize = 240;

/// Words with which the store and etcd log that they have installed a snapshot of another node.
const INSTALLED: [&str; 2] = ["installed a snapshot", "applied snapshot"];

/// The file of a run that has an [`Arrival`] on each line.
pub const ARRIVALS: &str = "log-arrivals.jsonl";
/// A line's own timestamp is used if it is at most this many nanoseconds before the line's arrival.
const ARRIVAL_DELAY_MAX: u64 = 50_000_000;

/// The length that the log of a node had at some time.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Arrival {
    pub node: NodeId,
    time: u64,
    pub length: u64,
}

impl Arrival {
    /// `time` is in ns since the run began, `length` in bytes.
    pub fn new(node: NodeId, time: u64, length: u64) -> Arrival {
        Arrival { node, time, length }
    }
}

/// The numbers of lines in all logs of a run.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LogCounts {
    pub(crate) lines: u64,
    /// Lines with the level of an error, or a higher one.
    pub(crate) errors: u64,
}

/// Severity of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Anything else.
    Info,
    /// A warning.
    Warn,
    /// An error, or a panic.
    Error,
}

/// A line of a node's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// The node.
    pub node: String,
    /// Time in ns since the run began.
    pub time: u64,
    /// Severity.
    pub level: Level,
    /// The text without the time.
    pub text: String,
}

/// The lines that the nodes logged during a run and while they ended, sorted by time.
pub fn of_run(folder: &Path, facts: &RunFacts) -> Vec<LogLine> {
    around(folder, facts, &[])
}

/// A failure, or the start or end of a fault. A sample of a log keeps the lines next to it.
#[derive(Debug, Clone)]
pub(crate) struct Moment {
    pub(crate) time: u64,
    pub(crate) is_failure: bool,
    pub(crate) text: String,
}

/// Like [`of_run`], with the lines next to `moments`, which are sorted by time.
pub(crate) fn around(folder: &Path, facts: &RunFacts, moments: &[Moment]) -> Vec<LogLine> {
    /// Time for the nodes to end, in nanoseconds. Later times are those of another time zone.
    const ENDING: u64 = 600_000_000_000;
    let mut lines = read(folder, &crate::files::node_logs(folder), facts.began_at, moments);
    lines.retain(|line| line.time <= facts.end.saturating_add(ENDING));
    lines
}

/// Reads the logs `nodes/<node>/log` below `folder`, and sorts the lines by time. `began_at` is the
/// start of the run in ns since 1970; earlier lines are left out.
fn read(folder: &Path, logs: &[String], began_at: Option<u64>, moments: &[Moment]) -> Vec<LogLine> {
    let Some(began_at) = began_at else { return Vec::new() };
    let arrivals = arrivals(folder);
    let mut all = Vec::new();
    let room = NODE_LINES_MAX.min(RUN_LINES_MAX / with_nodes(logs).count().max(1));
    for (node, log) in with_nodes(logs) {
        let log = folder.join(log);
        all.extend(sample(timed(&log, node, &arrivals, began_at, |_| true), room, moments));
    }
    all.sort_by_key(|line| line.time);
    all
}

/// The kinds of line that each node logged up to this time, in the order of their last lines.
pub fn kinds(folder: &Path, facts: &RunFacts, until: u64) -> Vec<LineKind> {
    let Some(began_at) = facts.began_at else { return Vec::new() };
    let arrivals = arrivals(folder);
    let mut all = Vec::new();
    for (node, log) in with_nodes(&crate::files::node_logs(folder)) {
        let log = folder.join(log);
        let mut kinds = Kinds::default();
        let lines = timed(&log, node, &arrivals, began_at, |_| true);
        lines.filter(|line| line.time <= until).for_each(|line| kinds.add(line));
        all.extend(kinds.into_sorted());
    }
    all.sort_by_key(|kind| kind.last.time);
    all
}

/// The times in a run at which nodes logged that they had installed a snapshot of another node.
pub fn snapshots_installed(folder: &Path, facts: &RunFacts) -> Vec<(u64, NodeId)> {
    let Some(began_at) = facts.began_at else { return Vec::new() };
    let arrivals = arrivals(folder);
    let is_wanted = |line: &str| INSTALLED.iter().any(|words| line.contains(words));
    let mut times = Vec::new();
    for (node, log) in with_nodes(&crate::files::node_logs(folder)) {
        let log = folder.join(log);
        let lines = timed(&log, node, &arrivals, began_at, is_wanted);
        times.extend(lines.map(|line| (line.time, node)));
    }
    times
}

/// The texts that a node logged up to this time of the run, with those of its first start.
pub fn texts_until(folder: &Path, node: NodeId, time: u64) -> Vec<String> {
    let own = Vec::from_iter(arrivals(folder).into_iter().filter(|arrival| arrival.node == node));
    let length = own
        .iter()
        .rfind(|arrival| arrival.time <= time)
        .or(own.first())
        .map_or(0, |arrival| arrival.length);
    let log = folder.join(format!("nodes/{node}/log"));
    let lines = log_lines::all(&log).take(READ_MAX).take_while(|line| line.offset < length);
    lines.filter_map(|line| Some(parse(&line.text, "", 0, Some(0))?.text)).collect()
}

/// The times at which the logs of a run have grown. Runs of earlier releases have none.
#[derive(Debug, Clone, Default)]
pub struct Arrivals(BTreeMap<NodeId, Vec<Arrival>>);

impl Arrivals {
    pub fn read(folder: &Path) -> Arrivals {
        arrivals(folder).into_iter().collect()
    }

    pub fn of_node(&self, node: NodeId) -> Arrivals {
        self.0.get(&node).into_iter().flatten().copied().collect()
    }

    /// The time at which the line at `offset` of `node`'s log arrived, in ns since the run began. Lines from
    /// before the run get the time 0, and lines after the last arrival get no time.
    pub fn time_of(&self, node: NodeId, offset: u64) -> Option<u64> {
        let own = self.0.get(&node)?;
        match own.partition_point(|arrival| arrival.length <= offset) {
            0 => Some(0),
            position => own.get(position).map(|arrival| arrival.time),
        }
    }
}

impl FromIterator<Arrival> for Arrivals {
    fn from_iter<I: IntoIterator<Item = Arrival>>(arrivals: I) -> Arrivals {
        let mut by_node: BTreeMap<NodeId, Vec<Arrival>> = BTreeMap::new();
        arrivals.into_iter().for_each(|it| by_node.entry(it.node).or_default().push(it));
        Arrivals(by_node)
    }
}

/// Counts the lines in the logs of a run.
pub(crate) fn count_log_lines(folder: &Path) -> LogCounts {
    let mut counts = LogCounts::default();
    for (_, log) in with_nodes(&crate::files::node_logs(folder)) {
        for line in log_lines::all(&folder.join(log)) {
            counts.lines += 1;
            counts.errors += u64::from(log_level(&line.text) >= Some(LogLevel::Error));
        }
    }
    counts
}

/// Those of the files that are the log of a node, each with its node.
fn with_nodes(files: &[String]) -> impl Iterator<Item = (NodeId, &String)> {
    files.iter().filter_map(|file| {
        let node = file.strip_circumfix("nodes/", "/log")?;
        Some((NodeId::try_from(node.to_owned()).ok()?, file))
    })
}

/// Reads the arrival times of the logs. There are none for runs of earlier releases, whose lines have only their own
/// times.
fn arrivals(folder: &Path) -> Vec<Arrival> {
    crate::recorded_run::read_json_lines(&folder.join(ARRIVALS)).unwrap_or_default()
}

/// The wanted lines of a log that were written since the run began.
fn timed(
    log: &Path,
    node: NodeId,
    arrivals: &[Arrival],
    began_at: u64,
    is_wanted: impl Fn(&str) -> bool,
) -> impl Iterator<Item = LogLine> {
    let arrivals: Vec<&Arrival> = arrivals.iter().filter(|arrival| arrival.node == node).collect();
    let name = node.to_string();
    let lines = log_lines::all(log);
    let wanted = lines.filter(move |line| is_wanted(&line.text) && !line.text.is_empty());
    wanted.filter_map(move |Line { offset, text, .. }| {
        // The first arrival has the lines from before the run.
        let position = arrivals.partition_point(|arrival| arrival.length <= offset);
        match arrivals.get(position) {
            Some(_) if position == 0 => None,
            arrival => parse(&text, &name, began_at, arrival.map(|arrival| arrival.time)),
        }
    })
}

/// Times without a zone, which are read as UTC: the number of words before each, and its format.
/// They are those of Redis, NATS and PostgreSQL.
const LOCAL_TIMES: [(usize, &str); 3] =
    [(1, "%d %b %Y %H:%M:%S%.f"), (1, "%Y/%m/%d %H:%M:%S%.f"), (0, "%Y-%m-%d %H:%M:%S%.f")];

/// Separates the time of a line from its text.
fn split_time(line: &str) -> Option<(Timestamp, String)> {
    if line.starts_with('{') {
        #[derive(serde::Deserialize)]
        struct EtcdLine {
            level: String,
            ts: String,
            msg: String,
        }
        let EtcdLine { level, ts, msg } = serde_json::from_str(line).ok()?;
        return Some((ts.parse().ok()?, format!("{} {msg}", level.to_uppercase())));
    }
    let (first, rest) = line.split_once(' ')?;
    if let Ok(time) = first.parse() {
        return Some((time, rest.to_owned()));
    }
    LOCAL_TIMES.iter().find_map(|&(before, format)| {
        let text = line.splitn(before + 1, ' ').nth(before)?;
        // Python and log4j write a comma before the milliseconds.
        let dotted = text.replacen(',', ".", 1);
        let (time, end) = jiff::fmt::strtime::BrokenDownTime::parse_prefix(format, dotted).ok()?;
        let time = jiff::tz::Offset::UTC.to_timestamp(time.to_datetime().ok()?).ok()?;
        Some((time, text.get(end..)?.to_owned()))
    })
}

/// Parses a line such as `2026-11-22T13:05:01.123456Z  INFO server::driver: leads in term 4`. None
/// if it has neither a time of its own nor one of arrival.
fn parse(line: &str, node: &str, began_at: u64, arrived: Option<u64>) -> Option<LogLine> {
    let (own, text) = split_time(line).unzip();
    let own = own.and_then(|time| u64::try_from(time.as_nanosecond()).ok()?.checked_sub(began_at));
    let fits = |own: &u64| {
        arrived
            .is_none_or(|arrived| (*own..=own.saturating_add(ARRIVAL_DELAY_MAX)).contains(&arrived))
    };
    let time = own.filter(fits).or(arrived)?;
    let level = match log_level(line) {
        Some(LogLevel::Error | LogLevel::Fatal) => Level::Error,
        Some(LogLevel::Warn) => Level::Warn,
        _ => Level::Info,
    };
    let text = super::words::shorten(text.as_deref().unwrap_or(line).trim(), TEXT_MAX);
    Some(LogLine { node: node.to_owned(), time, level, text })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEGAN: u64 = 1_700_000_000_000_000_000;

    fn line(nanoseconds: u64, rest: &str) -> String {
        let time = jiff::Timestamp::from_nanosecond(i128::from(BEGAN + nanoseconds)).unwrap();
        format!("{time} {rest}")
    }

    #[test]
    fn the_logs_of_other_systems_have_times_too() {
        for (line, text) in [
            (r#"{"level":"warn","ts":"2023-11-14T23:13:21.500+0100","msg":"slow"}"#, "WARN slow"),
            ("12:X 14 Nov 2023 22:13:21.500 # +sdown", "# +sdown"),
            ("[7] 2023/11/14 22:13:21.500000 [INF] ready", "[INF] ready"),
            ("2023-11-14 22:13:21.500 UTC LOG: ready", "UTC LOG: ready"),
            ("2023-11-14 22:13:21,500 INFO ready", "INFO ready"),
        ] {
            let parsed = parse(line, "n1", BEGAN, None).expect(line);
            assert_eq!((parsed.time, parsed.text.as_str()), (1_500_000_000, text));
        }
    }

    #[test]
    fn lines_have_their_time_in_the_run_and_those_without_one_are_left_out() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("nodes/n2")).unwrap();
        let lines = [
            line(2_000, " WARN server: slow"),
            line(1_000, " INFO server: <b>leads</b>"),
            "no time here".to_owned(),
            "2001-01-01T00:00:00Z  INFO before the run".to_owned(),
        ];
        std::fs::write(folder.path().join("nodes/n2/log"), lines.join("\n")).unwrap();
        let read = read(folder.path(), &["nodes/n2/log".to_owned()], Some(BEGAN), &[]);
        let told: Vec<(u64, Level, &str)> =
            read.iter().map(|line| (line.time, line.level, line.text.as_str())).collect();
        assert_eq!(
            told,
            [
                (1_000, Level::Info, "INFO server: <b>leads</b>"),
                (2_000, Level::Warn, "WARN server: slow")
            ]
        );
        assert_eq!(read[0].node, "n2");
    }

    #[test]
    fn lines_of_any_format_and_any_clock_have_the_time_of_their_arrival() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("nodes/n1")).unwrap();
        let written = [
            (0, "starting".to_owned()),
            (1_000_000_000, "no time here".to_owned()),
            (2_000_000_000, "2001-01-01T00:00:00Z WARN the clock jumped".to_owned()),
            (3_000_000_000, line(2_990_000_000, "INFO exact")),
        ];
        let mut log = String::new();
        let mut arrivals = String::new();
        for (time, line) in written {
            log += &format!("{line}\n");
            let arrival = Arrival::new(NodeId(1), time, log.len() as u64);
            arrivals += &format!("{}\n", serde_json::to_string(&arrival).unwrap());
        }
        std::fs::write(folder.path().join("nodes/n1/log"), log).unwrap();
        std::fs::write(folder.path().join(ARRIVALS), arrivals).unwrap();
        let read = read(folder.path(), &["nodes/n1/log".to_owned()], Some(BEGAN), &[]);
        let times: Vec<(u64, &str)> =
            read.iter().map(|line| (line.time / 1_000_000, line.text.as_str())).collect();
        assert_eq!(
            times,
            [(1000, "no time here"), (2000, "WARN the clock jumped"), (2990, "INFO exact")]
        );
    }
}
