//! Tells whether a read that missed a write was stale, went back, or may show a loss.
//!
//! A later read of the write proves that it was not lost. The load stops writing to a key once a read
//! has missed a write, and repeats the read, so most runs have that proof. But a write that was already
//! open may still replace the value. The read then counts as stale only if the history gives a [`Reason`].

use std::collections::BTreeSet;

use record::FaultRecord;
use workloads::checker::Anomaly;
use workloads::checker::kinds::{POSSIBLE_LOSS, STALE_READ, WENT_BACK};

use super::examples;
use super::restarts::{last_restart, may_have_lost_data};
use crate::visibility::BehindRead;

/// Why the write that a read has missed does not count as lost.
#[derive(Clone, Copy)]
enum Reason {
    Arrived,
    /// The node is proved to lag, so it also misses writes that are overwritten before a read shows them.
    NodeLags,
    /// The write had spread to another node, and no node has lost data since.
    SeenElsewhere,
    /// A cluster that has lost a write goes on from the older value. Here no write to the key got an answer
    /// until the older value was gone.
    NotServing,
    /// The node has never shown the write, and has missed it in a stale read too.
    Repeated,
}

impl Reason {
    fn sentence(self) -> &'static str {
        match self {
            Reason::Arrived => "A later read shows the missing data, so it was not lost.",
            Reason::NodeLags => {
                "A newer write has replaced the missing data. Other reads prove that this node lags."
            }
            Reason::SeenElsewhere => {
                "Another node had shown the missing data, and this node never had. No node was \
                 restarted in between."
            }
            Reason::Repeated => {
                "This node had never shown the missing data, and missed it in a stale read too."
            }
            Reason::NotServing => {
                "This node had never shown the missing data, and no node was restarted in between. No \
                 write to the key was acknowledged until one that had timed out replaced the value."
            }
        }
    }
}

/// The first read that went back, the first stale read, and the first read that may show a loss.
pub(super) fn examples(behind: &[BehindRead<'_>], faults: &[FaultRecord]) -> Vec<Anomaly> {
    let restart = |it: &BehindRead<'_>| last_restart(&it.read, faults, it.shown_by_node_at);
    let is_across_restart =
        |it: &BehindRead<'_>| it.write.end().is_some_and(|end| end < restart(it));
    let went_back =
        |it: &BehindRead<'_>| it.shown_by_node_at.is_some_and(|time| time < restart(it));
    let late = behind.iter().filter(|it| it.arrives_later);
    let lagging = BTreeSet::from_iter(late.map(|it| (it.read.node(), is_across_restart(it))));
    // Lag explains neither a node that had shown the write, nor a `cas` that has built on the older value.
    let only_lags =
        |it: &BehindRead<'_>| it.shown_by_node_at.is_none() && it.read.invocation.f != "cas";
    let own_reason = |it: &BehindRead<'_>| {
        let is_intact_since = |time| !may_have_lost_data(time, &it.read, faults);
        if it.arrives_later {
            Some(Reason::Arrived)
        } else if only_lags(it) && lagging.contains(&(it.read.node(), is_across_restart(it))) {
            Some(Reason::NodeLags)
        } else if only_lags(it) && it.seen_elsewhere_at.is_some_and(is_intact_since) {
            Some(Reason::SeenElsewhere)
        } else if only_lags(it)
            && it.is_replaced_unanswered
            && is_intact_since(it.write.invocation.time)
        {
            Some(Reason::NotServing)
        } else {
            None
        }
    };
    let miss = |it: &BehindRead<'_>| (it.read.node().map(str::to_owned), it.write.invocation.index);
    let stale = BTreeSet::from_iter(behind.iter().filter(|it| own_reason(it).is_some()).map(miss));
    let reason = |it: &BehindRead<'_>| {
        let is_repeated = only_lags(it) && stale.contains(&miss(it));
        own_reason(it).or(is_repeated.then_some(Reason::Repeated))
    };
    // Once a restart has set a node back, its other reads of a state before that restart are no second defect.
    let has_gone_back = behind.iter().any(went_back);
    let kind = |it: &BehindRead<'_>| match reason(it) {
        None => POSSIBLE_LOSS,
        Some(_) if went_back(it) || has_gone_back && is_across_restart(it) => WENT_BACK,
        Some(_) => STALE_READ,
    };
    let named = Vec::from_iter(behind.iter().map(|it| (kind(it), it)));
    let example = |kind| {
        let reads = named.iter().filter(|(own, _)| *own == kind).map(|(_, read)| *read);
        let first = reads.min_by_key(|it| it.read.completion.map(|end| end.index))?;
        let unknown = "No read that began later shows the missing data, so it was lost, or \
                       overwritten before it arrived.";
        let conclusion = reason(first).map_or(unknown, Reason::sentence);
        Some(examples::of_missed_write(kind, first, conclusion.to_owned()))
    };
    [WENT_BACK, STALE_READ, POSSIBLE_LOSS].into_iter().filter_map(example).collect()
}
