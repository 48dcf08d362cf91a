//! `replay`, `shrink`, `accept` and `confirm` for the findings of the in-process search, whose files
//! are fault plans.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

use anyhow::ensure;
use campaign::acceptance::{AcceptedFile, Entry};
use campaign::explain::confirmation::{Confirmation, RunOrigin};
use campaign::explain::kept_test::file_of;
use campaign::explain::oracle::{Oracle, OracleAnswer};
use campaign::explain::replay::ReplaySpec;
use campaign::explain::shrink::ShrinkSpec;
use campaign::outcome::STORE_SIMULATION;
use campaign::search::confirm::Confirmed;
use commands::accept::{self, AcceptArgs};
use commands::confirm::{self, ConfirmArgs, line};
use planted_bugs::Bug;
use platform::output;
use replica_test::{Attempt, Found, Plan, in_parallel};
use report::exit_code::{Exit, Tally};
use report::output_path;
use runner::failure::{ANY, Evidence, FaultEffects, Signature};
use runner::run::records::own_files;
use runner::run::spec::DEFAULT_SYSTEM;
use runner::scenario::Rate;
use runner::usage::{BadUsage, bad_usage};
use runner::user_file;

/// Minimum number of valid runs that confirm a fix, whatever the failure rate. These runs are cheap.
const VALID_RUNS_MIN: u32 = 40;
/// `confirm` gives up once the runs that do not count outnumber the valid runs by this much.
const NOT_COUNTED_SURPLUS_MAX: u32 = 100;

/// A fault plan that the user has named.
pub(crate) struct KeptPlan {
    plan: Plan,
    /// The file of the plan, or of the accepted findings.
    origin: PathBuf,
    /// The link of the accepted finding that has the plan.
    link: Option<String>,
}

impl KeptPlan {
    /// Reads the plan that `given` names: its file, the page of its finding, or the link of its
    /// entry in `accepted`. `None` if `given` names something else.
    pub(crate) fn find(given: &Path, accepted: &AcceptedFile) -> Option<anyhow::Result<KeptPlan>> {
        let file = file_of(given);
        let (text, origin, link) = match systems::read_text(&file) {
            // No scenario has this key.
            Ok(text) if text.lines().any(|it| it.trim().starts_with("faults-ms")) => {
                (text, file, None)
            }
            _ => {
                let mut entries = accepted.read().ok()?.entries;
                entries.retain(|entry| Path::new(&entry.issue) == given);
                let [entry] = <[Entry; 1]>::try_from(entries).ok()?;
                (entry.plan?, accepted.path().to_owned(), Some(entry.issue))
            }
        };
        let refused =
            |cause| BadUsage(format!("read the plan {}: {cause}", given.display())).into();
        Some(Plan::parse(&text).map(|plan| KeptPlan { plan, origin, link }).map_err(refused))
    }

    pub(crate) fn replay(self, spec: &ReplaySpec) -> anyhow::Result<Tally> {
        refuse("--adapter", spec.rerun.adapter.is_some())?;
        refuse("--runs", spec.runs > 1)?;
        Ok(replica_test::commands::repeat(&self.plan, false))
    }

    pub(crate) fn shrink(self, spec: &ShrinkSpec) -> anyhow::Result<Tally> {
        refuse("--adapter", spec.rerun.adapter.is_some())?;
        if let Some(output) = &spec.output {
            output_path::check("--output", output, [&*self.origin]).map_err(BadUsage)?;
            output_path::check_toml("--output", output).map_err(BadUsage)?;
        }
        let Some(mut found) = self.plan.attempt().violation() else { return Ok(no_failure()) };
        found.shrink(Instant::now() + spec.budget);
        found.measure(threads(spec.rerun.jobs), None);
        let text = found.plan.to_toml();
        let path = match &spec.output {
            Some(path) => output_path::write_toml(path, &text).map(|()| path.clone()),
            None => {
                own_files::write_new(&self.origin.with_extension("shrunk.toml"), text.as_bytes())
            }
        };
        let path = path.map_err(bad_usage)?;
        let file = line("plan", &path.display().to_string());
        output::result(&format!("{text}\n{}{file}", found.describe()));
        Ok(Tally::single_success())
    }

    pub(crate) fn accept(self, args: &AcceptArgs) -> anyhow::Result<Tally> {
        refuse("--leave-out", !args.leave_out.is_empty())?;
        let issue = args.link(self.link.as_deref())?.to_owned();
        // The plans of earlier releases do not name their violation.
        let plan = match self.plan.finding {
            Some(_) => Some(self.plan),
            None => self.plan.attempt().violation().map(|found| found.plan),
        };
        let Some((finding, plan)) = plan.and_then(|it| Some((it.finding.clone()?, it))) else {
            return Ok(no_failure());
        };
        let (failure, path) = (signature(&finding.violation), args.file.path().display());
        let accepted =
            if args.file.path().exists() { args.file.read()? } else { Default::default() };
        let evidence = evidence(Some(failure.clone()), plan.bug);
        let earlier = accepted.entry_for(&failure, &evidence);
        if let Some(earlier) = earlier.filter(|_| self.link.is_none()) {
            let link = output::one_line(&earlier.issue);
            output::result(&format!("{path} already accepts this finding: {link}\n"));
            return Ok(Tally::single_success());
        }
        let mut entry = Entry::default();
        (entry.issue, entry.title, entry.system) =
            (issue, failure.to_string(), DEFAULT_SYSTEM.into());
        (entry.failures, entry.plan) = (vec![failure], Some(plan.to_toml()));
        entry.settings = evidence.conditions.had.settings;
        let entry = args.file.add(entry, self.link.as_deref())?;
        output::result(&format!("{}file        {path}; commit it\n", accept::lines(&entry, None)));
        Ok(Tally::single_success())
    }

