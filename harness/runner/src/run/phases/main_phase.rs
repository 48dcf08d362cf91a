//! The main phase of a run: operations and faults until the time limit, and the heal.

use std::sync::Arc;
use std::time::Duration;

use nemesis::record::OPTIONAL;
use nemesis::sequence::Sequence;
use platform::output;

use super::episode_watch::EpisodeWatch;
use super::load_phases::Rehearsal;
use super::recording::Running;
use super::untested_faults;
use crate::run::judging::test_commands;
use crate::run::load::runner::NemesisThread;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::watchers::crash_watch::CrashWatch;

/// What injects the faults of a run, and what may postpone or end them.
pub(super) struct Faults<'a> {
    pub(super) nemesis: NemesisThread,
    pub(super) sequence: Arc<Sequence>,
    pub(super) episodes: Option<EpisodeWatch<'a>>,
    pub(super) crash_watch: CrashWatch<'a>,
}

/// How the load has ended.
pub(super) enum Loaded {
    /// By its time limit, a stop, a proved violation or a failure of the harness. No fault is in force.
    Ended,
    /// By the crash of a node. Faults may be in force.
    Crashed,
    /// A negative control has run each test command once, in place of a load.
    Rehearsed(Rehearsal),
}

/// A run in which no fault is in force any more.
pub(super) struct Healed {
    /// The time since the start of the run.
    pub(super) time: Duration,
}

pub(super) async fn load(run: &mut Running<'_>, faults: &mut Faults<'_>) -> Loaded {
    if let Some(rehearsal) = run.source.rehearse(run).await {
        return Loaded::Rehearsed(rehearsal);
    }
    let Faults { nemesis, episodes, crash_watch, .. } = faults;
    let Running { system, cluster, dispatcher, dispatched, .. } = run;
    let main = async {
        let Some(episodes) = episodes else {
            return dispatcher.run_main(nemesis, dispatched).await;
        };
        dispatcher.serve_proof(episodes.proof());
        episodes.during(*system, cluster, dispatcher.run_main(nemesis, dispatched)).await
    };
    let Some(result) = crash_watch.unless_crashed(main).await else { return Loaded::Crashed };
    run.note_failure(result);
    Loaded::Ended
}

/// Heals the faults that the load has left, and records those that have tested nothing.
pub(super) async fn heal(
    run: &mut Running<'_>,
    faults: &mut Faults<'_>,
    loaded: &Loaded,
) -> Healed {
    let options = run.options;
    if matches!(loaded, Loaded::Crashed) {
        let healed = run.dispatcher.abandon_main(&mut faults.nemesis, &mut run.dispatched).await;
        run.note_failure(healed);
    }
    run.system.end_load();
    let delay = faults.episodes.as_ref().map_or(Duration::ZERO, EpisodeWatch::delay);
    let adapter_file = options.adapter_file();
    let mut untested = untested_faults::untested(
        &run.dispatched.faults,
        &test_commands::without_idle_waits(run.dispatcher.events(), options),
        options.spec.time_limit + delay,
        &|error| adapter_file.expects_error(error),
    );
    if options.spec.episodes {
        untested.iter_mut().for_each(|fault| fault.parameters[OPTIONAL] = true.into());
    }
    run.record_faults(untested);

    let Running { dispatched, facts, .. } = run;
    if options.is_paced() && !dispatched.interrupted && dispatched.proved.is_none() {
        let had_no_turn = |name: &&str| dispatched.faults.iter().all(|fault| fault.kind != *name);
        let names = options.faults.iter().map(|kind| kind.name);
        note_left_out(options, &Vec::from_iter(names.filter(had_no_turn)));
    }
    if let Some(proved) = &dispatched.proved {
        let proved = report::shown::shortened_line(proved);
        output::note(&format!("--fail-fast ends the run: {proved}"));
    }
    facts.interrupted = dispatched.interrupted;
    facts.proved = dispatched.proved.take();
    let not_undone = dispatched.faults.iter().filter_map(|fault| fault.heal_failure.clone());
    facts.harness_failures.extend(not_undone);
    facts.harness_failures.extend(run.cluster.disk_failures());
    let time = run.began.elapsed();
    facts.final_heal = Some(time.as_nanos() as u64);
    Healed { time }
}

/// Tells the user that the run has no time for these `kinds` of fault.
pub(super) fn note_left_out(options: &ResolvedRun, kinds: &[&str]) {
    if options.spec.scenario.is_none() && options.spec.faults != "none" && !kinds.is_empty() {
        output::note(&format!(
            "the run is too short for {} of {} kinds of fault: {}\n\
             hint: raise --time-limit or --faults-at-once",
            kinds.len(),
            options.faults.len(),
            kinds.join(", ")
        ));
    }
}
