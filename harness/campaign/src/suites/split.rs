//! Divides the cases of a suite among shards. Pure.

use std::cmp::Reverse;
use std::time::Duration;

use runner::usage::BadUsage;
use systems::seed::stream_seed;

use super::definition::Case;
use crate::executor::jobs::expected_duration;
use crate::executor::shards::Shard;

pub(super) fn planned_duration(case: &Case) -> Duration {
    expected_duration(&case.spec) * case.record.seeds
}

/// The cases of a shard, in the order of the suite. The longest case goes to the shard with the least
/// work, then the next. Earlier results play no part, because machines may have different ones.
pub(super) fn cases_of(shard: Shard, cases: &[Case]) -> Result<Vec<Case>, BadUsage> {
    if shard.count() > cases.len() {
        let cases = report::words::format_count(cases.len() as u64, "case");
        return Err(BadUsage(format!(
            "--shard {shard}: the suite has only {cases}\nhint: use fewer shards"
        )));
    }
    let mut longest_first: Vec<usize> = (0..cases.len()).collect();
    longest_first.sort_by_key(|&position| Reverse(planned_duration(&cases[position])));
    let mut loads = vec![Duration::ZERO; shard.count()];
    let mut own = Vec::new();
    for position in longest_first {
        let least = (0..loads.len()).min_by_key(|&taker| loads[taker]).unwrap_or(0);
        loads[least] += planned_duration(&cases[position]);
        own.extend((least == shard.position()).then_some(position));
    }
    own.sort_unstable();
    Ok(own.into_iter().map(|position| cases[position].clone()).collect())
}

/// A text that is the same for shards of the same cases, wherever their adapter file and scenarios are.
pub(super) fn plan_fingerprint(cases: &[Case]) -> String {
    let text = |Case { record: case, .. }: &Case| {
        let arguments = Vec::from_iter(case.portable_arguments());
        format!("{} {} {arguments:?} {}", case.id, case.seeds, case.digest)
    };
    let texts: String = cases.iter().map(text).collect();
    format!("{} cases, {:016x}", cases.len(), stream_seed(0, &texts))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::definition::load;

    #[test]
    fn the_shards_of_nightly_are_its_list_in_nearly_equal_parts() {
        let all = load("nightly").unwrap().cases;
        let shards = [1, 2, 3, 4]
            .map(|index| cases_of(format!("{index}/4").parse().unwrap(), &all).unwrap());
        let mut times =
            shards.each_ref().map(|cases| cases.iter().map(planned_duration).sum::<Duration>());
        times.sort();
        assert!(times[3] < times[0].mul_f64(1.2), "{times:?}");
        assert_ne!(plan_fingerprint(&all), plan_fingerprint(&all[1..]));
        assert!(cases_of("1/3".parse().unwrap(), &all[..2]).is_err());
        let ids = |cases: &[Case]| {
            let mut ids: Vec<String> = cases.iter().map(|case| case.record.id.clone()).collect();
            ids.sort();
            ids
        };
        assert_eq!(ids(&shards.concat()), ids(&all));
    }
}
