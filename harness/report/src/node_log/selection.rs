//! Reduces a log of any length to its most informative lines, in bounded memory. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use logs::pattern::fingerprint;

use super::{Level, LogLine, Moment};

/// The number of lines that are kept on each side of a failure, and of a fault's start or end.
const NEAR_FAILURE: usize = 20;
const NEAR_FAULT: usize = 3;
/// Maximum number of kinds of line that are kept for each level, and of evenly spaced lines.
const HELD_MAX: usize = 4_000;

/// The lines of one node that differ only in their numbers.
#[derive(Debug, Clone)]
pub struct LineKind {
    pub first: LogLine,
    pub last: LogLine,
    pub times: u64,
    /// The positions of these two lines in their log.
    positions: [usize; 2],
}

#[derive(Default)]
pub(super) struct Kinds {
    by_level: BTreeMap<Level, BTreeMap<u32, LineKind>>,
    lines: usize,
}

impl Kinds {
    pub(super) fn add(&mut self, line: LogLine) {
        let position = self.lines;
        self.lines += 1;
        let kinds = self.by_level.entry(line.level).or_default();
        if kinds.len() == HELD_MAX {
            // The start and the end of a log tell most.
            let mut positions = Vec::from_iter(kinds.values().map(|kind| kind.positions[1]));
            positions.sort_unstable();
            let middle = positions[HELD_MAX / 4]..positions[HELD_MAX / 2];
            kinds.retain(|_, kind| !middle.contains(&kind.positions[1]));
        }
        let kind = kinds.entry(fingerprint(&line.text)).or_insert_with(|| LineKind {
            first: line.clone(),
            last: line.clone(),
            times: 0,
            positions: [position; 2],
        });
        kind.last = line;
        kind.times += 1;
        kind.positions[1] = position;
    }

    pub(super) fn into_sorted(self) -> Vec<LineKind> {
        let mut all = Vec::from_iter(self.by_level.into_values().flat_map(BTreeMap::into_values));
        all.sort_by_key(|kind| kind.positions[1]);
        all
    }
}

/// Lines at equal distances, with their positions in the log.
#[derive(Default)]
struct Spread {
    lines: Vec<(usize, LogLine)>,
    seen: usize,
    halvings: u32,
}

impl Spread {
    fn add(&mut self, position: usize, line: &LogLine) {
        if self.lines.len() == HELD_MAX {
            self.lines = self.lines.drain(..).step_by(2).collect();
            self.halvings += 1;
        }
        if self.seen.is_multiple_of(1 << self.halvings) {
            self.lines.push((position, line.clone()));
        }
        self.seen += 1;
    }
}

/// The lines next to some moments.
#[derive(Default)]
struct Neighbours {
    recent: VecDeque<(usize, LogLine)>,
    /// The positions before which lines still follow a failure, and a fault.
    until: [usize; 2],
    /// The lines with their positions. Those at a failure come first, and then the closest.
    found: BTreeMap<(bool, usize, usize), LogLine>,
}

impl Neighbours {
    /// Adds a moment that lies just before the line at `position`.
    fn pass(&mut self, moment: &Moment, position: usize) {
        let reach = if moment.is_failure { NEAR_FAILURE } else { NEAR_FAULT };
        for (distance, (position, line)) in self.recent.iter().rev().take(reach).enumerate() {
            self.found.insert((!moment.is_failure, distance, *position), line.clone());
        }
        self.until[usize::from(!moment.is_failure)] = position + reach;
    }

    fn add(&mut self, position: usize, line: &LogLine) {
        for (is_fault, reach) in [(false, NEAR_FAILURE), (true, NEAR_FAULT)] {
            let left = self.until[usize::from(is_fault)].saturating_sub(position);
            self.found
                .extend((left > 0).then(|| ((is_fault, reach - left, position), line.clone())));
        }
        if self.recent.len() == NEAR_FAILURE {
            self.recent.pop_front();
        }
        self.recent.push_back((position, line.clone()));
    }
}

