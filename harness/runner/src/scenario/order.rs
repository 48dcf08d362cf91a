//! The order of steps. A step with `same` belongs to the one before it in the list, so the two are
//! moved and dropped together.

use super::{Setting, Step, planned};

/// Sorts steps by their start. A step with `same` stays behind the one before it.
pub fn sort<T>(items: &mut Vec<T>, step: impl Fn(&T) -> &Step) {
    let mut keyed = Vec::with_capacity(items.len());
    let mut start = std::time::Duration::ZERO;
    for item in items.drain(..) {
        if !step(&item).names_same() {
            start = step(&item).at;
        }
        keyed.push((start, item));
    }
    keyed.sort_by_key(|(start, _)| *start);
    items.extend(keyed.into_iter().map(|(_, item)| item));
}

/// The steps of `kept`, which are among `all` in the same order, with those that they depend on.
pub fn with_steps_before(all: &[Step], kept: &[Step]) -> Vec<Step> {
    let mut kept = kept.iter().rev().peekable();
    let mut is_needed = false;
    let mut steps = Vec::new();
    for step in all.iter().rev() {
        if kept.next_if_eq(&step).is_some() || is_needed {
            is_needed = step.names_same();
            steps.push(step.clone());
        }
    }
    steps.reverse();
    steps
}

/// The steps that are allowed, and that do not conflict with earlier steps, in order. A step with `same` is left out
/// with the one before it.
pub fn possible(
    mut steps: Vec<Step>,
    setting: &Setting,
    is_allowed: impl Fn(&Step) -> bool,
) -> Vec<Step> {
    sort(&mut steps, |step| step);
    let mut kept = Vec::new();
    let mut has_step_before = false;
    for step in steps {
        let has_nodes = step.fault.kind.nodes_min <= setting.cluster.nodes;
        let is_wanted = has_nodes && is_allowed(&step) && (has_step_before || !step.names_same());
        kept.push(step);
        has_step_before = is_wanted && planned(&kept, setting).is_ok();
        if !has_step_before {
            kept.pop();
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_with_same_stays_behind_its_step() {
        let [pause, cut, kill, other]: [Step; 4] = [
            "2s for 1s: pause thread, after sync",
            "4s for 1s: partition same, both",
            "1s for 1s: kill one, after sync of same",
            "3s for 1s: kill one",
        ]
        .map(|text| text.parse().unwrap());
        let chain = [pause, cut, kill];
        let other = [other];
        let mut steps = [&other[..], &chain].concat();
        sort(&mut steps, |step| step);
        assert_eq!(steps, [&chain[..], &other].concat());
        assert_eq!(with_steps_before(&steps, &chain[2..]), chain);
        assert_eq!(with_steps_before(&steps, &chain[1..2]), chain[..2]);
        assert_eq!(with_steps_before(&steps, &steps[3..]), other);
    }
}
