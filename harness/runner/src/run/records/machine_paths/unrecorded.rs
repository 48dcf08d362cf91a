//! Finds the private texts of a run or campaign that has no `paths.json`, such as one of version 0.4.0.

use std::collections::BTreeSet;
use std::path::Path;

use report::run_options::RunOptions;
use serde_json::Value;

use super::MachinePaths;
use crate::run::records::run_folder::CREATED;

pub(super) fn read(folder: &Path) -> MachinePaths {
    let json = |name: &str| -> Value {
        let bytes = std::fs::read(folder.join(name)).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    };
    let mut paths = MachinePaths::default();
    // Version 0.4.0 recorded all settings, also the constant ones.
    let mut settings = BTreeSet::new();
    let options = RunOptions::from(json("run.json")["options"].take());
    paths.add_options(options.all());
    if options.system.chosen_settings.is_none() {
        let lists = [&options.system.settings, &options.settings];
        settings
            .extend(lists.into_iter().flatten().flat_map(|it| it.split(',')).map(str::to_owned));
    }
    if json(CREATED)["version"].is_null() {
        for record in ["hunt.json", "record.json"].map(json) {
            let arguments = items(&record["cases"]).flat_map(|case| texts(&case["arguments"]));
            let of_cases = arguments.filter_map(|it| it.strip_prefix("--adapter="));
            let adapter_files = BTreeSet::from_iter(of_cases.chain(record["adapter"].as_str()));
            adapter_files.into_iter().for_each(|file| paths.add_adapter_file(file.as_ref()));
            let runs = items(&record["campaign"]["journal"]["runs"]);
            let had = runs.flat_map(|run| texts(&run["evidence"]["conditions"]["had"]["settings"]));
            settings.extend(had.filter(|it| !it.starts_with("--")).map(str::to_owned));
        }
    }
    // A value is private unless an adapter file shows it among several. Built-in systems have no such file.
    if !paths.adapter_files.is_empty() {
        let declared = paths.adapter_files.iter().map(|file| systems::settings_in(file.as_ref()));
        let public = BTreeSet::from_iter(declared.flat_map(|it| it.choices));
        settings.retain(|setting| setting.contains('=') && !public.contains(setting));
        paths.settings.extend(settings);
    }
    paths
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    items(list).filter_map(Value::as_str)
}

#[cfg(test)]
#[test]
fn a_stored_setting_is_private_unless_its_adapter_file_offers_it_among_several() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let had = ["sync=off", "password=earlier", "--shards=2"];
    let run = serde_json::json!({ "evidence": { "conditions": { "had": { "settings": had } } } });
    let search = serde_json::json!({ "adapter": path("a.toml"), "campaign": { "journal": { "runs": [run] } } });
    std::fs::write(path("hunt.json"), search.to_string()).unwrap();
    let private = || Vec::from_iter(read(folder.path()).settings).join(" ");
    assert_eq!(private(), "password=earlier sync=off");
    let adapter_file = "settings = { sync.values = ['on', 'off'], password.values = ['now'] }";
    std::fs::write(path("a.toml"), adapter_file).unwrap();
    assert_eq!(private(), "password=earlier password=now");
    std::fs::write(path(CREATED), r#"{"version": "0.5.0"}"#).unwrap();
    assert_eq!(private(), "");
}
