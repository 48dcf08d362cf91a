//! Decides which failures are known, and so do not fail a campaign: the findings that a team has
//! accepted, and the documented behaviour of a system. Whether an [`Entry`] suppresses a failure
//! depends only on the entry and on the [`Evidence`] of the run. An entry covers exactly the signatures
//! that it lists, never a failure that probably follows from them.
//!
//! | file | job |
//! |---|---|
//! | `mod.rs` | [`Entry`] and [`Accepted`]: match failures, and refuse entries that are too wide |
//! | `file.rs` | reads and edits `accepted-findings.toml` |
//! | `entry_signatures.rs` | chooses the signatures that a new entry lists |
//! | `leave_out.rs` | what searches avoid because of an entry |
//! | `privacy.rs` | keeps the machine's folders and the values of constant settings out of entries |
//! | `known.rs` | published bugs, to which a finding links although it is not accepted |

mod entry_signatures;
mod file;
pub mod known;
mod leave_out;
mod privacy;
mod report;
mod stored;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ::report::words;
use nemesis::FaultClass;
use platform::output;
use record::program;
use runner::failure::{ANY, Evidence, FaultsAndSettings, RunConditions, Signature};
use runner::run::RunSpec;
use runner::run::command_line;
use runner::scenario::{Identity, Rate, Scenario};
use runner::usage::BadUsage;
use serde::{Deserialize, Serialize};
use systems::Adapter;

pub(crate) use self::entry_signatures::EntrySignatures;
pub use self::file::AcceptedFile;
pub use self::leave_out::LeftOut;
pub(crate) use self::report::EntryReport;

/// One known defect or documented behaviour, with the conditions under which its failures are
/// suppressed. Read from an `[[accepted]]` table in the file of accepted findings, or from a
/// `[[documented]]` table in an adapter file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Entry {
    /// The link to the team's issue, or to the manual of the system.
    pub issue: String,
    pub title: String,
    pub system: String,
    /// The fault classes that a run must all have had for the entry to apply.
    pub faults: BTreeSet<FaultClass>,
    /// Further sets of fault classes, each of which a run may have had in place of `faults`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub or_faults: Vec<BTreeSet<FaultClass>>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub settings: BTreeSet<String>,
    /// Minimum number of nodes of a run to which the entry applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) nodes_min: Option<u16>,
    /// What searches avoid because of this defect. If the list is not empty, the entry applies only
    /// to runs that had one of its items.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub leave_out: Vec<LeftOut>,
    /// The numbers, from 1, of the steps of `scenario` that had no effect in the failed run.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) idle_steps: BTreeSet<usize>,
    pub failures: Vec<Signature>,
    /// Signatures that are suppressed only in a run that also has one of `failures`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<Signature>,
    pub rate: Option<Rate>,
    /// The scenario that reproduces the defect, and is expected to fail until the defect is fixed.
    pub scenario: Option<Scenario>,
    /// The text of a fault plan, in place of `scenario` for a finding in the store's simulation.
    pub plan: Option<String>,
    /// The `finding` table, which release dbbe8669 wrote in place of the fields above. Converted
    /// when the file is read.
    #[serde(skip_serializing, rename = "finding")]
    pub released: Option<Identity>,
    /// Whether the entry comes from a `[[documented]]` table of an adapter file.
    #[serde(skip)]
    pub(crate) is_documented: bool,
    /// The names of the settings that the file lists for this entry, but that have a single value. Every run has
    /// that value, and none records it.
    #[serde(skip)]
    pub(crate) constant_settings: BTreeSet<String>,
}

/// The title and the link by which reports refer to an [`Entry`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Label {
    pub title: String,
    pub issue: String,
}

/// All entries in force for a command: accepted findings and documented behaviour.
#[derive(Debug, Clone, Default)]
pub struct Accepted {
    pub entries: Vec<Entry>,
}

