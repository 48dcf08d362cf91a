//! Explains a failure by executing its run again, unchanged or with variations.
//!
//! | module | question or job |
//! |---|---|
//! | `replay` | does the run end the same way again? |
//! | `shrink` | what is the smallest scenario that still fails? |
//! | `seek` | does a short simulated run have the failure of a real one? |
//! | `isolate` | which classes of fault and which settings does the failure need? |
//! | `why` | from which moment on was the violation certain? |
//! | `trace` | what did the nodes do around the faults and the violation? |
//! | `crash_stack` | where did a real process crash? |
//! | `seeds` | how often does the scenario fail with other seeds? |
//! | `confirmation` | have enough runs passed to call the defect fixed? |
//! | `candidates` | generates the smaller runs that `shrink` and `isolate` try |
//! | `oracle` | decides whether a run has reproduced the failure |
//! | `rerun` | opens a recorded run in order to execute it again |
//! | `kept_test` | turns a failed run into a regression test |

mod candidates;
pub mod confirmation;
pub(crate) mod crash_stack;
pub mod isolate;
pub mod kept_test;
pub mod oracle;
pub mod replay;
pub mod rerun;
pub mod seeds;
pub(crate) mod seek;
pub mod shrink;
pub mod trace;
pub mod why;

/// Whether a command such as `shrink` or `why` reports its progress on stderr.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verbosity {
    Shown,
    Silent,
}

impl Verbosity {
    fn note(self, text: &str) {
        if self == Verbosity::Shown {
            platform::output::note(text);
        }
    }
}
