//! The history of the run, drawn by the script on a canvas that can be scrolled, zoomed and
//! searched.
//!
//! The operations would be too many elements, so they are packed: each is a few numbers in
//! LEB128, and all of them are one base64 text in a `template`, which the browser never renders.
//!
//! ```text
//! per operation: start since the one before, length + 1 (0: never ended), both in µs; lane; process; node + 1;
//! 4 * function + outcome; key + 1; argument; result; error + 1
//! a value: 0 nothing, 1 the argument again, or 2 * zigzag + 2 of an integer, or 2 * position + 3 in the texts
//! ```

use std::collections::{BTreeMap, BTreeSet, HashMap};

use maud::{Markup, html};
use serde_json::json;
use workloads::checker::CounterexampleOperation;
use workloads::history::{EventKind, Value};

use crate::html::ReportInput;
use crate::html::plot::{FaultStrip, fault_label, fault_title};
use crate::latency::base64_encode;
use crate::operations::{TimedOperation, pair_events};
use crate::words;

/// Maximum number of operations on the page, and (below) of bytes for them.
const OPERATIONS_MAX: usize = 50_000;
const BYTES_MAX: usize = 1_000_000;
/// Longest error in characters.
const ERROR_MAX: usize = 80;
/// Longest value in characters.
const VALUE_MAX: usize = 40;
/// The number of lanes from which processes share them.
const LANES_MAX: usize = 256;
/// Maximum number of lanes while all others are busy. Further operations at such a time are left out.
const BUSY_LANES_MAX: usize = 1024;

/// The section; empty without operations. `marked` are the operations of the counterexample.
pub(crate) fn section(input: &ReportInput<'_>, marked: &[CounterexampleOperation]) -> Markup {
    let all = pair_events(input.events);
    let of_processes = lanes(&all);
    let labels = BTreeMap::from_iter(marked.iter().map(|it| (it.invoke_index, it.label.as_str())));
    let is_marked = |it: &TimedOperation<'_>| labels.contains_key(&it.invocation.index);
    let slowest = slowest(&all, OPERATIONS_MAX / 2);
    let Some(focus) = all.iter().rposition(is_marked).or(slowest.first().copied()) else {
        return html! {};
    };
    let mut limit = OPERATIONS_MAX.min(all.len());
    let packed = loop {
        let is_kept = thin(all.len(), limit, &slowest, focus);
        let kept = all.iter().zip(is_kept).filter(|(it, is_kept)| *is_kept || is_marked(it));
        let kept = Vec::from_iter(kept.map(|(operation, _)| operation));
        let packed = pack(&kept, &lanes_of_operations(&kept, &of_processes), &labels);
        let size = packed.size();
        if size <= BYTES_MAX || limit == 0 {
            break packed;
        }
        limit = limit * BYTES_MAX / size * 9 / 10;
    };
    let focus_name = if marked.is_empty() { "slowest operation" } else { "counterexample" };
    let of_focus = (all[focus].invocation.time, all[focus].end().unwrap_or(input.facts.end));
    let (from, to) = CounterexampleOperation::span(marked).unwrap_or(of_focus);
    let faults: Vec<serde_json::Value> = FaultStrip::new(&input.results.fault_windows)
        .placed
        .iter()
        .map(|placed| {
            let window = &placed.window;
            json!({
                "from": window.start / 1000,
                "to": window.end / 1000,
                "row": placed.row,
                "colour": placed.colour,
                "label": fault_label(window),
                "number": format!("#{}", window.index),
                "title": fault_title(window),
            })
        })
        .collect();
    let meta = json!({
        "count": packed.drawn,
        "lanes": packed.nodes_of_lanes.len(),
        "nodesOfLanes": packed.nodes_of_lanes,
        "labels": packed.labels,
        "focus": [from / 1000, to / 1000],
        "startsAtFocus": !marked.is_empty() || limit < all.len(),
        "functions": packed.functions.names,
        "nodes": packed.nodes.names,
        "keys": packed.keys.names,
        "texts": packed.texts.names,
        "faults": faults,
        "end": input.facts.end / 1000,
    });
    html! {
        section #all-operations {
            h2 { "History" }
            p {
                "Lanes are named after their nodes. A process keeps its lane, unless the run has more processes at once than there are lanes."
                @if packed.drawn < all.len() {
                    " " strong { "This view has " (words::count(packed.drawn as u64)) " of " (words::format_count(all.len() as u64, "operation")) }
                    @if limit < all.len() { ": the slowest, and those around the " (focus_name) }
                    @if packed.nodes_of_lanes.len() == BUSY_LANES_MAX { ", and at most " (BUSY_LANES_MAX) " at a time" }
                    ". The metrics and charts above are made from the whole history."
                }
            }
            noscript { p.note { "This view needs JavaScript. " a href="history.jsonl" { "history.jsonl" } " has every operation." } }
            (browser(focus_name))
            template #all-data data-meta=(meta) { (packed.bytes) }
        }
    }
}

