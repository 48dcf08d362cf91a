//! Key facts of the run, the command that repeats it, and links to its other files.

use maud::{Markup, html};
use record::program;
use serde_json::Value;

use crate::html::{ReportInput, evidence};
use crate::results::{ABOUT_WORLD, RunInfo};
use crate::words;

/// Options that the harness gives to its own runs, and that its help does not list.
const HIDDEN_OPTIONS: [&str; 6] =
    ["disposable", "full_log", "leak_clock", "branch", "observe", "halt"];

pub(crate) fn key_facts(input: &ReportInput<'_>) -> Markup {
    let (run, facts) = (input.run, input.facts);
    let duration = words::duration(facts.end.saturating_sub(facts.workload_start));
    let about_world = run.about_world();
    let mut host = run.host.clone();
    if let Value::Object(fields) = &mut host {
        fields.retain(|name, _| name != ABOUT_WORLD);
    }
    html! {
        section #facts {
            h2 { "The run" }
            dl.facts {
                (fact("Workload", html! { (run.workload) }))
                (fact("Faults", html! { @if run.faults.is_empty() { "none" } @else { (run.faults.join(", ")) } }))
                (fact("System", html! { (run.system_with_version()) ", " (words::format_count(u64::from(run.nodes), "node")) }))
                @let settings = run.unusual_settings();
                @if !settings.is_empty() {
                    (fact("Settings", html! { @for setting in &settings { code { (setting) } " " } }))
                }
                @if let Some(setup) = &run.setup {
                    (fact("Setup", html! { code { (setup) } }))
                }
                (fact("Duration", html! { (duration) }))
                @if let Some(services) = run.services_text() {
                    div.broad { dt { "Services" } dd { (services) } }
                }
                (fact("Seed", html! { code { (run.seed) } }))
                (fact("World", html! { (about_world.first().copied().unwrap_or(&run.world)) }))
                (fact("Started", html! { (run.started.replace('T', " ").replace('Z', " UTC")) }))
                @if facts.began_at.is_some() { div.broad { dt { "Times" } dd { (facts.describe_time_zero()) } } }
                @if let Some(bug) = &run.bug {
                    (fact("Planted bug", html! { strong { (bug) } }))
                }
                @if let [_, limits @ ..] = about_world.as_slice() {
                    @for limit in limits { div.broad { dt { "Limit of the world" } dd { (limit) } } }
                }
                div.broad {
                    dt { "Platform" }
                    dd {
                        (run.platform)
                        @if !run.platform_notes.is_empty() {
                            ul.notes { @for note in &run.platform_notes { li { (evidence::render_prose(note)) } } }
                        }
                    }
                }
                @if !evidence::is_empty(&host) {
                    div.broad { dt { "Host" } dd { (evidence::inline(&host)) } }
                }
                div.broad {
                    @let command = program::for_any_checkout(&run.command);
                    dt {
                        "Repeat it in the project's folder"
                        @if command.is_none() { ", after saving " a href="scenario.toml" download { "scenario.toml" } " there" }
                    }
                    @let command = command.unwrap_or_else(|| format!("{} --scenario scenario.toml", program::portable(&program::command())));
                    dd.command { code #command { (words_apart(&command)) } button.copy type="button" data-copy="command" hidden { "Copy" } }
                }
            }
            @if !evidence::is_empty(run.options.all()) {
                details {
                    summary { "All options" }
                    (evidence::table(&options_of(run)))
                }
            }
        }
    }
}

/// The options that apply to this system, with the seed that was drawn if none was given.
fn options_of(run: &RunInfo) -> Value {
    let mut options = run.options.all().clone();
    if let Value::Object(fields) = &mut options {
        fields.retain(|name, value| {
            let is_hidden =
                name == crate::run_options::SYSTEM || HIDDEN_OPTIONS.contains(&name.as_str());
            !is_hidden && !run.ignores(name) && !value.as_array().is_some_and(Vec::is_empty)
        });
        fields.insert("seed".to_owned(), run.seed.into());
    }
    options
}

/// A command that may only be wrapped between its words; copying it gives the original text.
pub fn words_apart(command: &str) -> Markup {
    html! {
        @for (position, word) in command.split(' ').enumerate() {
            @if position > 0 { " " }
            span { (word) }
        }
    }
}

fn fact(name: &str, value: Markup) -> Markup {
    html! { div { dt { (name) } dd { (value) } } }
}

pub(crate) fn files_section(input: &ReportInput<'_>) -> Markup {
    const BESIDE: [(&str, &str); 8] = [
        ("run.json", "options, settings and machine of the run"),
        ("results.json", "verdicts, counts, histograms"),
        ("latency.hlog", "latency as an HdrHistogram interval log"),
        ("history.jsonl", "every event"),
        ("schedule.jsonl", "every fault, with its evidence"),
        ("scenario.toml", "every planned fault; --scenario repeats them"),
        ("roles.jsonl", "who led when"),
        ("junit.xml", "the verdicts for CI"),
    ];
    html! {
        section #files {
            h2 { "Files of the run" }
            p.note { "The links work while this page is in the folder of its run." }
            ul.files {
                @for (name, what) in BESIDE {
                    li { a href=(name) { (name) } " " span.muted { (what) } }
                }
                @for log in input.logs {
                    li { a href=(relative(log)) { (log) } " " span.muted { (what_node_file_is(log)) } }
                }
            }
        }
    }
}

fn what_node_file_is(path: &str) -> &'static str {
    match path.rsplit('/').next() {
        Some("log") => "node log",
        Some("start.sh") => "the node's command line and configuration",
        _ => "file of the node",
    }
}

/// Makes a path a relative link, since a colon in its first part would be read as a scheme.
fn relative(path: &str) -> String {
    format!("./{}", path.trim_start_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_only_the_store_has_is_not_told_of_others() {
        let options = serde_json::json!({ "nodes": 3, "fsync": "always", "shards": 1 });
        let names = |system| {
            let run = RunInfo {
                system: String::from(system),
                options: options.clone().into(),
                ..crate::fixtures::run(&[])
            };
            let shown = options_of(&run);
            shown.as_object().unwrap().keys().cloned().collect::<Vec<_>>()
        };
        assert_eq!(names("store"), ["nodes", "fsync", "shards", "seed"]);
        assert_eq!(names("postgres"), ["nodes", "fsync", "seed"]);
        assert_eq!(names("etcd"), ["nodes", "seed"]);
        let mut described =
            RunInfo { options: options.clone().into(), ..crate::fixtures::run(&[]) };
        described.options.system.ignores = Some(vec!["shards".to_owned()]);
        assert_eq!(
            Vec::from_iter(options_of(&described).as_object().unwrap().keys()),
            ["nodes", "fsync", "seed"]
        );
    }

    #[test]
    fn hidden_options_and_empty_lists_are_not_shown() {
        let options = serde_json::json!({
            "full_log": false, "leak_clock": false, "branch": [], "observe": null, "halt": "1s",
            "step": [], "faults": ["kill"],
        });
        let run = RunInfo { options: options.into(), ..crate::fixtures::run(&[]) };
        assert_eq!(options_of(&run), serde_json::json!({ "faults": ["kill"], "seed": 42 }));
    }
}
