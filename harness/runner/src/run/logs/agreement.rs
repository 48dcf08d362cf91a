//! The checks of an adapter file's `[logs.agree]`: all nodes, across their restarts, must log the same value
//! for a key. For example, only one node may log `became leader at term 7`.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, btree_map};
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use platform::{NodeId, output};
use report::log_lines::{self, Line};
use report::words;
use systems::{AgreementRule, LoggedFact};
use workloads::checker::{Anomaly, Check, CounterexampleOperation, Verdict};
use workloads::history::EventKind;

use crate::failure::AGREEMENT_PREFIX;

/// Maximum number of keys in memory, about 100 MB.
const KEYS_MAX: usize = 800_000;
/// The number of hash bits that choose the spill file for a key that does not fit into memory.
const PART_BITS: u32 = 6;
/// Maximum length of a quoted log line, in characters.
const LINE_MAX: usize = 190;
/// Maximum length of a key or value in a sentence, in characters.
const PART_MAX: usize = 60;

/// The log of one node, with what the run knows about its parts.
pub(crate) struct NodeLog {
    pub node: NodeId,
    pub path: PathBuf,
    /// The offsets at which the node's processes began to log, in ascending order.
    pub(crate) process_starts: Vec<u64>,
    /// The time of the line at an offset, in ns since the run began.
    pub(crate) time_at: Box<dyn Fn(u64) -> u64>,
    /// The offset of each wipe, and the time at which the node was a member again. In between, the node may
    /// have started a cluster of its own, whose terms and indexes begin anew.
    pub(crate) wipes: Vec<(u64, Option<u64>)>,
}

/// A line that states a fact. Only the two lines of a violation are read again for their text.
#[derive(Clone, Copy)]
struct Statement {
    value_hash: u64,
    /// The position of the line's log in the list of logs.
    log: usize,
    offset: u64,
    /// The position of the fact among those of its line.
    fact: usize,
    time: u64,
}

/// What the logs say under one rule.
#[derive(Default)]
struct Scan {
    lines: u64,
    keys: u64,
    /// The contradiction that was complete first, with the earlier line first.
    conflict: Option<[Statement; 2]>,
    /// Why some statements were not compared.
    error: Option<io::Error>,
    /// The node of a line that was too long to be compared.
    too_long: Option<NodeId>,
}

/// The check for the rule `name`. Its verdict is unknown if no line matches, because a pattern with a typo
/// would otherwise pass forever.
pub(crate) fn check(name: &str, rule: &AgreementRule, logs: &[NodeLog]) -> Check {
    let name = format!("{AGREEMENT_PREFIX}{name}");
    match scan(rule, logs, KEYS_MAX) {
        Scan { conflict: Some(conflict), .. } => violation(&name, rule, logs, conflict),
        Scan { error: Some(error), .. } => Check {
            reason: Some(format!("cannot keep the keys of the rule in a temporary file: {error}")),
            ..Check::new(&name, Verdict::Unknown, "not all log lines were compared".to_owned())
        },
        Scan { too_long: Some(node), .. } => Check {
            reason: Some(format!("{node} logged a line of more than 32 MiB; log a hash instead")),
            ..Check::new(&name, Verdict::Unknown, "not all log lines were compared".to_owned())
        },
        Scan { lines: 0, .. } => Check {
            reason: Some(format!(
                "no log line matches `{}`; correct the pattern, or let the nodes log such lines",
                rule.pattern()
            )),
            ..Check::new(
                &name,
                Verdict::Unknown,
                "the agreement rule matched no log line, so it checked nothing".to_owned(),
            )
        },
        Scan { lines, keys, .. } => {
            let [lines, keys] =
                [words::format_count(lines, "log line"), words::format_count(keys, "key")];
            Check::new(&name, Verdict::Valid, format!("no contradiction in {lines} about {keys}"))
        }
    }
}

