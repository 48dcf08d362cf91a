//! Makes a recorded run again, to learn more about it. Each function returns a value, and leaves its
//! runs in a folder of its own below that of the run.
//!
//! | module | question |
//! |---|---|
//! | `replay` | does it end the same way again? |
//! | `shrink` | which faults and how much load does its failure need? |
//! | `why` | from which moment on was its violation certain? |
//! | `trace` | what did the nodes do around its faults and its violation? |

mod candidates;
pub(crate) mod confirmation;
pub(crate) mod isolate;
pub(crate) mod kept_test;
pub(crate) mod oracle;
pub(crate) mod replay;
pub(crate) mod rerun;
pub(crate) mod seeds;
pub(crate) mod shrink;
pub(crate) mod trace;
pub(crate) mod why;

/// Whether the steps of an explanation are told on stderr.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Shown,
    Silent,
}

impl Progress {
    fn note(self, text: &str) {
        if self == Progress::Shown {
            platform::output::note(text);
        }
    }
}
