//! The roles of the nodes over time: one lane for each node, or a single lane with the leader.

use std::collections::BTreeSet;

use maud::{Markup, html};
use record::NodeId;

use crate::html::ReportInput;
use crate::html::fault_lanes::FaultLanes;
use crate::html::plot::{CHARACTER, Frame, Size, px};
use crate::metrics::leader_of;
use crate::results::{NodeRole, RoleSample};
use crate::words;

pub(super) const LANE: f64 = 20.0;
/// The minimum width of a bar in the lane of a node.
const SPOT: f64 = 2.0;
/// Samples further apart than this leave a gap.
const GAP_MAX: u64 = 2_000_000_000;

/// A period in which a node reported the same role and term.
struct RolePeriod<'a> {
    from: u64,
    to: u64,
    role: Option<&'a NodeRole>,
}

/// The lane with the leader; none if no node ever was the only leader.
pub(super) fn leader_lane(frame: &Frame, samples: &[RoleSample]) -> Option<Markup> {
    let continues = |before: &RoleSample, next: &RoleSample| {
        leader_of(before) == leader_of(next) && next.time <= before.time + GAP_MAX
    };
    let mut periods = samples.chunk_by(continues).peekable();
    let mut bars = Vec::new();
    while let Some(period) = periods.next() {
        let Some(node) = leader_of(&period[0]) else { continue };
        let (from, last) = (period[0].time, period[period.len() - 1].time);
        let to = periods.peek().map_or(last, |next| next[0].time.min(last + GAP_MAX));
        let x = frame.x(from);
        let width = (frame.x(to) - x - 1.0).max(0.5);
        bars.push(html! {
            g.stay.leader {
                title { (node) " led from " (words::format_time(from)) " to " (words::format_time(to)) }
                rect x=(px(x)) y=(px(frame.top + 1.0)) width=(px(width)) height=(LANE - 4.0) rx="2" {}
                @if width > node.to_string().len() as f64 * CHARACTER + 6.0 {
                    text x=(px(x + 3.0)) y=(px(frame.top + 13.0)) { (node) }
                }
            }
        });
    }
    (!bars.is_empty()).then(|| html! {
        text.heading x=(px(frame.left - 6.0)) y=(px(frame.top + 13.0)) text-anchor="end" { "Leader" }
        @for bar in bars { (bar) }
    })
}

/// The figure with all nodes. Empty without samples.
pub(crate) fn figure(input: &ReportInput<'_>, from: u64, to: u64) -> Markup {
    let samples = &input.facts.roles;
    let nodes: BTreeSet<NodeId> =
        samples.iter().flat_map(|sample| sample.nodes.keys().copied()).collect();
    if nodes.is_empty() {
        return html! {};
    }
    html! {
        figure {
            figcaption { "Role and term that each node reported" }
            @for size in Size::BOTH { (drawing(input, size, &nodes, from, to)) }
            p.legend {
                span.key.leader { "Leads (full height, its term)" } span.key.follower { "Follows" }
                span.key.other { "Candidate or other" } span.key.silent { "No answer (nothing drawn)" }
            }
        }
    }
}

fn drawing(
    input: &ReportInput<'_>,
    size: Size,
    nodes: &BTreeSet<NodeId>,
    from: u64,
    to: u64,
) -> Markup {
    let samples = &input.facts.roles;
    let frame = Frame::new(size).with_time_range(from, to);
    let faults = FaultLanes::new(&frame, &input.results.fault_windows);
    let frame = frame.panel(faults.height(), LANE * nodes.len() as f64);
    // In a long run, short periods of one role that fall on the same spot share a bar.
    let mut taken = BTreeSet::new();
    let spot = |time: u64| (frame.x(time) / SPOT) as u32;
    let body = html! {
        (faults.draw(&frame))
        @for (lane, &node) in nodes.iter().enumerate() {
            @let y = frame.top + LANE * lane as f64;
            text.name x=(px(frame.left - 8.0)) y=(px(y + 14.0)) text-anchor="end" { (node) }
            @for stay in stays(samples, node) {
                @if let Some(role) = stay.role {
                    @if taken.insert((lane, role.role.as_str(), spot(stay.from), spot(stay.to))) {
                        (bar(&frame, &stay, role, node, y))
                    }
                }
            }
        }
        (frame.time_axis())
    };
    frame.chart("Role and term of each node over time", body)
}

fn bar(frame: &Frame, stay: &RolePeriod<'_>, role: &NodeRole, node: NodeId, y: f64) -> Markup {
    if stay.to <= frame.from || stay.from >= frame.to {
        return html! {};
    }
    let (x, end) = (frame.x(stay.from), frame.x(stay.to));
    let width = (end - x).max(SPOT);
    let (class, inset) = match role.role.as_str() {
        "leader" | "primary" => ("leader", 2.0),
        "follower" => ("follower", 7.0),
        _ => ("other", 5.0),
    };
    let label = role.term.to_string();
    let fits = class == "leader" && width > 7.0 * label.len() as f64 + 6.0;
    html! {
        g class={ "stay " (class) } {
            @if width > SPOT { title {
                (node) ": " (role.role) " in term " (role.term) ", "
                (words::format_time(stay.from)) " to " (words::format_time(stay.to))
                @if let Some(committed) = role.committed { ", committed up to " (words::count(committed)) }
            } }
            rect x=(px(x)) y=(px(y + inset)) width=(px(width)) height=(px(LANE - 2.0 * inset)) rx="2" {}
            @if fits { text x=(px(x + 4.0)) y=(px(y + 14.0)) { (label) } }
        }
    }
}

/// Merges consecutive samples with the same role and term into one period, which lasts until the
/// next different sample.
fn stays(samples: &[RoleSample], node: NodeId) -> Vec<RolePeriod<'_>> {
    let mut stays: Vec<RolePeriod<'_>> = Vec::new();
    for sample in samples {
        let role = sample.nodes.get(&node);
        let said = |role: Option<&NodeRole>| role.map(|it| (it.role.clone(), it.term));
        if let Some(last) = stays.last_mut() {
            last.to = sample.time.min(last.to + GAP_MAX);
            if said(last.role) == said(role) && last.to == sample.time {
                // The newest sample has the latest commit index.
                last.role = role;
                continue;
            }
        }
        stays.push(RolePeriod { from: sample.time, to: sample.time, role });
    }
    stays
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(time: u64, role: Option<(&str, u64)>) -> RoleSample {
        let nodes = role
            .map(|(role, term)| {
                (NodeId(1), NodeRole { role: role.to_owned(), term, committed: None })
            })
            .into_iter()
            .collect();
        RoleSample { time: time * 1_000_000_000, nodes }
    }

    #[test]
    fn looks_that_say_the_same_are_one_stay_and_silence_is_a_gap() {
        let samples = [
            sample(1, Some(("leader", 2))),
            sample(2, Some(("leader", 2))),
            sample(3, None),
            sample(4, Some(("follower", 3))),
            sample(5, Some(("follower", 3))),
        ];
        let stays: Vec<(u64, u64, bool)> = stays(&samples, NodeId(1))
            .iter()
            .map(|stay| (stay.from / 1_000_000_000, stay.to / 1_000_000_000, stay.role.is_some()))
            .collect();
        assert_eq!(stays, [(1, 3, true), (3, 4, false), (4, 5, true)]);
    }
}
