//! Narrows down the moment at which a violation becomes certain. Times are nanoseconds.

/// The bisection stops at an interval of this width. The clients' timers are not more precise.
pub(super) const PRECISION: u64 = 2_000_000;

/// The moments between which the violation became certain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Bounds {
    /// The last moment from which a branch was valid. `None` if even the branches from the start failed.
    pub(super) avoidable: Option<u64>,
    /// The first moment from which all branches were invalid. `None` if no such moment was tried.
    pub(super) certain: Option<u64>,
}

/// Tries the moments `first`, and then bisects the time up to `end`. If `is_avoidable` returns `None`, the search ends
/// with the bounds so far, or with `None` if there are no bounds yet.
pub(super) fn bisect(
    first: &[u64],
    end: u64,
    mut is_avoidable: impl FnMut(u64) -> Option<bool>,
) -> Option<Bounds> {
    let mut certain = end;
    let mut avoidable = None;
    // The moments descend, so the first one with a valid future ends them.
    for &at in first.iter().filter(|at| (1..end).contains(at)).chain(&[0]) {
        match is_avoidable(at) {
            Some(true) => avoidable = Some(at),
            Some(false) => certain = at,
            None => return None,
        }
        if avoidable.is_some() {
            break;
        }
    }
    let Some(mut avoidable) = avoidable else {
        return Some(Bounds { avoidable: None, certain: Some(0) });
    };
    while certain - avoidable > PRECISION {
        let middle = avoidable.midpoint(certain);
        match is_avoidable(middle) {
            Some(true) => avoidable = middle,
            Some(false) => certain = middle,
            None => break,
        }
    }
    // The end itself is never tried.
    let certain = (certain < end).then_some(certain);
    Some(Bounds { avoidable: Some(avoidable), certain })
}

#[cfg(test)]
mod tests {
    use super::*;

    const END: u64 = 60_000_000_000;

    fn search(moment: u64, answers: usize) -> Option<Bounds> {
        let mut left = 0..answers;
        bisect(&[], END, |at| left.next().map(|_| at < moment))
    }

    #[test]
    fn the_moment_lies_between_close_bounds() {
        for moment in [1, 12_410_000_000, END - PRECISION] {
            let Bounds { avoidable, certain } = search(moment, 16).unwrap();
            let certain = certain.unwrap();
            assert!(avoidable.unwrap() < moment && moment <= certain);
            assert!(certain - avoidable.unwrap() <= PRECISION);
        }
        assert_eq!(search(0, 1), Some(Bounds { avoidable: None, certain: Some(0) }));
    }

    #[test]
    fn a_search_begins_at_the_operations_of_the_violation() {
        let first = [9_000_000_000, 8_700_000_000];
        for moment in [8_800_000_000, 3_000_000_000, 20_000_000_000] {
            let mut asked = Vec::new();
            let bounds = bisect(&first, END, |at| {
                asked.push(at);
                Some(at < moment)
            });
            assert_eq!(asked[0], first[0]);
            assert!(bounds.unwrap().certain.unwrap() - moment <= PRECISION);
            assert!(moment > first[0] || asked.iter().all(|at| *at <= first[0]));
        }
    }

    #[test]
    fn a_search_that_ends_early_keeps_its_bounds() {
        assert_eq!(search(END, 0), None);
        assert_eq!(search(END, 2), Some(Bounds { avoidable: Some(END / 2), certain: None }));
        assert_eq!(search(1, 2), Some(Bounds { avoidable: Some(0), certain: Some(END / 2) }));
    }
}