    /// Runs the plan and then its variations, because any change of the store may change the
    /// schedule that the plan's seed gives.
    pub(crate) fn confirm(self, args: &ConfirmArgs) -> anyhow::Result<Tally> {
        refuse("--adapter", args.adapter.is_some())?;
        if args.measure {
            return self.measure(args);
        }
        let finding = self.plan.finding.as_ref();
        let wanted = finding.map_or(Signature::any_of_check(ANY), |it| signature(&it.violation));
        let mut oracle = Oracle::new(vec![wanted], FaultEffects::Optional);
        oracle.accepted = args.accepted.read()?;
        let mut account = Confirmation::default();
        account.rate = rate(&self.plan);
        account.asked = args.runs;

        let deadline = Instant::now() + args.budget;
        let state = Mutex::new((account, None::<Found>));
        in_parallel(0..u64::MAX, threads(args.jobs), |number| {
            let attempt = self.plan.variation(number).attempt();
            let answer = answer(&oracle, &attempt);
            let (account, shown) = &mut *state.lock().expect("no thread panics while it counts");
            if answer == OracleAnswer::Same && !account.is_seen
                || matches!(answer, OracleAnswer::Other(_)) && shown.is_none()
            {
                *shown = attempt.violation();
            }
            account.add(RunOrigin::Scenario, &answer);
            let valid = account.passed_count();
            let has_enough =
                account.has_enough() && (valid >= VALID_RUNS_MIN || args.runs.is_some());
            let is_hopeless = account.not_counted > valid + NOT_COUNTED_SURPLUS_MAX;
            !account.is_seen && !has_enough && !is_hopeless && Instant::now() < deadline
        });
        let (account, shown) = state.into_inner().expect("all threads ended well");

        let tally = account.tally();
        let title = finding.map_or("", |it| &it.violation);
        let mut text = confirm::summary(title, &Confirmed { account, failed_runs: Vec::new() });
        if let Some(found) = shown {
            let folder = args.out.join("confirm");
            std::fs::create_dir_all(&folder)?;
            text += &found.describe();
            text += &line("plan", &found.write(&folder)?.display().to_string());
        }
        Ok(confirm::end(&text, tally))
    }

    fn measure(self, args: &ConfirmArgs) -> anyhow::Result<Tally> {
        ensure!(self.link.is_none(), BadUsage("--measure needs the file of a finding".to_owned()));
        let mut tally = Tally::for_bisect(1);
        let Some(mut found) = self.plan.attempt().violation() else {
            return Ok(confirm::end(
                &line("result", "no failure rate measured: it is valid"),
                tally,
            ));
        };
        tally.add(Exit::Invalid);
        found.measure(threads(args.jobs), Some(args.budget));
        own_files::edit(&self.origin, || {
            let text = std::fs::read_to_string(&self.origin)
                .or_else(|_| systems::read_text(&self.origin))?;
            user_file::update_table(&text, |root| Some(root), [&self.plan, &found.plan])
        })?;
        let rate = rate(&found.plan).unwrap_or_default();
        let rate = line("rate", &format!("{rate}, written to {}", self.origin.display()));
        Ok(confirm::end(&(line("result", "still there") + &rate), tally))
    }
}

/// The signature of a kind of violation.
pub(super) fn signature(kind: &str) -> Signature {
    Signature::of_check(&format!("{STORE_SIMULATION}{kind}"))
}

/// The evidence of a simulated cluster. Its planted `bug` is a setting, because each bug makes another program.
pub(super) fn evidence(failure: Option<Signature>, bug: Option<Bug>) -> Evidence {
    let mut evidence = Evidence { failures: Vec::from_iter(failure), ..Evidence::default() };
    evidence.conditions.system = DEFAULT_SYSTEM.to_owned();
    evidence.conditions.had.settings.extend(bug.map(|bug| format!("--bug={}", bug.name())));
    evidence
}

fn answer(oracle: &Oracle, attempt: &Attempt) -> OracleAnswer {
    let found = match attempt {
        Attempt::Valid => return OracleAnswer::Passed,
        Attempt::Undecided => return OracleAnswer::NotReached("a run was undecided".to_owned()),
        Attempt::Violation(found) => found,
    };
    match oracle.classify_run(&evidence(Some(signature(&found.violation.kind())), found.plan.bug)) {
        // Any violation ends a simulated cluster.
        OracleAnswer::Passed => OracleAnswer::NotReached("an accepted failure came first".into()),
        answer => answer,
    }
}

fn rate(plan: &Plan) -> Option<Rate> {
    plan.finding.as_ref().map(|it| Rate { failed: it.failed, runs: it.runs })
}

fn threads(jobs: u16) -> usize {
    if jobs == 0 { replica_test::commands::threads() } else { jobs.into() }
}

fn refuse(option: &str, is_given: bool) -> anyhow::Result<()> {
    ensure!(!is_given, BadUsage(format!("{option} cannot be used with a fault plan")));
    Ok(())
}

fn no_failure() -> Tally {
    output::note("the plan does not fail with this build\nhint: `confirm` also tries other seeds");
    Exit::Unknown.into()
}