impl Entry {
    /// Creates the entry that accepts `finding`. If no trigger was isolated, the entry requires all
    /// faults and settings of the failed run.
    pub fn new(issue: String, finding: Identity, scenario: Scenario) -> Entry {
        let FaultsAndSettings { faults, mut settings } =
            finding.needs.or(finding.had).unwrap_or_default();
        settings.extend(finding.fixed_settings);
        Entry {
            issue,
            title: finding.title,
            system: finding.system,
            faults,
            settings,
            idle_steps: finding.idle_steps,
            failures: finding.failures,
            consequences: finding.consequences,
            rate: finding.rate,
            scenario: Some(scenario),
            ..Entry::default()
        }
    }

    /// The scenario of the entry, with a `[finding]` table that says which failures to expect.
    /// `None` if the entry has no scenario.
    pub fn kept_test(&self) -> Option<Scenario> {
        let mut scenario = self.scenario.clone()?;
        scenario.finding = Some(Identity {
            title: self.title.clone(),
            system: self.system.clone(),
            had: Some(self.required_faults_and_settings()),
            rate: self.rate,
            idle_steps: self.idle_steps.clone(),
            failures: self.failures.clone(),
            consequences: self.consequences.clone(),
            ..Identity::default()
        });
        Some(scenario)
    }

    pub fn required_faults_and_settings(&self) -> FaultsAndSettings {
        FaultsAndSettings { faults: self.faults.clone(), settings: self.settings.clone() }
    }

    pub fn label(&self) -> Label {
        Label { title: self.title.clone(), issue: self.issue.clone() }
    }

    /// Whether `run` tests the entry's system with enough nodes. If `leave_out` lists triggers of the
    /// defect, the run must also have had one of these triggers.
    fn applies_to(&self, run: &RunConditions) -> bool {
        self.system == run.system
            && self.nodes_min.zip(run.nodes).is_none_or(|(least, nodes)| nodes >= least)
            && (self.leave_out.is_empty() || self.leave_out.iter().any(|part| part.is_in(run)))
    }

    /// Whether the entry lists `failure`, and `run` had the required faults and settings before
    /// that failure.
    fn suppresses(&self, failure: &Signature, run: &Evidence) -> bool {
        let lists =
            |list: &[Signature], seen: &Signature| list.iter().any(|own| own.matches_failure(seen));
        // Every defect may end in a silent crash, so that signature alone identifies none.
        let identifies = |seen: &Signature| {
            // Nor does a stack overflow without its function. The entries of earlier releases have no function.
            let is_anonymous = |own: &Signature| {
                own.function.is_some() && [own, seen].iter().any(|it| it.is_anonymous_overflow())
            };
            let is_specific = |own: &Signature| !seen.is_silent_crash() && !is_anonymous(own);
            self.failures.iter().any(|own| {
                own.matches_failure(seen) && (is_specific(own) || !self.leave_out.is_empty())
            })
        };
        let had = run.had_before(std::slice::from_ref(failure));
        // Wrong data does not reveal its cause, and a stronger fault has its own ways to lose data.
        // So an entry for a restart must not suppress a loss after a power loss.
        let needs_same_class = failure.is_wrong_data() && !failure.is_old_read();
        let had_trigger = [&self.faults].into_iter().chain(&self.or_faults).any(|faults| {
            had.satisfies(&FaultsAndSettings {
                faults: faults.clone(),
                settings: self.settings.clone(),
            }) && (!needs_same_class || faults.is_subset(&had.faults))
        });
        self.applies_to(&run.conditions)
            && had_trigger
            && (identifies(failure)
                || lists(&self.consequences, failure) && run.failures.iter().any(identifies))
    }

    /// Whether the entry is the user's own, and lists `failure` of `system`, or a failure like it, under any
    /// faults. Such an entry can be widened to `failure`.
    pub fn lists_similar_failure(&self, system: &str, failure: &Signature) -> bool {
        !self.is_documented
            && self.system == system
            && self
                .failures
                .iter()
                .any(|own| own.matches_failure(failure) || own.resembles(failure))
    }

