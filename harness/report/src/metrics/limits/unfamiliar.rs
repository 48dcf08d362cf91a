//! A function with an unknown effect counts as a write. A limit is unknown if its verdict depends on that.

use std::collections::BTreeSet;

use workloads::checker::Verdict;

use super::{Judgement, Limit};
use crate::metrics::{Measurement, Pacing};
use crate::words;

/// Maximum number of unfamiliar functions that are tried as reads one by one.
const FUNCTIONS_MAX: usize = 16;

/// The metrics of the run if some unfamiliar functions only read.
pub(super) struct Alternative<'a> {
    reads: Vec<&'a str>,
    measurement: Measurement<'a>,
}

impl<'a> Measurement<'a> {
    /// Each unfamiliar function as a read, all other functions as reads, and all of them as reads.
    pub(super) fn alternative_read_sets(&self) -> Vec<Alternative<'a>> {
        let has_functions = self.load.pacing != Pacing::Commands;
        let unfamiliar = self.operations.iter().filter(|it| it.is_unfamiliar && has_functions);
        let all = Vec::from_iter(BTreeSet::from_iter(unfamiliar.map(|it| it.f)));
        let tried = || all.iter().take(FUNCTIONS_MAX);
        let others = |f| Vec::from_iter(all.iter().copied().filter(|other| other != f));
        let choices = tried().map(|f| vec![*f]).chain(tried().map(others)).chain([all.clone()]);
        let mut seen = BTreeSet::from([Vec::new()]);
        let measure = |reads: Vec<&'a str>| Alternative {
            measurement: Measurement {
                samples: self.samples.clone(),
                ..Measurement::with_reads(self.recording, self.load.clone(), &reads)
            },
            reads,
        };
        choices.filter(|reads| seen.insert(reads.clone())).map(measure).collect()
    }
}

impl Judgement {
    pub(super) fn unless_in_doubt(
        self,
        limit: &Limit,
        alternatives: &[Alternative<'_>],
    ) -> Judgement {
        // A limit on writes tells that its author has some, so an alternative without any is none.
        let differs = |it: &&Alternative<'_>| {
            let other = limit.judge(&it.measurement);
            other.verdict != self.verdict && other.has_samples
        };
        let Some(Alternative { reads, .. }) = alternatives.iter().find(differs) else {
            return self;
        };
        let names = Vec::from_iter(reads.iter().map(|f| format!("`{f}`")));
        let reason = format!(
            "the result depends on the effect of {}; in the workload, add `effect = \"read\"`, \
             `effect = \"write\"` or `effect = \"removal\"` to the operation with `f = \"{}\"`",
            words::join_with_and(&names),
            reads[0],
        );
        Judgement { verdict: Verdict::Unknown, reason: Some(reason), ..self }
    }
}
