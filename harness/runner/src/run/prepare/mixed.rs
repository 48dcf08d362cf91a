//! The steps of `--mixed`, which follow from the seed of the run.

use std::time::Duration;

use nemesis::fault::{ClusterShape, FaultKind, fault_kind, split_faults};
use nemesis::sequence::EPISODE_GAP;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use systems::Adapter;
use systems::seed::stream_seed;

use super::fit::{missing_fault, needs_kept_data};
use super::resolved::ENDING_LEAD;
use crate::run::RunSpec;
use crate::scenario::Step;
use crate::scenario::mixed::{FAULTS, Mixer};
use crate::usage::BadUsage;

const FAILOVER_MIN: Duration = Duration::from_millis(20);
const FAILOVER_MAX: Duration = Duration::from_secs(60);

/// The names of the commands that a mixed run may give at any time, because they need no heal.
pub fn maintenance_commands(adapter_file: &Adapter, is_simulated: bool) -> Vec<String> {
    let own = adapter_file.own_faults().iter().filter(|fault| fault.commands.is_none());
    let own = own.filter(|fault| !is_simulated || fault.is_drawn_simulated());
    own.map(|fault| fault.name.clone()).collect()
}

/// Draws the steps, and gives `spec` the options for its episodes.
pub(super) fn steps(
    spec: &mut RunSpec,
    failover: Duration,
    adapter_file: &Adapter,
    seed: u64,
) -> Result<Vec<Step>, BadUsage> {
    if !(FAILOVER_MIN..=FAILOVER_MAX).contains(&failover) {
        return Err(BadUsage(
            "--mixed takes the failover time of the system, from 20ms to 1m".to_owned(),
        ));
    }
    let mixer = Mixer {
        cluster: ClusterShape { nodes: spec.nodes, keep_quorum: spec.keep_quorum },
        failover: Duration::from_millis(failover.as_millis() as u64),
        faults: &faults(spec, adapter_file)?,
        commands: &maintenance_commands(adapter_file, spec.is_simulated()),
        is_simulated: spec.is_simulated(),
        has_syncs: true,
    };
    let rng = &mut ChaCha8Rng::seed_from_u64(stream_seed(seed, "mixed"));
    let mix = mixer.mix(rng);
    let steps = mixer.steps(&mix, spec.time_limit.saturating_sub(ENDING_LEAD + EPISODE_GAP), rng);
    if steps.is_empty() {
        return Err(BadUsage(
            "--mixed: no episode is possible with these faults in this time\n\
             hint: use --faults all, --world simulated, and a --time-limit of 40 failover times"
                .to_owned(),
        ));
    }
    (spec.episodes, spec.await_recovery) = (true, true);
    spec.episode_gap = spec.episode_gap.or((!mix.waits).then_some(spec.time_limit));
    Ok(steps)
}

/// The kinds of fault from which the run draws: those of `--faults`, or with a scenario all that the system can have.
fn faults(spec: &RunSpec, adapter_file: &Adapter) -> Result<Vec<&'static str>, BadUsage> {
    let named = split_faults(if spec.scenario.is_some() { "all" } else { &spec.faults });
    let mut kinds = Vec::new();
    for (name, variant) in named {
        let can_have = |kind: &FaultKind| missing_fault(adapter_file, kind).is_none();
        let is_implied = |kind: &FaultKind| can_have(kind) && !needs_kept_data(adapter_file, kind);
        match FAULTS.into_iter().find(|own| *own == name && variant.is_none()) {
            Some(name) if fault_kind(name).is_ok_and(can_have) => kinds.push(name),
            None if name == "all" => {
                kinds.extend(FAULTS.into_iter().filter(|it| fault_kind(it).is_ok_and(is_implied)));
            }
            _ => {
                return Err(BadUsage(format!(
                    "--mixed cannot use --faults {name} here\n\
                     hint: use `all`, or name kinds that the system supports, without variants: {}",
                    FAULTS.join(", ")
                )));
            }
        }
    }
    Ok(kinds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::prepare::resolved::ResolvedRun;

    fn resolve(words: &str) -> Result<ResolvedRun, BadUsage> {
        let words = format!("--world=simulated --nodes=3 --time-limit=20s {words}");
        ResolvedRun::resolve(RunSpec::from_words(words.split(' '))?)
    }

    fn steps(run: &ResolvedRun) -> Vec<Step> {
        crate::scenario::steps(&run.plan)
    }

    #[test]
    fn a_scenario_and_a_command_line_get_the_same_mixed_run_from_a_seed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("mixed.toml");
        std::fs::write(&path, "format = 1\n[options]\nmixed = '300ms'\nseed = 5").unwrap();
        let run = resolve(&format!("--scenario={}", path.display())).unwrap();
        let with_seed = |seed| resolve(&format!("--mixed=300ms --faults=all --seed={seed}"));
        assert!(run.plan.len() > 3 && run.spec.await_recovery && !run.all_faults);
        assert_eq!(steps(&run), steps(&with_seed(5).unwrap()));
        assert_ne!(steps(&run), steps(&with_seed(6).unwrap()));
        assert_eq!(steps(&run), steps(&ResolvedRun::resolve(run.spec.clone()).unwrap()));
        // The scenario of the run has the steps instead.
        assert_eq!(run.spec.to_scenario(String::new()).options.get("mixed"), None);
    }

    #[test]
    fn a_mixed_run_that_cannot_have_its_faults_is_refused() {
        for (words, reason) in [
            ("--mixed=1ms", "from 20ms"),
            ("--mixed=1s --faults=kill,disk-full", "--faults disk-full"),
            ("--mixed=1s --faults=delay", "no episode"),
            ("--mixed=30s --faults=all", "no episode"),
        ] {
            let error = resolve(words).err().expect(words).0;
            assert!(error.contains(reason), "{error}");
        }
    }
}
