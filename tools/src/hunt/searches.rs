//! Runs the searches of a benchmark, each as a process with a budget of CPU time.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::Context;
use campaign::executor::folder::CampaignFolders;
use campaign::search::GROUP;
use campaign::search::archive::{StoredSearch, load_searches};
use parking_lot::Mutex;
use platform::output;

use super::BenchmarkSpec;

/// The budget in real time as a multiple of that in CPU time, to allow for a busy machine.
const REAL_TIME_FACTOR: u32 = 10;

pub(super) struct Wanted {
    pub(super) name: String,
    pub(super) seed: u64,
    /// Further options of `hunt`.
    pub(super) arguments: Vec<String>,
}

/// Runs the searches that have not finished yet, `jobs` at a time. Returns all searches in order.
pub(super) fn run_searches(
    wanted: &[Wanted],
    spec: &BenchmarkSpec,
    jobs: usize,
) -> anyhow::Result<Vec<StoredSearch>> {
    let waiting = Mutex::new(wanted.iter());
    let work = || -> anyhow::Result<()> {
        loop {
            let Some(next) = waiting.lock().next() else { return Ok(()) };
            if finished(&next.folder(spec)).is_err() {
                output::note(&format!("searching: {}, seed {}", next.name, next.seed));
                next.search(spec)?;
            }
        }
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        workers.into_iter().try_for_each(|worker| worker.join().expect("a worker does not panic"))
    })?;
    wanted.iter().map(|wanted| finished(&wanted.folder(spec))).collect()
}

impl Wanted {
    fn folder(&self, spec: &BenchmarkSpec) -> PathBuf {
        spec.out.join(format!("{}-{}", self.name, self.seed))
    }

    fn search(&self, spec: &BenchmarkSpec) -> anyhow::Result<()> {
        let out = self.folder(spec);
        std::fs::create_dir_all(&out)?;
        let log = std::fs::File::create(out.join("log"))?;
        Command::new(std::env::current_exe()?)
            .args(["hunt", "--jobs=1", "--explain-budget=0s", "--grace=5s"])
            .arg(format!("--seed={}", self.seed))
            .arg(format!("--cpu-budget={}ms", spec.budget.as_millis()))
            .arg(format!("--budget={}s", (spec.budget * REAL_TIME_FACTOR).as_secs()))
            .args(&self.arguments)
            .arg("--out")
            .arg(&out)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .status()?;
        finished(&out).map(drop)
    }
}

/// The latest search below `out`, if that has used its budget.
fn finished(out: &Path) -> anyhow::Result<StoredSearch> {
    let nights = CampaignFolders::new(out, GROUP)?;
    let latest = load_searches(nights.with_dated_names())
        .next()
        .filter(|search| !search.state.is_unfinished);
    latest.with_context(|| format!("a search has not finished; see {}", out.join("log").display()))
}
