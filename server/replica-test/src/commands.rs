//! The subcommands. Each returns the tally of its work.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use check::usage::BadUsage;
use platform::output;
use report::exit_code::Tally;
use report::stdout;
use workloads::checker::Verdict;

use crate::model_check::{Limits, ModelCheckCommand, write_model_check};
use crate::search::keep;
use crate::seeds::run_seeds_while;
use crate::setup::NODES;
use crate::worlds::{ModelCheckArgs, SimulateArgs, parse_bug};
use crate::{Found, PARAMETERS, Plan};

pub use crate::search::{explore, repeat};

/// Time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Simulates the clusters of the seeds, until the first violation or the end of the budget.
pub fn simulate(args: SimulateArgs) -> anyhow::Result<Tally> {
    let setup = match args.nodes {
        Some(nodes) => args.setup.with(&NODES, nodes),
        None => args.setup,
    };
    setup.check(PARAMETERS).map_err(|error| BadUsage(error.to_string()))?;
    let (bug, history_only) = (parse_bug(args.bug.as_deref())?, args.history_only);
    let plan = Plan { setup, bug, history_only, ..Plan::random(args.seeds.start) };
    if args.trace {
        return Ok(repeat(&plan, true));
    }
    let (began, all) = (Instant::now(), args.seeds.end - args.seeds.start);
    let progress = Mutex::new((0_u64, began));
    let summary = run_seeds_while(args.seeds, &plan.options(), threads(), |report| {
        let (done, shown) = &mut *progress.lock().expect("no thread panics while it counts");
        *done += 1;
        if shown.elapsed() >= PROGRESS_INTERVAL {
            *shown = Instant::now();
            output::note(&format!("{done} of {all} seeds after {} s", began.elapsed().as_secs()));
        }
        report.verdict() != Verdict::Invalid && args.budget.is_none_or(|it| began.elapsed() < it)
    });
    let speed = summary.cluster_time.as_secs_f64() / began.elapsed().as_secs_f64();
    let mut tally = Tally::from(summary.verdict());
    let runs = summary.seeds.end - summary.seeds.start;
    let checked = if history_only { ", by the history only" } else { "" };
    let verdict =
        format!("verdict: {}{checked}; {runs} of {all} seeds ran\n", summary.verdict_text());
    stdout::print(&verdict, &mut tally);
    match &summary.first_finding {
        Some(first) if summary.verdict() == Verdict::Invalid => {
            let plan = Plan { seed: first.seed, ..plan };
            let mut found = Found::new(plan, first.violation.clone(), runs as u32);
            // Variations of the plan then keep the setup that the seed has drawn.
            if let Ok(setup) = first.setup.parse() {
                found.try_change(|plan| plan.setup = setup);
            }
            keep(found, &args.out.join("simulate"), &mut tally)?;
        }
        _ => {
            let speed = format!("speed:           {speed:.0} cluster-seconds a second");
            stdout::print(&format!("\n{summary}{speed}\n\n{verdict}"), &mut tally);
        }
    }
    Ok(tally)
}

/// Explores all interleavings of a small cluster.
pub fn model_check(args: &ModelCheckArgs) -> anyhow::Result<Tally> {
    let command = ModelCheckCommand {
        limits: Limits {
            depth: args.depth,
            states: args.states,
            time: args.time_limit,
            threads: threads(),
        },
        bug: parse_bug(args.bug.as_deref())?,
    };
    Ok(write_model_check(&command, &mut std::io::stdout().lock())?)
}

/// The number of threads that keeps all cores busy.
pub fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