/// At most `room` lines. Up to half are next to `moments`. Then come the first and the last line of each kind,
/// severe and rare kinds first. The remaining room goes to lines from all over the log, severe lines first.
pub(super) fn sample(
    lines: impl Iterator<Item = LogLine>,
    room: usize,
    moments: &[Moment],
) -> Vec<LogLine> {
    let (mut kinds, mut neighbours) = (Kinds::default(), Neighbours::default());
    let mut spreads: BTreeMap<Level, Spread> = BTreeMap::new();
    let mut moments = moments.iter().peekable();
    for line in lines {
        while let Some(moment) = moments.next_if(|moment| moment.time < line.time) {
            neighbours.pass(moment, kinds.lines);
        }
        neighbours.add(kinds.lines, &line);
        spreads.entry(line.level).or_default().add(kinds.lines, &line);
        kinds.add(line);
    }
    moments.for_each(|moment| neighbours.pass(moment, kinds.lines));
    let near = neighbours.found.into_iter().take(room / 2);
    let mut kept = BTreeMap::from_iter(near.map(|((.., position), line)| (position, line)));
    let mut kinds = kinds.into_sorted();
    kinds.sort_by_key(|kind| (Reverse(kind.last.level), kind.times, Reverse(kind.positions[1])));
    let ends = |kind: LineKind| kind.positions.into_iter().zip([kind.first, kind.last]);
    kept.extend(kinds.into_iter().take((room - kept.len()) / 2).flat_map(ends));
    for Spread { mut lines, .. } in spreads.into_values().rev() {
        lines.retain(|(position, _)| !kept.contains_key(position));
        let room = (room - kept.len()).min(lines.len());
        kept.extend((0..room).map(|number| lines[number * lines.len() / room].clone()));
    }
    kept.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINES_MAX: usize = 400;

    #[test]
    fn the_lines_around_failures_and_faults_stay() {
        let line =
            |time| LogLine { node: "n1".to_owned(), time, level: Level::Info, text: String::new() };
        let moment = |time, is_failure| Moment { time, is_failure, text: String::new() };
        let moments = [moment(3_333, false), moment(14_444, true), moment(30_000, true)];
        let kept = sample((0..20_000).map(line), LINES_MAX, &moments);
        let mut wanted = (3_331..=3_336).chain(14_425..=14_464).chain(19_980..20_000);
        assert!(wanted.all(|time| kept.contains(&line(time))) && kept.len() == LINES_MAX);
    }

    fn sampled(count: u64, line: fn(u64) -> (Level, String)) -> Vec<u64> {
        let lines = (0..count).map(|time| {
            let (level, text) = line(time);
            LogLine { node: "n1".to_owned(), time, level, text }
        });
        sample(lines, LINES_MAX, &[]).iter().map(|line| line.time).collect()
    }

    #[test]
    fn a_short_log_stays_whole() {
        assert_eq!(sampled(400, |_| (Level::Info, String::new())), Vec::from_iter(0..400));
    }

    #[test]
    fn no_flood_hides_a_single_line_or_the_end() {
        let times = sampled(20_000, |time| match time {
            7_777 => (Level::Info, "a segment is missing".to_owned()),
            _ => (Level::Error, format!("peer {time} is slow")),
        });
        assert!(times.contains(&7_777) && times.ends_with(&[19_999]) && times.len() == LINES_MAX);
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] < 100));
    }

    #[test]
    fn an_error_stays_among_warnings_that_all_differ() {
        let times = sampled(20_000, |time| {
            let word = time.to_string().bytes().map(|digit| char::from(digit + 49)).collect();
            (if time == 7_777 { Level::Error } else { Level::Warn }, word)
        });
        assert!(times.contains(&7_777) && times.ends_with(&[19_999]));
    }
}
