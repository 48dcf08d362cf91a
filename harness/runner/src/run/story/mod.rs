//! The story of a failure: its moment, the faults that were active or over by then, and the recorded events that led
//! to it. Pure. Titles, the terminal, the report of a run and the pages of a finding all tell this one story, and
//! none of them works out a time by itself.
//!
//! | file | content |
//! |---|---|
//! | `mod.rs` | [`Story`]: the moment, the faults and the title |
//! | `steps.rs` | [`Step`]: the recorded events to show |
//! | `narrative.rs` | [`Narrative`]: those steps as sentences for a bug report |
//! | `shown.rs` | the stories of a run for its report and for the terminal |
//! | `audit.rs` | for tests: compares the sentences with the records |

pub mod audit;
mod narrative;
pub mod shown;
mod steps;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;

use check::promise::Part;
use record::{FaultOutcome, FaultRecord};
use report::words::{self, format_time};
use workloads::checker::checker;

pub use self::narrative::Narrative;
pub use self::steps::{Happening, Step, Steps};
use super::recorded::Run;
use crate::failure::{Failure, Kind, Span, title};

/// Maximum number of faults that a sentence names. More are only counted.
const FAULTS_TOLD: usize = 2;

/// How one failure fits into its run.
pub struct Story<'a> {
    pub run: &'a Run,
    pub failure: &'a Failure,
    /// The time by which the failure had happened; `u64::MAX` if that is only known of the end of the run. Nothing
    /// later can have caused it.
    pub moment: u64,
    /// The time in which the system did the wrong thing, such as that of a stale read. It ends at the `moment`.
    /// `None` if the failure has no moment of its own.
    pub act: Option<Range<u64>>,
    /// The faults that had begun by the `moment`, in that order.
    pub faults: Vec<&'a FaultRecord>,
    /// The faults that began later, in that order.
    pub later_faults: Vec<&'a FaultRecord>,
}

