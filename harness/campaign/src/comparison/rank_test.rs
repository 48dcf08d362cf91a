//! The one-sided rank test of Mann and Whitney (1947). It assumes nothing about the distribution of
//! the samples, so a single split vote cannot sway it. Pure.

use std::f64::consts::TAU;

/// Maximum number of sample pairs for the exact test. Up to here, the number of orderings fits into an `i128`.
const EXACT_PAIRS_MAX: usize = 3_600;

/// The p-value: the probability that `now` has the greater value in this many pairs, if both ascending lists come from
/// one distribution. A tie counts half.
pub(super) fn chance(before: &[u64], now: &[u64]) -> f64 {
    let pairs = before.len() * now.len();
    let halves =
        |now: &u64| before.partition_point(|it| it < now) + before.partition_point(|it| it <= now);
    let greater = now.iter().map(halves).sum::<usize>() / 2;
    if pairs <= EXACT_PAIRS_MAX {
        let orders = orders(before.len().min(now.len()), before.len().max(now.len()));
        return orders[greater..].iter().sum::<i128>() as f64 / orders.iter().sum::<i128>() as f64;
    }
    let deviation = (pairs as f64 * (before.len() + now.len() + 1) as f64 / 12.0).sqrt();
    let z = (greater as f64 - pairs as f64 / 2.0) / deviation;
    // An upper bound of the normal distribution's tail, which is tight where the tail is small.
    if z > 0.0 { ((-z * z / 2.0).exp() / (z * TAU.sqrt())).min(1.0) } else { 1.0 }
}

/// The exact distribution of U: for each number of greater pairs, the number of sample orderings that give it. These
/// are the coefficients of the product of `(1 - x^(many + i)) / (1 - x^i)` for `i` from 1 to `few`.
fn orders(few: usize, many: usize) -> Vec<i128> {
    let mut counts = vec![0; few * many + 1];
    counts[0] = 1;
    for i in 1..=few {
        for power in (many + i..counts.len()).rev() {
            counts[power] -= counts[power - many - i];
        }
        for power in i..counts.len() {
            counts[power] += counts[power - i];
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_samples_have_the_probabilities_of_the_published_table() {
        assert_eq!(orders(3, 3), [1, 1, 2, 3, 3, 3, 3, 2, 1, 1]);
        assert_eq!(chance(&[1, 2, 3], &[4, 5, 6]), 0.05);
        assert_eq!(chance(&[1, 2, 4], &[3, 5, 6]), 0.1);
        assert!(chance(&[7; 20], &[7; 20]) > 0.5);
        assert!(chance(&[0; 12], &[0, 0, 5, 5, 5, 5, 9, 9, 9, 9, 9, 9]) < 0.0005);
    }

    #[test]
    fn the_approximation_is_a_little_more_cautious_than_the_exact_test() {
        let shifted = |count| chance(&Vec::from_iter(0..count), &Vec::from_iter(14..count + 14));
        assert!(shifted(60) < shifted(61) && shifted(61) < 3.0 * shifted(60));
    }
}