    /// Widens the entry so that it also accepts what `other` accepts.
    pub(crate) fn widened_by(mut self, other: Entry) -> Entry {
        if other.faults != self.faults && !self.or_faults.contains(&other.faults) {
            self.or_faults.push(other.faults);
        }
        // A setting stays a condition only if both entries name it, with the values of both.
        let names = |settings: &BTreeSet<String>, setting: &str| {
            settings
                .iter()
                .any(|own| FaultsAndSettings::name_of(own) == FaultsAndSettings::name_of(setting))
        };
        let all = &self.settings | &other.settings;
        self.settings = all
            .into_iter()
            .filter(|it| names(&self.settings, it) && names(&other.settings, it))
            .collect();
        for (own, new) in
            [(&mut self.failures, other.failures), (&mut self.consequences, other.consequences)]
        {
            let new = Vec::from_iter(new.into_iter().filter(|it| !own.contains(it)));
            own.extend(new);
        }
        self
    }

    /// Explains why the entry cannot apply to any run of `system` with the `constant` settings.
    /// `None` if the entry may apply.
    pub(crate) fn mismatch_reason(
        &self,
        system: &str,
        constant: &BTreeMap<String, String>,
    ) -> Option<String> {
        if self.system != system {
            return Some(format!(
                "the entry is for the system {}, but the tested system is {system}",
                self.system
            ));
        }
        let names =
            |name: &str| self.settings.iter().any(|own| FaultsAndSettings::name_of(own) == name);
        let mut named = constant
            .iter()
            .filter(|(name, _)| names(name))
            .map(|(name, value)| format!("{name}={value}"));
        named
            .find(|setting| !self.settings.contains(setting))
            .map(|setting| format!("these runs have the setting {setting}"))
    }

    /// A warning for the user if the entry is so unspecific that it would also suppress failures of
    /// other defects.
    pub fn too_wide_warning(&self) -> Option<String> {
        if let Err(reason) = self.check_silent_crash() {
            return Some(reason.replace("\nhint:", ";"));
        }
        let whole = self.failures.iter().find(|failure| failure.is_whole_check());
        if let Some(whole) = whole.filter(|_| self.plan.is_some()) {
            return Some(format!("the entry accepts every “{whole}”, whatever the defect"));
        }
        if let Some(whole) = whole.filter(|_| self.released.is_none() && self.leave_out.is_empty())
        {
            return Some(format!(
                "the entry is broad: in runs with {} it accepts “{whole}”, whatever the defect; \
                 set `leave-out` to avoid the trigger instead",
                self.required_faults_and_settings()
            ));
        }
        let is_wide = |failure: &Signature| {
            failure.is_whole_check()
                || [&failure.message, &failure.ended]
                    .into_iter()
                    .flatten()
                    .any(|text| text.contains(ANY))
        };
        (self.released.is_some() && self.failures.iter().any(is_wide)).then(|| {
            let link = command_line::quoted(self.issue.as_ref());
            format!(
                "this entry was written by an earlier release, is too broad, and may hide \
                     other defects; `{} accept {link}` narrows it",
                program::command()
            )
        })
    }

    /// A note for the user on what searches no longer test because of `leave_out`. `None` if that
    /// list is empty.
    pub fn not_tested(&self) -> Option<String> {
        let parts = Vec::from_iter(self.leave_out.iter().map(LeftOut::describe));
        let settings = Vec::from_iter(&self.settings);
        let condition =
            match self.is_documented && !settings.is_empty() && self.leaves_out_only_faults() {
                true => format!(" with {}", words::join_with_and(&settings)),
                false => String::new(),
            };
        (!parts.is_empty())
            .then(|| format!("no longer tested: {}{condition}", words::join_with_and(&parts)))
    }

    /// Whether `leave_out` lists only faults. Runs to which the entry does not apply can then still
    /// inject those faults.
    pub(crate) fn leaves_out_only_faults(&self) -> bool {
        self.leave_out.iter().all(|part| matches!(part, LeftOut::Fault(_)))
    }

