//! The tiers of the tests. Every test is in one tier, and the usual test filters select the tier.
//!
//! ```text
//! quick  not ignored                          cargo test --workspace
//! ci     ignored                              cargo test --workspace -- --ignored --skip full_size
//! full   ignored, `full_size` in the name     cargo test --workspace -- --ignored full_size
//! ```

/// Makes a test for each given tier from a function that takes a size, such as a number of seeds.
///
/// `in_tiers!(storms_are_valid, quick: 5, ci: 50, full: 1_000)` makes `storms_are_valid::quick`,
/// `storms_are_valid::ci` and `storms_are_valid::full_size`. Any tier may be left out.
#[macro_export]
macro_rules! in_tiers {
    ($function:ident $(, quick: $quick:expr)? $(, ci: $ci:expr)? $(, full: $full:expr)?) => {
        mod $function {
            use super::*;
            $(
                #[test]
                fn quick() {
                    $function($quick);
                }
            )?
            $(
                #[test]
                #[ignore = "ci tier: add `-- --ignored --skip full_size`"]
                fn ci() {
                    $function($ci);
                }
            )?
            $(
                #[test]
                #[ignore = "full tier: add `-- --ignored`"]
                fn full_size() {
                    $function($full);
                }
            )?
        }
    };
}