impl<'a> Story<'a> {
    pub fn new(run: &'a Run, failure: &'a Failure) -> Story<'a> {
        let act = act(failure);
        let moment = match (&act, &failure.span) {
            (Some(act), _) => act.end,
            (None, Span::Within(span)) => span.end,
            (None, Span::Exact(_)) => u64::MAX,
        };
        let mut all = Vec::from_iter(run.faults.iter().filter(|fault| fault.was_injected()));
        all.sort_by_key(|fault| fault.install_began());
        let (faults, later_faults) = all.into_iter().partition(|it| it.had_begun_by(moment));
        Story { run, failure, moment, act, faults, later_faults }
    }

    /// Whether `fault` overlapped the [`Story::act`].
    pub fn was_active(&self, fault: &FaultRecord) -> bool {
        self.act.as_ref().is_some_and(|act| {
            fault.had_begun_by(act.end) && fault.healed_time.is_none_or(|end| end > act.start)
        })
    }

    fn active_faults(&self) -> Vec<&'a FaultRecord> {
        self.faults.iter().copied().filter(|fault| self.was_active(fault)).collect()
    }

    /// The kinds of the faults that can have caused the failure, such as `partition`.
    pub fn fault_kinds(&self) -> BTreeSet<String> {
        kinds(&self.faults).into_iter().map(str::to_owned).collect()
    }

    /// The promise that the failure breaks, for example `A term has at most one leader.`
    pub fn guarantee(&self) -> &'static str {
        let check = &self.failure.signature.check;
        if let Some(row) = report::checklist::row(check) {
            return row.guarantee;
        }
        let mut expectations = self.run.parts().iter().flat_map(Part::expectations);
        let expected = expectations.find(|expected| expected.property == check);
        let checker = expected.and_then(|it| checker(it.model, Some(it.property)));
        checker.map_or("The model of the workload explains every result.", |checker| checker.about)
    }

    /// For example `Stale read on n2 during a partition`.
    pub fn title(&self) -> String {
        platform::output::one_line(&title::of(self.failure, &self.fault_phrase()))
    }

    /// The part of the title about faults. It claims no cause, and to avoid blaming the wrong fault, it says `during`
    /// or `after` only if one kind is left to blame.
    fn fault_phrase(&self) -> String {
        let (active, signature) = (self.active_faults(), &self.failure.signature);
        // A write is lost some time before a read misses it, and the other nodes may have crashed later.
        let is_of_act = self.failure.all_nodes.is_empty() && !signature.is_loss();
        match (&kinds(&self.faults)[..], &kinds(&active)[..]) {
            ([], _) if self.later_faults.is_empty() => " without faults".to_owned(),
            ([], _) => " before any fault".to_owned(),
            (_, [kind]) if signature.is_stale_read() => self.phrase("during", kind, &active),
            ([kind], [_]) if is_of_act => self.phrase("during", kind, &active),
            ([kind], _)
                if self.moment != u64::MAX || matches!(self.failure.kind, Kind::NoRecovery) =>
            {
                self.phrase("after", kind, &self.faults)
            }
            (all, _) => format!(", {}", title::seen_with(all)),
        }
    }

    fn phrase(&self, preposition: &str, kind: &str, faults: &[&FaultRecord]) -> String {
        let is_of_leader = kind == "partition" && faults.iter().all(|it| self.hit_leader(it));
        let target = if is_of_leader { " of the leader" } else { "" };
        format!(" {preposition} {}{target}", title::noun(kind))
    }

    /// Whether the only target of `fault` was the only node that claimed to lead when the fault began.
    fn hit_leader(&self, fault: &FaultRecord) -> bool {
        let began = fault.install_began();
        let last = self.run.roles().iter().rfind(|sample| Some(sample.time) <= began);
        let roles = last.into_iter().flat_map(|sample| &sample.nodes);
        let leaders = Vec::from_iter(roles.filter(|(_, it)| it.is_leader()).map(|(node, _)| *node));
        leaders.len() == 1 && leaders == fault.targets
    }

    /// A sentence with the moment of the failure and the faults that were active then. `None` without a moment.
    pub fn circumstances(&self) -> Option<String> {
        let act = self.act.as_ref()?;
        // A slow answer may come after the end of the fault during which it was asked for.
        let has_ended = |it: &&FaultRecord| it.healed_time.is_some_and(|end| end <= act.end);
        let when = match self.active_faults().iter().any(has_ended) {
            true => format!("from {} to {}, partly", format_time(act.start), format_time(act.end)),
            false => format!("at {},", format_time(act.end)),
        };
        let active =
            Vec::from_iter(self.active_faults().iter().map(|it| format!("`{}`", it.description)));
        let last =
            self.faults.iter().filter_map(|it| Some((it.healed_time?, it))).max_by_key(|it| it.0);
        let faults = match (active.len(), last) {
            (0, None) => "before any fault".to_owned(),
            (0, Some((end, last))) => {
                format!(
                    "with no fault active; the last one, `{}`, had ended at {}",
                    last.description,
                    format_time(end)
                )
            }
            (1..=FAULTS_TOLD, _) => format!("during {}", words::join_with_and(&active)),
            (count, _) => format!("during {}", words::format_count(count as u64, "fault")),
        };
        let has_faults = !(self.faults.is_empty() && self.later_faults.is_empty());
        Some(format!(
            "The failure showed {when} {}.",
            if has_faults { &faults } else { "in a run without faults" }
        ))
    }

    /// One line for each of the [`Story::faults`], and one that counts the later ones.
    pub fn fault_lines(&self) -> Vec<String> {
        let line = |fault: &&FaultRecord| {
            let end = fault.healed_time.map_or("the end".to_owned(), format_time);
            let doubt =
                if fault.outcome == FaultOutcome::Indeterminate { " (not confirmed)" } else { "" };
            format!("{} to {end}: {}{doubt}", format_time(self.time_of(fault)), fault.description)
        };
        self.faults.iter().map(line).chain(self.describe_later_faults()).collect()
    }

    fn describe_later_faults(&self) -> Option<String> {
        let more = if self.faults.is_empty() { "fault" } else { "more fault" };
        let count = words::format_count(self.later_faults.len() as u64, more);
        (!self.later_faults.is_empty())
            .then(|| format!("{count} began after the failure at {}.", format_time(self.moment)))
    }

    /// The time at which one of the [`Story::faults`] was in force. If the failure came even earlier, the time at
    /// which its injection began.
    fn time_of(&self, fault: &FaultRecord) -> u64 {
        let in_force = fault.in_force().map(|span| span.start).filter(|time| *time <= self.moment);
        in_force.or(fault.install_began()).unwrap_or(0)
    }
}

/// The time in which the system did the wrong thing.
fn act(failure: &Failure) -> Option<Range<u64>> {
    let span = failure.span.exact()?;
    match failure.kind {
        Kind::Crash(_) | Kind::Logged(_) | Kind::Spin { .. } => Some(span.start..span.start),
        // Until an outage is over, any fault may prolong it.
        Kind::MissedLimit => Some(span.end..span.end),
        // The first read that misses a write shows the failure. Later reads only tell what became of the write.
        _ if let Some(answer) = failure.first_wrong_answer() => Some(answer),
        // If no answer is wrong, a missing write shows only at the end of the run.
        _ if failure.signature.is_missing_write() => None,
        _ => Some(failure.wrong_operation().map_or(span.start, |it| it.invoke_time)..span.end),
    }
}

fn kinds<'a>(faults: &[&'a FaultRecord]) -> Vec<&'a str> {
    Vec::from_iter(BTreeSet::from_iter(faults.iter().map(|fault| fault.kind.as_str())))
}