    /// Refuses an entry whose failure is a crash without a message or a location.
    pub fn check_silent_crash(&self) -> Result<(), String> {
        let is_silent = |it: &Signature| it.is_silent_crash() || it.is_anonymous_overflow();
        match self.failures.iter().find(|it| is_silent(it) && self.leave_out.is_empty()) {
            None => Ok(()),
            Some(crash) => Err(format!(
                "“{crash}” cannot be accepted, because every silent crash looks like that\n\
                 hint: make the node print a stack trace, or avoid the trigger with --leave-out"
            )),
        }
    }

    /// Refuses an entry that would turn a check off in all runs: its signature names only the
    /// check, and the failure `needs` no fault and no setting.
    pub fn check_width(&self, needs: &FaultsAndSettings) -> Result<(), String> {
        // An entry with a plan leaves the checks of all runs with processes on.
        let whole = self.failures.iter().find(|it| it.is_whole_check() && self.plan.is_none());
        match whole
            .filter(|_| needs.is_empty() && self.leave_out.is_empty() && self.released.is_none())
        {
            None => Ok(()),
            Some(failure) => Err(format!(
                "the finding needs no fault and no setting, so accepting it would hide every \
                 failure of the check {}\n\
                 hint: leave its trigger out of the search, such as with --leave-out operation:cas",
                output::one_line(&failure.check)
            )),
        }
    }

    fn check(&self) -> Result<(), String> {
        let required = [
            ("issue", self.issue.trim().is_empty()),
            ("system", self.system.is_empty()),
            ("failures", self.failures.is_empty()),
        ];
        if let Some((field, _)) = required.iter().find(|(_, is_missing)| *is_missing) {
            return Err(format!("`{field}` is missing"));
        }
        self.failures.iter().chain(&self.consequences).try_for_each(check_pattern)?;
        if let Some(setting) = self
            .settings
            .iter()
            .find(|setting| !setting.contains('=') && !setting.starts_with("--"))
        {
            return Err(format!("the setting {setting:?} is not NAME=VALUE"));
        }
        if let Some(scenario) = &self.scenario {
            RunSpec::with_steps_of(scenario).map(drop).map_err(|BadUsage(reason)| reason)?;
        }
        self.check_width(&self.required_faults_and_settings())
    }
}

impl Accepted {
    /// The first entry that suppresses `failure` in `run`.
    pub fn entry_for(&self, failure: &Signature, run: &Evidence) -> Option<&Entry> {
        let first = |failure: &Signature, run: &Evidence| {
            self.entries.iter().find(|entry| entry.suppresses(failure, run))
        };
        first(failure, run).or_else(|| {
            // Earlier stale reads that are accepted themselves need not be the beginning of this
            // failure.
            let stale_read = failure.as_stale_read().filter(|stale| first(stale, run).is_some())?;
            let mut later = run.clone();
            later.early.retain(|early| early.failure != stale_read);
            first(failure, &later)
        })
    }

    /// The failures of `run` that no entry suppresses.
    pub fn unaccepted_failures(&self, run: &Evidence) -> Vec<Signature> {
        run.failures
            .iter()
            .filter(|failure| self.entry_for(failure, run).is_none())
            .cloned()
            .collect()
    }

    /// The fault classes that trigger accepted defects of `system`: the strongest class of each
    /// entry. Documented behaviour and entries with `leave_out` are ignored.
    pub(crate) fn trigger_fault_classes(&self, system: &str) -> BTreeSet<FaultClass> {
        let own = self
            .entries
            .iter()
            .filter(|it| it.system == system && !it.is_documented && it.leave_out.is_empty());
        own.filter_map(|entry| entry.faults.last().copied()).collect()
    }

