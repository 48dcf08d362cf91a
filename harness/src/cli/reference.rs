//! A test that makes `docs/reference/commands.md` from the help. `UPDATE_EXPECT=1` rewrites the page.

use clap::{Arg, Command};

use super::help;

const INTRODUCTION: &str = "# Commands and options

This page is generated from the help; `breakwater COMMAND --help` prints the same.
In a checkout, `breakwater` is `cargo run -p harness --`. Without a command the program runs one test, as `run` does.
[Exit codes](runs.md#exit-codes) are the same for all commands but `confirm`.
";

/// A text of the help as Markdown on one line. Only its code marks are markup.
fn line(text: &impl ToString) -> String {
    let text = text.to_string();
    let paragraphs = text
        .split("\n\n")
        .map(|paragraph| paragraph.trim().trim_end_matches('.').replace('\n', " "));
    let text = paragraphs.collect::<Vec<_>>().join(". ");
    let escaped = |(position, part): (usize, &str)| match position % 2 {
        0 => part.replace('*', "\\*").replace('<', "&lt;"),
        _ => part.to_owned(),
    };
    text.split('`').enumerate().map(escaped).collect::<Vec<_>>().join("`").replace('|', "\\|")
}

fn row(option: &Arg) -> String {
    let mut meaning = option.get_long_help().or(option.get_help()).map(line).unwrap_or_default();
    let takes_values = option.get_action().takes_values();
    for value in
        option.get_possible_values().iter().filter(|value| takes_values && !value.is_hide_set())
    {
        meaning += &format!("<br>`{}`", value.get_name());
        meaning.extend(value.get_help().map(|help| format!(": {}", line(help))));
    }
    let defaults = option.get_default_values().iter().filter(|_| takes_values);
    let defaults: Vec<String> = defaults.map(|value| format!("`{}`", value.display())).collect();
    format!(
        "| `{}` | {} | {meaning} |\n",
        option.to_string().replace('|', "\\|"),
        defaults.join(" ")
    )
}

fn section(command: &Command) -> String {
    let about = command.get_long_about().or(command.get_about()).map(line).unwrap_or_default();
    let mut text = format!("\n### {}\n\n{about}.\n", command.get_name());
    let is_shown = |option: &&Arg| !option.is_hide_set() && option.get_id() != "help";
    let rows: String = command.get_arguments().filter(is_shown).map(row).collect();
    if !rows.is_empty() {
        text += &format!("\n| option | default | meaning |\n|---|---|---|\n{rows}");
    }
    text
}

#[test]
fn the_reference_is_current() {
    let mut program = super::command();
    program.build();
    let mut contents = String::from("\n| group | commands |\n|---|---|\n");
    let mut sections = String::new();
    for help::CommandGroup { heading, names } in help::COMMANDS {
        let links: Vec<String> = names.iter().map(|name| format!("[{name}](#{name})")).collect();
        contents += &format!("| {heading} | {} |\n", links.join(", "));
        sections += &format!("\n## {heading}\n");
        sections.extend(names.iter().map(|name| section(program.find_subcommand(name).unwrap())));
    }
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/commands.md");
    expect_test::expect_file![page].assert_eq(&format!("{INTRODUCTION}{contents}{sections}"));
}
