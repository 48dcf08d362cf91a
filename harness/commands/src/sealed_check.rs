//! `harness sealed-check`: a determinism check. Executes pairs of simulated runs with the same seed under CPU load, and
//! compares their system calls.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use campaign::executor::child_runs::ChildRuns;
use campaign::executor::folder::FolderLock;
use campaign::executor::pool::{Pool, Request, cores};
use clap::Args;
use platform::output;
use report::exit_code::{Exit, Tally};
use report::words;
use runner::failure::FaultEffects;
use runner::run::prepare::subject::Subject;
use runner::run::records::own_files;
use runner::run::simulation::repetition;
use runner::run::spec::Given;
use runner::run::{RunSpec, World};
use runner::usage::{BadUsage, duration};

/// Options of `sealed-check`.
#[derive(Debug, Args)]
pub struct SealedCheckArgs {
    /// System under test; see `list systems`
    #[arg(long, default_value = "store")]
    system: String,
    /// Adapter file (TOML) for your system; see docs/reference/adapter-file.md
    #[arg(long, value_name = "FILE")]
    adapter: Option<PathBuf>,
    /// Operations of the clients; see `list workloads`
    #[arg(long, default_value = "register")]
    workload: String,
    /// Faults, separated by commas
    #[arg(long, default_value = "kill,partition")]
    faults: String,
    /// Number of nodes
    #[arg(long, default_value_t = 3)]
    nodes: u16,
    /// Virtual duration of each run
    #[arg(long, default_value = "20s", value_parser = duration, value_name = "TIME")]
    time_limit: Duration,
    /// Number of pairs, each with a seed of its own
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pairs: u32,
    /// Seed of the first pair
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Show the real clock to the nodes in one system call, to see that the difference is found
    #[arg(long)]
    leak: bool,
    /// Folder for the runs of pairs that differ or fail
    #[arg(long, default_value = "results/sealed-check", value_name = "FOLDER")]
    out: PathBuf,
    /// Do not start threads that keep the cores busy, for machines that have other work
    #[arg(long)]
    no_load: bool,
    /// Further options of the runs, such as `-- --rate 50`
    #[arg(last = true, value_name = "OPTIONS")]
    more: Vec<OsString>,
}

/// Threads that keep the processors busy until this value is dropped.
struct Load(Arc<AtomicBool>);

