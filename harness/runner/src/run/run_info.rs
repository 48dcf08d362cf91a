//! Describes a run before it starts, for its `run.json`.

use nemesis::fault::Requirement;
use report::effects::EFFECTS;
use report::results::{FORMAT, RunInfo};
use report::run_options::{SYSTEM, SystemFacts};
use serde_json::json;

use super::prepare::resolved::ResolvedRun;
use super::prepare::{left_out, warnings};
use super::records::recorded_images;
use super::records::run_folder::RunFolder;
use super::spec::Repeat;
use super::{combined, command_line};

pub(super) fn describe(
    options: &ResolvedRun,
    platform: &str,
    mut platform_notes: Vec<String>,
    run_folder: &RunFolder,
    started: jiff::Timestamp,
) -> RunInfo {
    let spec = &options.spec;
    let mut system = system_facts(options);
    platform_notes.extend(system.remarks.clone());
    recorded_images::record(&mut system, &mut platform_notes);
    let mut recorded = match options.has_requirement(Requirement::Disk) {
        true => spec.clone().disk_model(spec.disk_model.unwrap_or_default()).recorded(),
        false => spec.recorded(),
    };
    recorded[SYSTEM] = json!(system);
    combined::record(&mut recorded, &options.parts);
    recorded[EFFECTS] = json!(options.effects());
    RunInfo {
        format: FORMAT,
        run: run_folder.name().to_owned(),
        world: spec.world.to_string(),
        started: started.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        workload: options.workload_name(),
        faults: options.promised_faults(),
        system: options.system.name.to_owned(),
        nodes: spec.nodes,
        seed: options.seed,
        command: match &spec.repeat {
            Repeat::Arguments => command_line::repeat_command(options.seed),
            Repeat::Command(command) => command.clone(),
            Repeat::Scenario => command_line::scenario_command(&run_folder.path()),
        },
        platform: platform.to_owned(),
        platform_notes,
        setup: options.setup.as_ref().map(ToString::to_string),
        bug: spec.bug.clone(),
        options: recorded.into(),
        version: crate::host::version(),
        host: crate::host::facts(&run_folder.path()),
        checklist: options.checklist(),
    }
}

fn system_facts(options: &ResolvedRun) -> SystemFacts {
    let adapter_file = options.adapter_file();
    let chosen = adapter_file.settings().iter().filter(|setting| !setting.is_constant());
    let mut settings =
        Vec::from_iter(chosen.map(|it| format!("{}={}", it.name, options.settings.get(it.name))));
    settings.sort();
    SystemFacts {
        name: Some(adapter_file.name().to_owned()),
        version: adapter_file.version().unwrap_or_default().to_owned(),
        ignores: Some(warnings::ignored(&adapter_file).into_iter().map(str::to_owned).collect()),
        chosen_settings: Some(settings.join(",")),
        services: adapter_file.services_text(),
        limits: adapter_file.limits().to_vec(),
        known_bugs: adapter_file.known_bugs().into_iter().map(|bug| json!(bug)).collect(),
        requests: adapter_file.requests(options.parts.iter().map(|part| part.workload.name)),
        untested_parts: adapter_file.is_store().then(|| left_out::untested_parts(options)),
        remarks: adapter_file.remarks(),
        ..SystemFacts::default()
    }
}