/// Compares all statements, with at most `keys_max` keys in memory. Each log is read once.
fn scan(rule: &AgreementRule, logs: &[NodeLog], keys_max: usize) -> Scan {
    let mut scan = Scan::default();
    // The folder of the run is on a disk, whereas /tmp may be in memory.
    let folder = logs.first().and_then(|log| log.path.parent()).unwrap_or(Path::new(""));
    let mut table = KeyTable::new(folder, keys_max, 0);
    let compared = logs.iter().enumerate().try_for_each(|(position, log)| {
        for Line { offset, text, is_shortened, .. } in log.whole_lines() {
            if is_shortened {
                scan.too_long = Some(log.node);
                continue;
            }
            for (fact, LoggedFact { key, value }) in rule.facts(&text).enumerate() {
                let time = (log.time_at)(offset);
                if log.is_outside_of_cluster(offset, time) {
                    continue;
                }
                scan.lines += u64::from(fact == 0);
                let value_hash = if value.is_empty() { hash(log.node) } else { hash(value) };
                let new = Statement { value_hash, log: position, offset, fact, time };
                table.add([hash((0, &key)), hash((1, &key))], new, &mut scan)?;
            }
        }
        Ok(())
    });
    scan.error = compared.and_then(|()| table.finish(&mut scan)).err();
    scan
}

/// The hash of a key. A collision of two keys would be a false failure, so it has 128 bits.
type KeyHash = [u64; 2];

/// The earliest statement about each key. Once the table is full, the statements about further keys go to
/// temporary files by their hashes, and each file then gets a table of its own.
struct KeyTable<'a> {
    first_by_key: HashMap<KeyHash, Statement>,
    keys_max: usize,
    folder: &'a Path,
    files: BTreeMap<u64, BufWriter<File>>,
    /// The number of tables that have passed these keys on.
    depth: u32,
}

