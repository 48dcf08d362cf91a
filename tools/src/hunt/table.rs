//! The result of the benchmark as a table in Markdown. Pure.

use super::{Measurement, Searched, Variant};

/// A row for each bug and a column for each variant, with the CPU seconds of each seed.
pub(super) fn render(searches: &[Searched], measurements: &[Measurement<'_>]) -> String {
    let mut variants: Vec<Variant> = searches.iter().map(|search| search.variant).collect();
    variants.dedup();
    let mut bugs: Vec<&str> = measurements.iter().map(|measurement| measurement.bug).collect();
    bugs.dedup();
    let row = |head: &str, cell: &dyn Fn(Variant) -> String| {
        let cells: Vec<String> = variants.iter().map(|&variant| cell(variant)).collect();
        format!("| {head} | {} |\n", cells.join(" | "))
    };
    let of = |bug: &str, variant: Variant| -> Vec<&Measurement<'_>> {
        let own = measurements.iter().filter(|one| one.bug == bug && one.search.variant == variant);
        own.collect()
    };
    let of_searches = |variant: Variant, count: &dyn Fn(&Searched) -> usize| {
        let own = searches.iter().filter(|search| search.variant == variant);
        own.map(|search| count(search).to_string()).collect::<Vec<_>>().join(", ")
    };

    let mut text = row("bug", &Variant::name) + &row("---", &|_| "---".to_owned());
    for bug in &bugs {
        let cell = |variant| of(bug, variant).into_iter().map(time).collect::<Vec<_>>().join(", ");
        text += &row(&format!("`{bug}`"), &cell);
    }
    text += &row("found with most seeds", &|variant| {
        let is_found = |bug: &&&str| {
            let all = of(bug, variant);
            2 * all.iter().filter(|one| one.found_after.is_some()).count() > all.len()
        };
        format!("{} of {}", bugs.iter().filter(is_found).count(), bugs.len())
    });
    text += &row("runs", &|variant| of_searches(variant, &|search| search.runs.len()));
    let failed = |search: &Searched| search.runs.iter().filter(|run| run.has_failed).count();
    text += &row("failed without a bug", &|variant| of_searches(variant, &failed));
    text + "\nCPU seconds until the bug was found, for each seed. -: not found. \
            ?: not found in the runs that were repeated.\n"
}

fn time(measurement: &Measurement<'_>) -> String {
    match measurement.found_after {
        Some(seconds) => format!("{seconds:.0}"),
        None if measurement.repeated < measurement.candidates.len() => "?".to_owned(),
        None => "-".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Observation;
    use super::*;

    #[test]
    fn a_bug_counts_if_most_seeds_find_it_and_a_run_that_fails_without_it_is_no_candidate() {
        let search = |seed, has_failed| {
            let bugs = ["lost".to_owned()].into();
            let run =
                Observation { seed, cpu_seconds: 7.0, has_failed, bugs, ..Default::default() };
            Searched { variant: Variant::Whole, seed, runs: vec![run] }
        };
        let searches = [search(1, false), search(2, false), search(3, true)];
        let mut measurements = searches.each_ref().map(|search| Measurement::new(search, "lost"));
        measurements[0].found_after = Some(7.0);
        let text = render(&searches, &measurements);
        assert!(text.contains("| `lost` | 7, ?, - |") && text.contains("| 0 of 1 |"), "{text}");
        measurements[1].found_after = Some(9.0);
        assert!(render(&searches, &measurements).contains("| 1 of 1 |"));
    }
}
