//! Finds the first difference of two logs.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

use crate::api::places::{ROOT, STAND_IN};
use crate::record::call_names::name;
use crate::record::log::{EVENT, MAGIC, OLD_MAGIC, PATH, RECORD, Record};

/// Maximum length of a path in a log: two paths of the kernel's maximum length, joined.
const PATH_MAX: usize = 2 * 4096;

/// The result of a call whose file does not exist.
const MISSING: i64 = -libc::ENOENT as i64;

/// A record, with the file that its call names.
struct Entry {
    record: Record,
    path: Option<String>,
}

/// The first difference of two worlds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// Number of records that are the same.
    pub same: u64,
    /// A description of the first record that differs.
    pub sentence: String,
}

/// Compares two logs. Returns none if they are the same.
///
/// # Errors
/// Fails if a file cannot be read, or is no log.
pub fn compare(before: &Path, now: &Path) -> io::Result<Option<Difference>> {
    Ok(first_difference(before, now)?.map(|(difference, _)| difference))
}

/// Whether two logs differ only because a program read another memory map from `/proc`.
///
/// # Errors
/// Fails if a file cannot be read, or is no log.
pub fn differ_only_in_memory_maps(before: &Path, now: &Path) -> io::Result<bool> {
    Ok(first_difference(before, now)?.is_some_and(|(_, is_only_maps)| is_only_maps))
}

/// The most informative difference, and whether all differences come from a memory map.
fn first_difference(before: &Path, now: &Path) -> io::Result<Option<(Difference, bool)>> {
    let mut before = open(before)?;
    let mut now = open(now)?;
    let mut same = 0;
    // Memory maps differ between kernels, usually without an effect, so any later difference says more.
    let mut of_maps = None;
    loop {
        let sentence = match (next(&mut before)?, next(&mut now)?) {
            (None, None) => return Ok(of_maps),
            (Some(before), Some(now)) if before.record == now.record => {
                same += 1;
                continue;
            }
            (Some(before), Some(now)) if is_other_memory_map(&before, &now) => {
                // Other files in /proc have stand-ins too, so the map itself must differ first.
                let is_map = now.path.as_deref().is_some_and(is_memory_map);
                of_maps.get_or_insert_with(|| {
                    (Difference { same, sentence: describe(&before, &now) }, is_map)
                });
                same += 1;
                continue;
            }
            (Some(before), Some(now)) => describe(&before, &now),
            (Some(before), None) => format!("this time nothing more; before {}", call(&before)),
            (None, Some(now)) => format!("before nothing more; this time {}", call(&now)),
        };
        return Ok(Some((Difference { same, sentence }, false)));
    }
}

fn is_memory_map(path: &str) -> bool {
    path.starts_with("/proc/") && path.ends_with("/maps")
}

/// Whether two calls differ only in the content of a memory map, or in the size of the file that stands in for it.
fn is_other_memory_map(before: &Entry, now: &Entry) -> bool {
    let is_map =
        |path: &str| is_memory_map(path) || path.starts_with(&format!("{ROOT}/{STAND_IN}"));
    before.record == Record { data: before.record.data, ..now.record }
        && now.path.as_deref().is_some_and(is_map)
}

fn open(path: &Path) -> io::Result<BufReader<File>> {
    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?);
    let mut magic = [0; MAGIC.len()];
    file.read_exact(&mut magic)?;
    if magic == *MAGIC || magic == *OLD_MAGIC {
        Ok(file)
    } else {
        Err(io::Error::new(io::ErrorKind::InvalidData, "not a log of system calls"))
    }
}

fn next(file: &mut BufReader<File>) -> io::Result<Option<Entry>> {
    let Some(record) = next_record(file)? else { return Ok(None) };
    if record.call != PATH {
        return Ok(Some(Entry { record, path: None }));
    }
    let length = usize::try_from(record.result).unwrap_or(0).min(PATH_MAX);
    let mut bytes = Vec::new();
    file.take(length.next_multiple_of(RECORD) as u64).read_to_end(&mut bytes)?;
    bytes.truncate(length);
    let path = Some(String::from_utf8_lossy(&bytes).into_owned());
    Ok(next_record(file)?.map(|record| Entry { record, path }))
}

fn next_record(file: &mut BufReader<File>) -> io::Result<Option<Record>> {
    let mut bytes = [0; RECORD];
    match file.read_exact(&mut bytes) {
        Ok(()) => Ok(Some(Record::from_bytes(&bytes))),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    }
}