impl KeyTable<'_> {
    fn new(folder: &Path, keys_max: usize, depth: u32) -> KeyTable<'_> {
        KeyTable { first_by_key: HashMap::new(), keys_max, folder, files: BTreeMap::new(), depth }
    }

    fn add(&mut self, key: KeyHash, new: Statement, scan: &mut Scan) -> io::Result<()> {
        let is_full = self.first_by_key.len() >= self.keys_max;
        match self.first_by_key.entry(key) {
            Entry::Occupied(mut entry) => {
                let old = *entry.get();
                let pair = if new.time < old.time { [new, old] } else { [old, new] };
                entry.insert(pair[0]);
                if old.value_hash != new.value_hash {
                    scan.add_conflict(pair);
                }
            }
            Entry::Vacant(entry) if !is_full => drop(entry.insert(new)),
            Entry::Vacant(_) => {
                let part = key[0].rotate_right(self.depth * PART_BITS) % (1 << PART_BITS);
                let file = match self.files.entry(part) {
                    btree_map::Entry::Occupied(file) => file.into_mut(),
                    btree_map::Entry::Vacant(place) => {
                        place.insert(BufWriter::new(tempfile::tempfile_in(self.folder)?))
                    }
                };
                let Statement { value_hash, log, offset, fact, time } = new;
                let words = [key[0], key[1], value_hash, log as u64, offset, fact as u64, time];
                file.write_all(words.map(u64::to_ne_bytes).as_flattened())?;
            }
        }
        Ok(())
    }

    /// Frees the table, and compares the statements in its files.
    fn finish(self, scan: &mut Scan) -> io::Result<()> {
        scan.keys += self.first_by_key.len() as u64;
        drop(self.first_by_key);
        for file in self.files.into_values() {
            let mut file = BufReader::new(file.into_inner()?);
            file.rewind()?;
            let mut table = KeyTable::new(self.folder, self.keys_max, self.depth + 1);
            let mut words = [[0; 8]; 7];
            while !file.fill_buf()?.is_empty() {
                file.read_exact(words.as_flattened_mut())?;
                let [high, low, value_hash, log, offset, fact, time] =
                    words.map(u64::from_ne_bytes);
                let [log, fact] = [log, fact].map(|it| it as usize);
                table.add([high, low], Statement { value_hash, log, offset, fact, time }, scan)?;
            }
            table.finish(scan)?;
        }
        Ok(())
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Scan {
    fn add_conflict(&mut self, new: [Statement; 2]) {
        if self.conflict.is_none_or(|[_, second]| new[1].time < second.time) {
            self.conflict = Some(new);
        }
    }
}

impl NodeLog {
    /// The lines without those that a kill or the end of the run has cut short. The rest of `applied 812 9f3a`
    /// may be `applied 81`, which would state a wrong fact.
    fn whole_lines(&self) -> impl Iterator<Item = Line> {
        let file = File::open(&self.path).ok();
        let length = file.as_ref().and_then(|it| it.metadata().ok()).map_or(0, |it| it.len());
        let is_line_start = move |offset: u64| {
            let mut before = [0];
            let read = file.as_ref().zip(offset.checked_sub(1));
            read.is_none_or(|(file, at)| {
                file.read_exact_at(&mut before, at).is_ok() && before == *b"\n"
            })
        };
        let cuts = self.process_starts.iter().copied().chain([length]);
        let cuts = BTreeSet::from_iter(cuts.filter(|offset| !is_line_start(*offset)));
        let mut lines = log_lines::long_since(&self.path, 0)
            .take_while(move |it| it.offset < length)
            .peekable();
        std::iter::from_fn(move || {
            let line = lines.next()?;
            let end = lines.peek().map_or(length, |next| next.offset);
            Some(match cuts.range(line.offset + 1..=end).next_back() {
                None => Some(line),
                // The first line of the next process continues the line that was cut short.
                Some(&cut) if cut < end => log_lines::long_since(&self.path, cut).next(),
                Some(_) => None,
            })
        })
        .flatten()
    }

    fn is_outside_of_cluster(&self, offset: u64, time: u64) -> bool {
        let latest_wipe = self.wipes.iter().rfind(|(wiped_at, _)| *wiped_at <= offset);
        latest_wipe.is_some_and(|(_, rejoined)| rejoined.is_none_or(|rejoined| time < rejoined))
    }
}

/// The invalid check for two lines that contradict each other. The lines take the place of operations in
/// its anomaly, so that reports draw them on the timeline of the faults.
fn violation(
    name: &str,
    rule: &AgreementRule,
    logs: &[NodeLog],
    conflict: [Statement; 2],
) -> Check {
    let (mut key, mut claims, mut explanation) = (String::new(), Vec::new(), Vec::new());
    let mut operations = Vec::new();
    for (label, Statement { log, offset, fact, time, .. }) in ["A", "B"].into_iter().zip(conflict) {
        let NodeLog { node, path, .. } = &logs[log];
        let line = log_lines::long_since(path, offset).next().map(|it| it.text).unwrap_or_default();
        let fact = rule
            .facts(&line)
            .nth(fact)
            .unwrap_or(LoggedFact { key: Vec::new(), value: Vec::new() });
        let text = |parts: &[&str]| output::one_line(&words::shorten(&parts.join(" "), PART_MAX));
        key = text(&fact.key);
        let claim = match fact.value.is_empty() {
            true => format!("claimed {key}"),
            false => format!("logged {} for {key}", text(&fact.value)),
        };
        let moment = if time == 0 { "its start".to_owned() } else { words::format_time(time) };
        claims.push(format!("{node} {claim} at {moment}"));
        let line = output::one_line(&words::shorten(line.trim(), LINE_MAX));
        explanation.push(format!("{label}: at {moment}, {node} logged “{line}”."));
        operations.push(CounterexampleOperation {
            label: label.to_owned(),
            process: node.0.into(),
            node: Some(node.to_string()),
            f: "log".to_owned(),
            text: claim,
            outcome: EventKind::Ok,
            // A log line has no place in the history.
            invoke_index: u64::MAX,
            invoke_time: time,
            complete_time: Some(time),
        });
    }
    let anomaly = Anomaly {
        kind: "disagreement".to_owned(),
        key: None,
        operations,
        edges: Vec::new(),
        wrong: vec![1],
        explanation,
    };
    let summary = format!("the logs disagree about {key}: {}", claims.join(", and "));
    Check { anomalies: vec![anomaly], ..Check::new(name, Verdict::Invalid, summary) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: &str = r"leader at (?<key>\d+)";
    const APPLIED: &str = r"applied (?<key>\d+) (?<value>\w+)";

    /// Logs in which the time of a line is its offset. A `|` marks a restart.
    fn logs(folder: &tempfile::TempDir, texts: &[&str]) -> Vec<NodeLog> {
        let log = |(number, text): (u16, &&str)| {
            let path = folder.path().join(number.to_string());
            std::fs::write(&path, text.replace('|', "")).unwrap();
            let process_starts = Vec::from_iter(text.find('|').map(|it| it as u64));
            let time_at = Box::new(|offset| offset);
            NodeLog { node: NodeId(number), path, process_starts, time_at, wipes: Vec::new() }
        };
        (1..).zip(texts).map(log).collect()
    }

    fn rule(pattern: &str) -> AgreementRule {
        pattern.to_owned().try_into().unwrap()
    }

    #[test]
    fn nodes_must_agree_with_each_other_and_with_their_earlier_processes() {
        use Verdict::{Invalid, Unknown, Valid};
        let folder = tempfile::tempdir().unwrap();
        for (pattern, texts, verdict) in [
            (LEADER, ["leader at 1\n|leader at 1\n", "leader at 2\n"], Valid),
            (LEADER, ["leader at 1\nleader at 2\n", "leader at 2\n"], Invalid),
            (LEADER, ["other\n", ""], Unknown),
            (APPLIED, ["applied 1 a\r\n", "applied 1 a\napplied 2 b\n"], Valid),
            (APPLIED, ["applied 1 a\n|applied 1 b\n", ""], Invalid),
            (APPLIED, ["applied 1 abc\n", "applied 1 a|applied 1 b\n"], Invalid),
            (APPLIED, ["applied 1 a, applied 2 a\n", "applied 1 a, applied 2 b\n"], Invalid),
            (r"(?<key>\d) (?<value>.*)", ["1 \u{fffd}\n", "1 \u{fffd}\n"], Unknown),
            (APPLIED, ["applied 1 abc\n", "applied 1 a|started\napplied 1 ab"], Valid),
            (APPLIED, ["applied 1 abc\n", "applied 1 a|started\napplied 1 ab\n"], Invalid),
        ] {
            let check = check("rule", &rule(pattern), &logs(&folder, &texts));
            assert_eq!(check.verdict, verdict, "{texts:?}: {}", check.summary);
        }
    }

    #[test]
    fn long_lines_are_compared_whole_or_make_the_check_unknown() {
        let folder = tempfile::tempdir().unwrap();
        let verdict = |length: usize, end: &str| {
            let half = "a".repeat(length / 2);
            let first = format!("9.5 applied 1 {half}a{half}\n");
            let second = format!("10.25 applied 1 {half}{end}{half}\n");
            check("rule", &rule(APPLIED), &logs(&folder, &[&first, &second])).verdict
        };
        assert_eq!(verdict(300_000, "a"), Verdict::Valid);
        assert_eq!(verdict(300_000, "b"), Verdict::Invalid);
        assert_eq!(verdict(33 << 20, "b"), Verdict::Unknown);
    }

    #[test]
    fn a_wiped_node_counts_again_once_it_has_rejoined() {
        let folder = tempfile::tempdir().unwrap();
        let mut logs = logs(&folder, &["leader at 1\n", "leader at 2\n|leader at 1\n"]);
        let verdicts = [None, Some(20), Some(12)].map(|rejoined| {
            logs[1].wipes = vec![(12, rejoined)];
            check("rule", &rule(LEADER), &logs).verdict
        });
        assert_eq!(verdicts, [Verdict::Valid, Verdict::Valid, Verdict::Invalid]);
    }

    #[test]
    fn little_memory_gives_the_same_first_conflict_and_reads_each_line_once() {
        let folder = tempfile::tempdir().unwrap();
        let right = String::from_iter((100..400).map(|index| format!("applied {index} a\n")));
        let wrong = right.replace("170 a", "170 b").replace("350 a", "350 b");
        let mut logs = logs(&folder, &[&right, &wrong]);
        let reads = std::rc::Rc::new(std::cell::Cell::new(0));
        let counter = reads.clone();
        logs[0].time_at = Box::new(move |offset| {
            counter.update(|count| count + 1);
            offset
        });
        for keys_max in [2, 1_000] {
            let Scan { lines, keys, conflict, error, .. } = scan(&rule(APPLIED), &logs, keys_max);
            assert!(error.is_none(), "{error:?}");
            assert_eq!(reads.take(), 300);
            assert_eq!((lines, keys, conflict.unwrap()[1].offset), (600, 300, 70 * 14));
        }
    }
}