impl Load {
    fn start() -> Load {
        let ended = Arc::new(AtomicBool::new(false));
        for _ in 0..cores() {
            let ended = ended.clone();
            std::thread::spawn(move || while !ended.load(Ordering::Relaxed) {});
        }
        Load(ended)
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Counts the pairs of runs by their outcome.
#[derive(Debug, Clone, Copy, Default)]
struct Pairs {
    same: u32,
    different: u32,
    /// Number of pairs whose runs are identical, and have a failure.
    failed: u32,
    /// Number of pairs whose runs are identical, but may have done too little to differ.
    undecided: u32,
}

impl Pairs {
    fn tally(self, asked: u32) -> Tally {
        let mut tally = Tally::planned(asked.into());
        tally.add_many(Exit::Valid, self.same.into());
        tally.add_many(Exit::Invalid, (self.different + self.failed).into());
        tally.add_many(Exit::Unknown, self.undecided.into());
        tally
    }

    fn text(self, asked: u32) -> String {
        let Pairs { different, failed, undecided, .. } = self;
        let same = self.same + failed;
        let failed = if failed > 0 { format!(" ({failed} with a failure)") } else { String::new() };
        let missing = asked - same - different - undecided;
        format!(
            "{same} of {asked} pairs are the same{failed}, {different} different, {undecided} undecided, \
            {missing} not made\n"
        )
    }
}

/// Executes the pairs. A pair whose runs differ counts as a violation. Must be called while the process has one thread.
pub fn run(args: &SealedCheckArgs) -> anyhow::Result<Tally> {
    // Without `--adapter` the runs check the system, which may get its adapter after `--`.
    let resolve = |adapter| Subject::resolve(&args.system, Some(adapter), &args.out);
    let subject = args.adapter.as_deref().map(resolve).transpose()?;
    let system = subject.as_ref().map_or(args.system.as_str(), |subject| subject.entry.name);

    let runs = ChildRuns::prepare()?;
    let mut pool = Pool::new(&runs, 2);
    let _load = (!args.no_load).then(Load::start);
    let mut hashes = Vec::new();
    let mut pairs = Pairs::default();
    for seed in (args.seed..).take(args.pairs as usize) {
        let out = args.out.join(format!("{system}-{seed}"));
        let spec = spec(args, subject.as_ref(), seed)?;
        let _lock = FolderLock::create(&out)?;
        let folders = [out.join("first"), out.join("second")];
        for folder in &folders {
            own_files::delete_recorded_files(folder)?;
            pool.start((), Request::new(spec.clone(), folder))?;
        }
        let mut outcomes = Vec::new();
        while let Some(((), run)) = pool.next_in_order(|| Ok(None))? {
            let has_failed = matches!(run.exit, Exit::BadUsage | Exit::HarnessFailure);
            if has_failed && !run.interrupted {
                return Err(run.no_results_error().into());
            }
            outcomes.push(run.evidence_of_history(FaultEffects::Optional));
        }
        if pool.is_stopped() {
            break;
        }
        let [first, second] = folders.map(|folder| folder.join("latest"));
        let found = repetition::compare(&first, &second)?;
        let undecided = outcomes.iter().find(|outcome| outcome.exit() == Exit::Unknown);
        if let Some(outcome) = undecided.filter(|_| found.is_exact) {
            pairs.undecided += 1;
            output::result(&format!("seed {seed}: no difference, but a run is {outcome}\n"));
        } else if let Some(outcome) =
            outcomes.iter().find(|outcome| found.is_exact && outcome.exit() != Exit::Valid)
        {
            pairs.failed += 1;
            output::result(&format!(
                "seed {seed}: no difference, but both runs are {outcome}; see {}\n",
                first.display()
            ));
        } else if found.is_exact {
            pairs.same += 1;
            let ended =
                repetition::read_simulation_end(&first).context("the run left no world.json")?;
            output::result(&format!(
                "seed {seed}: the same {} system calls\n",
                words::count(ended.calls)
            ));
            if hashes.contains(&ended.hash) {
                anyhow::bail!("two seeds gave the same run");
            }
            hashes.push(ended.hash);
            remove(&out);
        } else {
            pairs.different += 1;
            output::result(&format!("seed {seed}: DIFFERENT\n  {}\n", found.lines.join("\n  ")));
        }
    }
    output::result(&pairs.text(args.pairs));
    Ok(pairs.tally(args.pairs))
}

/// The runs of the pair with this seed.
fn spec(args: &SealedCheckArgs, subject: Option<&Subject>, seed: u64) -> Result<RunSpec, BadUsage> {
    let spec = RunSpec::default()
        .world(World::Sealed)
        .system(&args.system)
        .workload(&args.workload)
        .faults(&args.faults)
        .nodes(args.nodes)
        .duration(args.time_limit)
        .seed(seed)
        // A full log shows a leak sooner. But only ordinary runs make calls without a stop.
        .full_log(seed % 2 == 1)
        .leak_clock(args.leak);
    let spec = subject.into_iter().fold(spec, |spec, subject| subject.applied_to(spec));
    Ok(spec.overridden_by(&Given::from_words(&args.more)?))
}

/// Removes the folder of a pair whose runs were identical.
fn remove(folder: &Path) {
    // The user may delete what cannot be deleted here.
    let _ = own_files::delete_recorded_files(folder);
}

#[cfg(test)]
mod tests {
    use report::exit_code;

    use super::*;

    #[test]
    fn every_pair_must_be_made_and_decided() {
        let two = Pairs { same: 2, ..Pairs::default() };
        assert_eq!(Pairs { failed: 1, ..two }.tally(3).exit_code(), exit_code::INVALID);
        assert_eq!(two.tally(2).exit_code(), exit_code::VALID);
        assert_eq!(two.tally(3).exit_code(), exit_code::UNKNOWN);
        assert_eq!(Pairs { undecided: 1, ..two }.tally(3).exit_code(), exit_code::UNKNOWN);
        assert_eq!(Pairs { different: 1, ..two }.tally(4).exit_code(), exit_code::INVALID);
        assert!(two.text(3).ends_with("0 undecided, 1 not made\n"));
    }
}