    /// Whether any entry accepts a crash of `system`.
    pub(crate) fn accepts_a_crash_in(&self, system: &str) -> bool {
        let own = self.entries.iter().filter(|entry| entry.system == system);
        let mut failures = own.flat_map(|entry| entry.failures.iter().chain(&entry.consequences));
        failures.any(|failure| failure.check == runner::failure::CRASH)
    }

    /// Adds the `[[documented]]` entries of the adapter file `description`.
    pub fn and_documented(mut self, adapter_file: &Adapter) -> Result<Accepted, BadUsage> {
        self.entries.extend(documented(adapter_file)?);
        let constant = adapter_file.settings().iter().filter(|setting| setting.is_constant());
        let constant = constant.map(|it| format!("{}={}", it.name, it.values[0])).collect();
        let own = self.entries.iter_mut().filter(|entry| entry.system == adapter_file.name());
        own.for_each(|entry| entry.drop_constant_settings(&constant));
        Ok(self)
    }
}

/// Rejects an element of `failures` that cannot match the failure that its author has meant.
fn check_pattern(failure: &Signature) -> Result<(), String> {
    if failure.check.is_empty() && failure.anomaly.is_none() {
        return Err("each failure needs a `check` or an `anomaly`".to_owned());
    }
    match &failure.message {
        Some(message) if message.contains(|sign: char| sign.is_ascii_digit()) => Err(format!(
            "the message {message:?} matches no failure\nhint: write # for each number"
        )),
        _ => Ok(()),
    }
}

/// Parses the `[[documented]]` tables of an adapter file, and validates them and its `[[known]]` tables.
pub fn documented(adapter_file: &Adapter) -> Result<Vec<Entry>, BadUsage> {
    for (number, table) in (1..).zip(&adapter_file.known) {
        known::check(table).map_err(|reason| {
            BadUsage(format!("{}: [[known]] {number}: {reason}", adapter_file.name()))
        })?;
    }
    let read = |table: &toml::Table| {
        let mut table = table.clone();
        let remedy = table.remove("then");
        let entry: Entry = table.try_into().map_err(|error: toml::de::Error| error.to_string())?;
        if !entry.system.is_empty() || entry.scenario.is_some() || entry.released.is_some() {
            return Err(
                "this entry cannot have the fields `system`, `scenario` or `finding`".to_owned()
            );
        }
        let is_declared = |setting: &&String| {
            setting.starts_with("--")
                || systems::Settings::parse(setting, adapter_file.settings()).is_ok()
        };
        if let Some(setting) = entry.settings.iter().find(|setting| !is_declared(setting)) {
            return Err(format!("the adapter file has no setting {setting}"));
        }
        let entry = Entry {
            system: adapter_file.name().to_owned(),
            // A run whose restart has helped has no such failure.
            title: format!(
                "Documented{}: {}",
                remedy.map_or("", |_| ", and not cured by a restart"),
                entry.title
            ),
            is_documented: true,
            ..entry
        };
        entry.check().map(|()| entry)
    };
    let numbered = (1..).zip(adapter_file.documented());
    numbered
        .map(|(number, table)| {
            read(table).map_err(|reason| {
                BadUsage(format!(
                    "{}: [[documented]] {number}: {}",
                    adapter_file.name(),
                    reason.trim_end()
                ))
            })
        })
        .collect()
}

/// Formats the label as `Stale read on n2 during a partition (https://...)`.
impl fmt::Display for Label {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&output::one_line(&format!("{} ({})", self.title, self.issue)))
    }
}

#[cfg(test)]
impl Entry {
    /// For tests: an entry that applies to the runs of [`Evidence::example`].
    pub fn example(needs: &[&str], failures: &[&str]) -> Entry {
        let Evidence { conditions, failures, .. } = Evidence::example(needs, failures);
        let finding = Identity {
            system: conditions.system,
            needs: Some(conditions.had),
            failures,
            ..Identity::default()
        };
        Entry::new(
            "https://example.org/7".to_owned(),
            finding,
            RunSpec::default().to_scenario(String::new()),
        )
    }
}
