//! Interprets the negative controls of a campaign. A control breaks the cluster on purpose, and passes
//! if the test notices. Otherwise the valid runs of that workload prove nothing. Pure.

use platform::output;
use report::words;
use runner::run::phases::control::Observed;

use super::{Item, Untested};
use crate::executor::controls::Control;
use crate::outcome::assertions::AssertionCounts;

/// One control for each workload and setting. If shards disagree, the failed control is kept.
pub(super) fn worst_of_each(controls: &[Control]) -> Vec<&Control> {
    let mut worst: Vec<&Control> = Vec::new();
    for control in controls {
        match worst
            .iter_mut()
            .find(|it| it.workload == control.workload && it.setting == control.setting)
        {
            Some(known) if has_passed(known) => *known = control,
            Some(_) => {}
            None => worst.push(control),
        }
    }
    worst
}

/// An item for each control that failed and is not waived. If the campaign `has_findings`, a control that
/// could not be made gets no item, because it has probably met the same defect.
pub(super) fn items_for_failed(
    controls: &[&Control],
    untested: &Untested,
    has_findings: bool,
) -> Vec<Item> {
    let needs_item = |control: &&&Control| match control.observed {
        Observed::NotMade { .. } => !has_findings,
        _ => !has_passed(control),
    };
    let item = |control: &&Control| {
        let remedy = control.observed.hint();
        let remedy = remedy.unwrap_or("`doctor --adapter FILE` names the part that fails");
        untested.unless_waived(&format!("control:{}", control.workload), title(control), remedy)
    };
    controls.iter().filter(needs_item).filter_map(item).collect()
}

/// Lines of text about the controls that passed.
pub(super) fn describe_passed(controls: &[&Control]) -> Vec<String> {
    let passed = controls.iter().copied().filter(|it| has_passed(it));
    let (templates, others): (Vec<_>, Vec<_>) =
        passed.partition(|it| matches!(it.observed, Observed::OfTemplate { .. }));
    let names = Vec::from_iter(others.into_iter().map(name));
    let of_others = (!names.is_empty())
        .then(|| format!("negative controls passed with {}", words::join_with_and(&names)));
    templates
        .iter()
        .map(|it| format!("{}: {}", name(it), it.observed.sentence()))
        .chain(of_others)
        .collect()
}

/// Whether a test command seems never to reach the system: its `sometimes` assertions were all false
/// while a control ran it against a healthy cluster, and no run of the campaign found one true either.
pub(super) fn was_idle(controls: &[&Control], command: &str, assertions: &AssertionCounts) -> bool {
    controls.iter().any(|control| {
        let Observed::OfTemplate { idle, .. } = &control.observed else { return false };
        idle.get(command).is_some_and(|names| !names.iter().any(|name| assertions.is_reached(name)))
    })
}

pub(crate) fn has_passed(control: &Control) -> bool {
    !control.observed.has_failed() && control.observed != Observed::Missing
}

/// For example `the control of register was unnoticed: ...`.
pub fn title(control: &Control) -> String {
    output::one_line(&format!(
        "the negative control of {} was {}",
        name(control),
        control.observed.sentence()
    ))
}

fn name(Control { workload, setting, .. }: &Control) -> String {
    if setting.is_empty() { workload.clone() } else { format!("{workload} ({setting})") }
}
