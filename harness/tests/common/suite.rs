//! Tests that can skip themselves, for libtest-mimic.

use libtest_mimic::{Completion, Trial};

use super::skip;

/// The result of a test.
pub(crate) enum Outcome {
    Passed,
    /// With the feature that the machine lacks.
    Skipped(String),
}

/// A test, which fails by a panic.
pub(crate) fn trial(name: &str, run: impl FnOnce() -> Outcome + Send + 'static) -> Trial {
    let name = name.to_owned();
    Trial::ignorable_test(name.clone(), move || match run() {
        Outcome::Passed => Ok(Completion::Completed),
        Outcome::Skipped(reason) => {
            skip::record(&name, &reason);
            Ok(Completion::ignored())
        }
    })
}
