//! Checks that all members of a store tell one history of revisions.
//!
//! ```text
//! failed-write         a write that was refused has changed its key
//! duplicate-revision   two writes got the same revision
//! stale-revision       an operation got an older revision than one that had ended before
//! wrong-scan           a page is not the state at its revision
//! inconsistent-change  two operations tell different values for a key and a revision, or
//!                      different revisions for a change
//! ```
//!
//! A scan is invoked like a watch, with `"at"` for an old revision. Its result is a list of pages such
//! as `{"revision":7,"entries":[{"revision":5,"key":"a","value":1}]}`, in the order of the keys.
//! A `status` has a result such as `{"revision":7}`. It may be stale, but later writes and scans must
//! not fall below it.

use history::plural::format_count;
use history::{Operation, Outcome, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::changes::Changes;
use super::origins::report_wrong_revisions;
use super::streams::{Change, Page, Scan, Stream, intended_write, name, parse_scan, parse_streams};
use crate::findings::{Findings, Spending, VerdictBasis, format_truncated, measurement};
use crate::model::UnsuitableOperation;
use crate::order::expect_some;
use crate::{Budget, Check, CheckOptions};

/// Checks the revisions of writes and scans.
pub(crate) fn check(
    operations: &[Operation],
    _options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    expect_some(operations, &["watch", "put", "delete", "scan"], "watch, put, delete or scan")?;
    expect_pages(operations)?;
    let streams = parse_streams(operations)?;
    let changes = Changes::new(&streams);
    let unsure = operations.iter().filter(|it| it.f == "delete" && has_unknown_revision(it));
    let mut judge = Judge {
        operations,
        changes: &changes,
        maybe_deleted: unsure.map(|it| &it.invoked).collect(),
        findings: Findings::new(operations),
    };
    // Causes come before their consequences.
    judge.failed_writes();
    judge.duplicates(&streams);
    judge.real_time_order(&streams);
    changes.report_contradictions(&mut judge.findings);
    report_wrong_revisions(operations, &streams, &changes, &mut judge.findings);
    let (mut spending, mut spent, mut scans) = (Spending::new(budget), None, 0_u64);
    for stream in &streams {
        let Stream::Scan(scan) = stream else { continue };
        spent = spending.step(changes.keys().len(), changes.bytes()).err();
        if spent.is_some() {
            break;
        }
        scans += 1;
        judge.scan(scan);
    }
    let known = changes.all.len() as u64;
    let summary = format!(
        "{} and {} fit one history of revisions",
        format_count(known, "change"),
        format_count(scans, "scan")
    );
    let compared = (known + scans).saturating_sub(1);
    let valid =
        VerdictBasis::new(compared, summary, "fewer than two changes or scans have a revision");
    let measurements = vec![measurement("scans", scans), measurement("changes known", known)];
    Ok(judge.findings.into_check("revisions", spent, valid, measurements))
}

/// Refuses a scan of another form, which would otherwise be left out silently.
fn expect_pages(operations: &[Operation]) -> Result<(), UnsuitableOperation> {
    let mut scans = operations.iter().filter(|it| it.f == "scan" && it.outcome == Outcome::Ok);
    let Some(other) = scans.find(|it| parse_scan(0, it).is_none()) else { return Ok(()) };
    Err(UnsuitableOperation {
        index: other.invoke_index,
        expected: r#"scan {"prefix":"a"} with a list of pages such as {"revision":7,"entries":[{"revision":5,"key":"a","value":1}]}"#,
        got: format!("{} -> {}", format_truncated(&other.invoked), format_truncated(&other.result)),
    })
}

fn has_unknown_revision(write: &Operation) -> bool {
    match write.outcome {
        Outcome::Ok => write.result.get("revision").is_none(),
        Outcome::Info => true,
        Outcome::Fail => false,
    }
}

struct Judge<'a, 'c> {
    operations: &'a [Operation],
    changes: &'c Changes<'a>,
    /// Keys that may have been deleted at a revision that no operation tells.
    maybe_deleted: FxHashSet<&'a Value>,
    findings: Findings<'a>,
}

impl<'a> Judge<'a, '_> {
    fn failed_writes(&mut self) {
        // For each change a write that failed; none as soon as another write may have made it.
        let mut failed = FxHashMap::default();
        for (position, operation) in self.operations.iter().enumerate() {
            let Some(change @ (_, Some(_))) = intended_write(operation) else { continue };
            let write = failed.entry(change).or_insert(Some(position));
            write.take_if(|_| operation.outcome != Outcome::Fail);
        }
        for change in &self.changes.all {
            let Some(&Some(write)) = failed.get(&(change.key, change.value)) else { continue };
            let error = self.operations[write].error.as_deref().unwrap_or("no reason");
            self.findings.add("failed-write", Some(change.key), &[write, change.witness], || {
                vec![
                    format!("A was refused ({error}), so it must have no effect."),
                    format!("B shows {}, a value that only A wrote.", name(change)),
                ]
            });
        }
    }

    fn duplicates(&mut self, streams: &[Stream<'a>]) {
        let mut owners = FxHashMap::default();
        for stream in streams {
            let Stream::Write(write) = stream else { continue };
            if self.operations[write.witness].result.get("shared") == Some(&Value::Bool(true)) {
                continue;
            }
            if let Some(first) = owners.insert(write.revision, write.witness) {
                self.findings.add("duplicate-revision", None, &[first, write.witness], || {
                    vec![format!("A and B both got revision {}.", write.revision)]
                });
            }
        }
    }

    fn real_time_order(&mut self, streams: &[Stream<'a>]) {
        // Positions of operations with their revisions, in the order of the invocations.
        let mut told: Vec<(usize, i64)> = Vec::new();
        for stream in streams {
            match stream {
                Stream::Write(write) => told.push((write.witness, write.revision)),
                Stream::Scan(scan) if scan.is_latest => {
                    told.extend(scan.pages.iter().map(|page| (scan.position, page.revision)));
                }
                _ => {}
            }
        }
        let operations = self.operations;
        let reached = |(position, it): (usize, &Operation)| {
            let is_status = it.f == "status" && it.outcome == Outcome::Ok;
            Some((position, it.result.get("revision").filter(|_| is_status)?.as_i64()?))
        };
        let mut ended: Vec<_> = operations.iter().enumerate().filter_map(reached).collect();
        ended.extend(&told);
        ended.sort_by_cached_key(|&(position, _)| operations[position].complete_index);
        told.sort_by_cached_key(|&(position, _)| operations[position].invoke_index);
        let mut ended = ended.into_iter().peekable();
        let mut newest: Option<(i64, usize)> = None;
        for (position, revision) in told {
            let began = Some(operations[position].invoke_index);
            while let Some((earlier, its)) =
                ended.next_if(|&(it, _)| operations[it].complete_index < began)
            {
                newest = newest.max(Some((its, earlier)));
            }
            if let Some((its, earlier)) = newest.filter(|&(its, _)| revision < its) {
                self.findings.add("stale-revision", None, &[earlier, position], || {
                    vec![format!(
                        "A ended with revision {its}. B began afterwards, and got revision {revision}."
                    )]
                });
            }
        }
    }

    fn scan(&mut self, scan: &Scan<'a>) {
        let mut last: Option<&str> = None;
        for page in &scan.pages {
            for entry in &page.entries {
                let flaw = if !scan.range.contains(entry.key) {
                    "outside of its range".to_owned()
                } else if entry.revision > page.revision {
                    format!("in a page of revision {}", page.revision)
                } else if last.is_some() && entry.key.as_str() <= last {
                    "twice, or out of the order of keys".to_owned()
                } else {
                    last = entry.key.as_str();
                    continue;
                };
                let words = || vec![format!("A got {} {flaw}.", name(entry))];
                return self.findings.add("wrong-scan", Some(entry.key), &[scan.position], words);
            }
        }
        let changes = self.changes;
        for key in changes.keys().filter(|key| scan.range.contains(key)) {
            let has = |page: &&Page<'_>| page.entries.iter().any(|it| it.key == key);
            let passes = |page: &&Page<'_>| {
                page.entries.last().is_some_and(|it| it.key.as_str() > key.as_str())
            };
            let page = scan.pages.iter().find(|page| has(page) || passes(page));
            if let Some(page) = page.or(scan.pages.last()) {
                self.entry(scan.position, page, key);
            }
        }
    }

    /// Checks a key in the page that is responsible for it.
    fn entry(&mut self, position: usize, page: &Page<'a>, key: &Value) {
        let changes = self.changes;
        let Some(&latest) = changes.of_key(key, i64::MIN, page.revision).last() else { return };
        let latest = &changes.all[latest];
        let got = match page.entries.iter().find(|entry| entry.key == key) {
            Some(entry) if entry.revision < latest.revision => name(entry),
            None if self.surely_exists(latest, page.revision) => "no such key".to_owned(),
            _ => return,
        };
        self.findings.add("wrong-scan", Some(key), &[position, latest.witness], || {
            vec![
                format!("B shows {}.", name(latest)),
                format!("A read at revision {}, and got {got}.", page.revision),
            ]
        });
    }

    /// Whether a key exists at a revision, given its last known change up to there.
    fn surely_exists(&self, latest: &Change<'_>, revision: i64) -> bool {
        let all_are_known = || {
            let since = &self.changes.all[self.changes.between(latest.revision, revision)];
            let known = since.chunk_by(|one, next| one.revision == next.revision).count();
            known as u64 > revision.abs_diff(latest.revision)
        };
        latest.value.is_some() && (!self.maybe_deleted.contains(latest.key) || all_are_known())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizable::Unlimited;
    use crate::script::{anomaly_kinds, check_script, explanations, options, parse_script};

    const WRITES: &str = r#"0 put ["a",1] -> {"revision":1} ; 0 put ["b",2] -> {"revision":2} ; 0 put ["a",3] -> {"revision":3}"#;

    /// A page whose values are the revisions of their keys.
    fn page(revision: i64, entries: &[(&str, i64)]) -> String {
        let entry =
            |(key, it): &(&str, i64)| format!(r#"{{"revision":{it},"key":"{key}","value":{it}}}"#);
        let entries: Vec<String> = entries.iter().map(entry).collect();
        format!(r#"{{"revision":{revision},"entries":[{}]}}"#, entries.join(","))
    }

    #[track_caller]
    fn finds(more: &str, pages: &[String], expected: &[&str]) {
        let check = check_script(check, &format!("{WRITES} ; {more} -> [{}]", pages.join(",")));
        assert_eq!(anomaly_kinds(&check), expected, "{}", explanations(&check));
    }

    #[test]
    fn a_scan_is_the_state_at_its_revision() {
        let old = [("a", 1), ("b", 2)];
        finds("1 scan {}", &[page(3, &[("a", 3), ("b", 2)])], &[]);
        finds(r#"1 scan {"at":2}"#, &[page(3, &old)], &[]);
        finds("1 scan {}", &[page(3, &old)], &["wrong-scan"]);
        finds("1 scan {}", &[page(2, &old)], &["stale-revision"]);
        finds(r#"1 scan {"at":1}"#, &[page(3, &old)], &["wrong-scan"]);
        finds(r#"1 scan {"at":2,"prefix":"b"}"#, &[page(3, &old)], &["wrong-scan"]);
    }

    #[test]
    fn pages_leave_no_key_out_and_repeat_none() {
        let first = || page(3, &[("a", 3)]);
        finds("1 scan {}", &[first(), page(3, &[("b", 2)])], &[]);
        finds("1 scan {}", &[first(), page(3, &[])], &["wrong-scan"]);
        finds("1 scan {}", &[first(), page(3, &[("a", 3), ("b", 2)])], &["wrong-scan"]);
        finds(r#"0 delete "b" -> {"revision":4} | 1 scan {}"#, &[first(), page(4, &[])], &[]);
    }

    #[test]
    fn a_delete_of_unknown_outcome_needs_a_free_revision() {
        let unknown = r#"2 delete "b" ? ; 1 scan {}"#;
        finds(unknown, &[page(4, &[("a", 3)])], &[]);
        finds(unknown, &[page(3, &[("a", 3)])], &["wrong-scan"]);
    }

    #[test]
    fn a_refused_write_has_no_effect_and_a_revision_is_given_out_once() {
        let seen = [page(4, &[("a", 3), ("b", 4)])];
        finds(r#"2 read-put ["b",4,1] ? ; 1 scan {}"#, &seen, &[]);
        finds(r#"2 read-put ["b",4,1] ! ; 1 scan {}"#, &seen, &["failed-write"]);
        finds(r#"2 put ["b",4] ! ; 2 put ["b",4] ? ; 1 scan {}"#, &seen, &[]);
        finds(r#"2 put ["c",4] -> {"revision":3} ; 1 watch {}"#, &[], &["duplicate-revision"]);
    }

    #[test]
    fn a_change_has_the_revision_of_its_write_which_a_transaction_may_share() {
        let moved = r#"{"events":[{"revision":1,"key":"b","value":2}]}"#.to_owned();
        finds("1 watch {}", &[moved], &["inconsistent-change"]);
        finds(r#"2 put ["c",4] -> {"revision":3,"shared":true} ; 1 watch {}"#, &[], &[]);
    }

    #[test]
    fn a_status_may_be_stale_but_no_later_write_falls_below_it() {
        let with = |status| {
            let write = r#"2 put ["c",4] -> {"revision":4}"#;
            format!(r#"2 status null -> {{"revision":{status}}} ; {write} ; 1 watch {{}}"#)
        };
        finds(&with(1), &[], &[]);
        finds(&with(5), &[], &["stale-revision"]);
    }

    #[test]
    fn a_scan_without_pages_is_refused() {
        assert!(check(&parse_script("0 scan {} -> [1,2]"), &options(), &Unlimited).is_err());
    }
}
