//! Searches simulated clusters of the store, on one core beside the runs.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use super::source::Hunt;
use crate::scheduling::explorer::{EXPLORER, Exploration};

/// Simulates the store's replicas until `runs` returns, beginning with the plans of the search in the folder `origin`.
pub(super) fn simulate_replicas_during(
    hunt: &mut Hunt<'_>,
    origin: Option<&Path>,
    runs: impl FnOnce(&mut Hunt<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let Some(explore) = EXPLORER.get().filter(|_| hunt.search.plan.should_explore_replicas())
    else {
        return runs(hunt);
    };
    let origin = origin.filter(|_| hunt.state.explored == 0 && hunt.is_for_this_shard(0));
    let (has_ended, results) = (AtomicBool::new(false), hunt.explored.clone());
    let findings = hunt.state.evaluate().findings;
    let exploration = Exploration {
        // A continued search must not make the same runs again.
        seed: hunt.state.seed.wrapping_add(hunt.state.explored_ever()),
        bug: hunt.state.bug.clone(),
        folder: hunt.folder,
        retries: origin.map(super::archive::fault_plan_files).unwrap_or_default(),
        times: findings.iter().map(|it| (it.signature().clone(), it.run_count())).collect(),
        has_ended: &has_ended,
        results: &results,
    };
    std::thread::scope(|scope| {
        scope.spawn(|| explore(exploration));
        let made = runs(hunt);
        has_ended.store(true, Ordering::Relaxed);
        made
    })
}