fn describe(old: &Entry, new: &Entry) -> String {
    let before = old.record;
    let now = new.record;
    let key = |record: Record| (record.node, record.thread, record.call);
    let is_other_file = old.path.is_some() && new.path.is_some() && old.path != new.path;
    if key(before) != key(now) || is_other_file {
        return format!("before {}; this time {}", call(old), call(new));
    }
    let mut parts = Vec::new();
    if before.arguments != now.arguments {
        parts.push("other arguments".to_owned());
    }
    if before.result != now.result {
        parts.push(format!("the result {} instead of {}", now.result, before.result));
    }
    if before.data != now.data {
        parts.push("other data".to_owned());
    }
    if before.time != now.time {
        parts.push(format!("{} ns instead of {} ns", now.time, before.time));
    }
    let cause = likely_cause(before, now).map(|cause| format!("; likely cause: {cause}"));
    format!("{} has {}{}", call(new), parts.join(", "), cause.unwrap_or_default())
}

/// The likely source of nondeterminism if this call is the first to differ, if it is a known one.
fn likely_cause(before: Record, now: Record) -> Option<&'static str> {
    if before.time != now.time || before.arguments != now.arguments {
        return Some(
            "another build of a program, or an input that does not come from a system call and \
             so bypasses the simulator",
        );
    }
    Some(match name(i64::from(now.call)).as_str() {
        _ if (before.result < 0) != (now.result < 0)
            && before.result.min(now.result) == MISSING =>
        {
            "a file that was added or removed"
        }
        "stat" | "lstat" | "fstat" | "newfstatat" | "statx" => "the size or a time of a file",
        "open" | "openat" if before.result == now.result => "the content of the file",
        "getdents64" | "open" | "openat" | "access" => "a file that was added or removed",
        "read" | "pread64" => "the content of a file of the machine",
        _ => return None,
    })
}

/// Formats a call, such as `fstat of n2, thread 17, at 3.204000000 s on /etc/passwd`.
fn call(Entry { record, path }: &Entry) -> String {
    let node = match record.node {
        0 => "the harness".to_owned(),
        node => format!("n{node}"),
    };
    let seconds = record.time / 1_000_000_000;
    let nanoseconds = record.time % 1_000_000_000;
    let what = match record.call {
        EVENT => return format!("an event of {node} at {seconds}.{nanoseconds:09} s"),
        number => name(i64::from(number)),
    };
    let file = path.as_ref().map(|path| format!(" on {}", path.escape_debug())).unwrap_or_default();
    format!("{what} of {node}, thread {}, at {seconds}.{nanoseconds:09} s{file}", record.thread)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::log::Log;

    fn log(folder: &Path, name: &str, records: &[Record]) -> std::path::PathBuf {
        let path = folder.join(name);
        let mut log = Log::create(&path).unwrap();
        for record in records {
            if record.call == 5 {
                log.write_path("/a/path/that/is/longer/than/one/record".as_ref()).unwrap();
            }
            if record.call == 2 {
                log.write_path("/proc/self/maps".as_ref()).unwrap();
            }
            log.write(*record).unwrap();
        }
        log.flush().unwrap();
        path
    }

    #[test]
    fn another_memory_map_hides_no_later_difference() {
        let folder = tempfile::tempdir().unwrap();
        let calls = |name, map, status| {
            let call = |call, data| Record { call, data, ..Record::default() };
            log(folder.path(), name, &[call(2, map), call(5, status)])
        };
        let before = calls("before", 0, 0);
        let same_calls = |now: &Path| compare(&before, now).unwrap().unwrap().same;
        assert_eq!(same_calls(&calls("map", 1, 0)), 0);
        assert_eq!(same_calls(&calls("both", 1, 1)), 1);
        let is_only_maps =
            |name| differ_only_in_memory_maps(&before, &folder.path().join(name)).unwrap();
        assert_eq!(["before", "map", "both"].map(is_only_maps), [false, true, false]);
    }

    #[test]
    fn the_first_difference_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let first = Record { call: 0, node: 1, thread: 4, time: 5, ..Record::default() };
        let second = Record { call: 5, node: 2, thread: 7, time: 3_204_000_000, ..first };
        let before = log(folder.path(), "before", &[first, second]);
        let same = log(folder.path(), "same", &[first, second]);
        assert_eq!(compare(&before, &same).unwrap(), None);
        let now = log(folder.path(), "now", &[first, Record { data: 1, ..second }]);
        let found = compare(&before, &now).unwrap().unwrap();
        assert_eq!(found.same, 1);
        assert_eq!(
            found.sentence,
            "fstat of n2, thread 7, at 3.204000000 s on /a/path/that/is/longer/than/one/record has \
             other data; likely cause: the size or a time of a file"
        );
        let short = log(folder.path(), "short", &[first]);
        let found = compare(&before, &short).unwrap().unwrap();
        assert!(found.sentence.starts_with("this time nothing more; before fstat"), "{found:?}");
        let old = folder.path().join("old");
        std::fs::write(&old, [*OLD_MAGIC, first.to_bytes(), second.to_bytes()].concat()).unwrap();
        assert_eq!(compare(&old, &before).unwrap(), None, "the old format has no paths");
        assert!(compare(&before, Path::new("/dev/null")).is_err());
    }
}