/// The canvas and its controls, which the script reveals.
fn browser(focus_name: &str) -> Markup {
    html! {
        div #all-browser hidden {
            form.controls #all-search role="search" {
                label { "Find " input type="search" #all-query placeholder="key=7, process=3, f=read, or a value"; }
                button type="submit" { "Find" }
                button type="button" data-all="previous" { "← Previous" }
                button type="button" data-all="next" { "Next →" }
                span.muted #all-found aria-live="polite" {}
            }
            div.controls {
                button type="button" data-all="in" { "Zoom in" }
                button type="button" data-all="out" { "Zoom out" }
                button type="button" data-all="earlier" { "← Earlier" }
                button type="button" data-all="later" { "Later →" }
                button type="button" data-all="reset" { "Whole run" }
                button type="button" data-all="focus" { (words::capitalise(focus_name)) }
                span.muted.mouse { "drag moves, Ctrl and wheel zooms; keys: arrows, + and -, 0" }
            }
            canvas #all-canvas tabindex="0" role="img" aria-label="all operations over time, one lane a process" {}
            p.detail #all-detail aria-live="polite" { "Point at an operation for its details." }
            p.legend {
                span.key.ok { "Ok (whole height)" } span.key.fail { "Fail (lower half)" }
                span.key.info { "Info (upper half)" } span.key.marked { "Found, or in the counterexample" }
            }
        }
    }
}

/// The positions of the `count` slowest operations, the slowest first.
fn slowest(operations: &[TimedOperation<'_>], count: usize) -> Vec<usize> {
    let length =
        |it: &TimedOperation<'_>| it.end().unwrap_or(u64::MAX).saturating_sub(it.invocation.time);
    let lengths = Vec::from_iter(operations.iter().map(length));
    let slower_first = |left: &usize, right: &usize| lengths[*right].cmp(&lengths[*left]);
    let mut positions = Vec::from_iter(0..operations.len());
    if positions.len() > count {
        positions.select_nth_unstable_by(count, slower_first);
        positions.truncate(count);
    }
    positions.sort_by(slower_first);
    positions
}

/// Says for each of `count` operations whether it is among at most `limit` that are kept: half of them
/// the slowest, and half around the position `focus`.
fn thin(count: usize, limit: usize, slowest: &[usize], focus: usize) -> Vec<bool> {
    let mut is_kept = vec![count <= limit; count];
    let first = focus.saturating_sub(limit / 4);
    for position in (first..count).take(limit / 2).chain(slowest.iter().copied().take(limit / 2)) {
        is_kept[position] = true;
    }
    is_kept
}

/// Assigns a lane to each process; the lanes of a node are adjacent. After the last operation of a
/// process, its lane goes to the next new process of the same node.
fn lanes(operations: &[TimedOperation<'_>]) -> BTreeMap<u64, usize> {
    struct Lane<'a> {
        node: Option<&'a str>,
        free_from: u64,
        processes: Vec<u64>,
    }
    let mut lanes: Vec<Lane<'_>> = Vec::new();
    let mut positions = BTreeMap::new();
    let last = BTreeMap::from_iter(operations.iter().map(|it| (it.process, it.invocation.index)));
    for operation in operations {
        let position = *positions.entry(operation.process).or_insert_with(|| {
            let (node, start) = (operation.node(), operation.invocation.time);
            let free = lanes.iter().position(|lane| lane.node == node && lane.free_from <= start);
            let position = free.unwrap_or(lanes.len());
            if free.is_none() && lanes.len() < LANES_MAX {
                lanes.push(Lane { node, free_from: 0, processes: Vec::new() });
            }
            lanes.get_mut(position)?.processes.push(operation.process);
            Some(position)
        });
        if let Some(position) = position {
            let retired =
                operation.end().filter(|_| last[&operation.process] == operation.invocation.index);
            lanes[position].free_from = retired.unwrap_or(u64::MAX);
        }
    }
    lanes.sort_by_key(|lane| (lane.node.map(str::len), lane.node));
    let numbered = lanes.iter().enumerate();
    numbered.flat_map(|(number, lane)| lane.processes.iter().map(move |it| (*it, number))).collect()
}

/// The lane of each operation: that of its process. If some process has none, each operation takes a lane that is
/// free at its start, if possible one that its node has used last.
fn lanes_of_operations(
    operations: &[&TimedOperation<'_>],
    of_processes: &BTreeMap<u64, usize>,
) -> Vec<Option<usize>> {
    let own = Vec::from_iter(operations.iter().map(|it| of_processes.get(&it.process).copied()));
    if own.iter().all(Option::is_some) {
        return own;
    }
    // The node of each lane, and the time from which the lane is free.
    let mut lanes: Vec<(Option<&str>, u64)> = Vec::new();
    let mut chosen = Vec::new();
    for operation in operations {
        let (node, start) = (operation.node(), operation.invocation.time);
        let mut lane = lanes.iter().position(|it| it.0 == node && it.1 <= start);
        if lane.is_none() && lanes.len() >= LANES_MAX {
            lane = lanes.iter().position(|it| it.1 <= start);
        }
        if lane.is_none() && lanes.len() < BUSY_LANES_MAX {
            lane = Some(lanes.len());
            lanes.push((node, 0));
        }
        if let Some(lane) = lane {
            lanes[lane] = (node, operation.end().unwrap_or(u64::MAX));
        }
        chosen.push(lane);
    }
    let mut order = Vec::from_iter(0..lanes.len());
    order.sort_by_key(|lane| (lanes[*lane].0.map(str::len), lanes[*lane].0));
    let rows = BTreeMap::from_iter(order.into_iter().zip(0..));
    chosen.into_iter().map(|lane| Some(rows[&lane?])).collect()
}

/// A list of names without duplicates.
#[derive(Default)]
struct Names {
    names: Vec<String>,
    positions: HashMap<String, u64>,
}

impl Names {
    fn position(&mut self, name: String) -> u64 {
        if let Some(&known) = self.positions.get(&name) {
            return known;
        }
        let position = self.names.len() as u64;
        self.names.push(name.clone());
        self.positions.insert(name, position);
        position
    }
}

#[derive(Default)]
struct Packed {
    bytes: String,
    drawn: usize,
    /// For each lane, the positions in `nodes` of the nodes that it talked to.
    nodes_of_lanes: Vec<BTreeSet<u64>>,
    /// The labels in the counterexample, by the positions of their operations.
    labels: BTreeMap<usize, String>,
    functions: Names,
    nodes: Names,
    keys: Names,
    texts: Names,
}

impl Packed {
    /// The bytes that it takes in the page.
    fn size(&self) -> usize {
        self.bytes.len() + html! { (json!([self.keys.names, self.texts.names])) }.0.len()
    }
}

/// `lanes` has an entry for each operation, and `labels` are by the index of the invocation.
fn pack(
    operations: &[&TimedOperation<'_>],
    lanes: &[Option<usize>],
    labels: &BTreeMap<u64, &str>,
) -> Packed {
    let count = lanes.iter().flatten().max().map_or(0, |last| last + 1);
    let mut packed = Packed { nodes_of_lanes: vec![BTreeSet::new(); count], ..Packed::default() };
    let mut bytes = Vec::new();
    let mut before = 0;
    for (operation, lane) in operations.iter().zip(lanes) {
        let Some(lane) = *lane else { continue };
        if let Some(label) = labels.get(&operation.invocation.index) {
            packed.labels.insert(packed.drawn, (*label).to_owned());
        }
        packed.drawn += 1;
        let start = operation.invocation.time / 1000;
        number(&mut bytes, start.saturating_sub(before));
        before = before.max(start);
        number(&mut bytes, operation.end().map_or(0, |end| (end / 1000).saturating_sub(start) + 1));
        number(&mut bytes, lane as u64);
        number(&mut bytes, operation.process);
        let node = operation.node().map_or(0, |node| packed.nodes.position(node.to_owned()) + 1);
        number(&mut bytes, node);
        packed.nodes_of_lanes[lane].extend(node.checked_sub(1));
        let outcome = match (operation.completion.is_some(), operation.outcome()) {
            (false, _) => 3,
            (true, EventKind::Ok) => 0,
            (true, EventKind::Fail) => 1,
            (true, EventKind::Info | EventKind::Invoke) => 2,
        };
        let function = packed.functions.position(operation.invocation.f.to_string());
        number(&mut bytes, 4 * function + outcome);
        let key = operation.invocation.key.as_ref();
        let key = key.map_or(0, |key| packed.keys.position(short(key)) + 1);
        number(&mut bytes, key);
        let argument = &operation.invocation.value;
        value(&mut bytes, argument, &mut packed.texts);
        match operation.completion.map(|completion| &completion.value) {
            Some(result) if result == argument && *result != Value::Null => number(&mut bytes, 1),
            Some(result) => value(&mut bytes, result, &mut packed.texts),
            None => number(&mut bytes, 0),
        }
        let error = operation.completion.and_then(|completion| completion.error.as_deref());
        let error = error.map(|error| packed.texts.position(words::shorten(error, ERROR_MAX)) + 1);
        number(&mut bytes, error.unwrap_or_default());
    }
    packed.bytes = base64_encode(&bytes);
    packed
}

fn value(bytes: &mut Vec<u8>, value: &Value, texts: &mut Names) {
    // A JavaScript number holds integers of up to 53 bits exactly.
    const INTEGER_MAX: i64 = 1 << 50;
    match value {
        Value::Null => number(bytes, 0),
        Value::Int(integer) if (-INTEGER_MAX..INTEGER_MAX).contains(integer) => {
            let zigzag = (integer << 1 ^ integer >> 63).cast_unsigned();
            number(bytes, 2 * zigzag + 2);
        }
        other => number(bytes, 2 * texts.position(short(other)) + 3),
    }
}

fn short(value: &Value) -> String {
    match value {
        Value::Text(text) => words::shorten(text, VALUE_MAX),
        other => words::shorten(&other.to_string(), VALUE_MAX),
    }
}

fn number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push((number & 0x7f) as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{self, Op};
    use crate::latency::base64_decode;

    fn numbers(text: &str) -> Vec<u64> {
        let mut numbers = Vec::new();
        let (mut number, mut shift) = (0, 0);
        for byte in base64_decode(text).unwrap() {
            number |= u64::from(byte & 0x7f) << shift;
            shift += 7;
            if byte & 0x80 == 0 {
                numbers.push(number);
                (number, shift) = (0, 0);
            }
        }
        numbers
    }

    #[test]
    fn each_operation_is_ten_numbers() {
        let op = |process, start, outcome| Op { process, f: "read", start, latency: 20, outcome };
        let events = fixtures::history(&[op(0, 1000, EventKind::Ok), op(5, 1010, EventKind::Fail)]);
        let operations = pair_events(&events);
        let packed = pack(&Vec::from_iter(&operations), &[Some(0), Some(1)], &BTreeMap::new());
        assert_eq!((packed.drawn, packed.nodes_of_lanes.len()), (2, 2));
        assert_eq!(packed.functions.names, ["read"]);
        // The result is 7, in zigzag 14.
        let first = [1_000_000, 20_001, 0, 0, 1, 0, 0, 0, 30, 0];
        let second = [10_000, 20_001, 1, 5, 1, 1, 0, 0, 30, 0];
        assert_eq!(numbers(&packed.bytes), [first, second].concat());
    }

    #[test]
    fn thinning_keeps_the_slowest_operations_and_those_around_the_focus() {
        let latency = |position: u64| if position % 30 == 5 { 9 } else { 1 };
        let op = |position: u64| Op {
            process: 0,
            f: "read",
            start: position * 10,
            latency: latency(position),
            outcome: EventKind::Ok,
        };
        let events = fixtures::history(&Vec::from_iter((0..100).map(op)));
        let is_kept = thin(100, 8, &slowest(&pair_events(&events), 10), 50);
        let kept = Vec::from_iter((0..100).filter(|position| is_kept[*position]));
        assert_eq!(kept, [5, 35, 48, 49, 50, 51, 65, 95]);
    }

    #[test]
    fn a_lane_stays_with_its_node() {
        let op = |process, start, outcome| Op { process, f: "read", start, latency: 5, outcome };
        let (info, ok) = (EventKind::Info, EventKind::Ok);
        let mut events =
            fixtures::history(&[op(0, 0, info), op(1, 1, info), op(3, 10, ok), op(2, 11, ok)]);
        for event in &mut events {
            if matches!(event.process, workloads::history::Process::Client(1 | 3)) {
                event.node = Some("n2".into());
            }
        }
        assert_eq!(Vec::from_iter(lanes(&pair_events(&events)).into_values()), [0, 1, 0, 1]);
    }

    #[test]
    fn processes_share_lanes_if_they_are_too_many() {
        let op = |latency, position: u64| Op {
            process: position % 300,
            f: "read",
            start: position * 10,
            latency,
            outcome: EventKind::Ok,
        };
        let chosen = |latency| {
            let events = fixtures::history(&Vec::from_iter((0..600).map(|it| op(latency, it))));
            let operations = pair_events(&events);
            lanes_of_operations(&Vec::from_iter(&operations), &lanes(&operations))
        };
        assert_eq!(chosen(15), [Some(0), Some(1)].repeat(300));
        assert_eq!(chosen(2_995), Vec::from_iter((0..300).map(Some)).repeat(2));
    }

    #[test]
    fn a_number_takes_as_many_bytes_as_it_needs() {
        let mut bytes = Vec::new();
        number(&mut bytes, 127);
        number(&mut bytes, 128);
        assert_eq!(bytes, [127, 0x80, 1]);
    }
}
