//! The installed program calls itself `breakwater` in its help, its hints and its manuals.

use std::fs;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use commands::list::Table;
use test_runner::Test;

use crate::first_steps::{CHECKOUT, Installed};

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::quick(
            "program_name::manuals_have_the_installed_name",
            &[],
            manuals_have_the_installed_name,
        ),
        Test::ci(
            "program_name::help_and_hints_have_the_installed_name",
            &[],
            help_and_hints_have_the_installed_name,
        ),
        Test::ci(
            "program_name::no_source_has_a_fixed_program_name",
            &[],
            no_source_has_a_fixed_program_name,
        ),
    ]
}

fn manuals_have_the_installed_name() {
    let user = Installed::new();
    let complete = "source <(breakwater completions bash); COMP_WORDS=(breakwater run --fault-o); \
        COMP_CWORD=2; _breakwater breakwater --fault-o run; echo \"${COMPREPLY[@]}\"";
    let table = [
        ("breakwater -h", "\n  breakwater run --system etcd"),
        (complete, "--fault-order\n"),
        ("breakwater man pages && cat pages/breakwater.1", "breakwater\\-hunt(1)"),
        ("cat pages/breakwater-run.1", "\\-\\-time\\-limit"),
        ("breakwater describe etcd", "\nprotocol = \"etcd\"\n"),
    ];
    for (line, text) in table {
        let ended = user.expect(0, line);
        assert!(ended.stdout.contains(text), "{text:?} in {}", ended.stdout);
    }
    let unknown = user.expect(254, "breakwater describe command");
    assert!(unknown.stderr.contains("etcd"), "{}", unknown.stderr);
}

/// The subcommands of the program, each of which has a man page.
fn subcommands(user: &Installed) -> Vec<String> {
    let pages = user.expect(0, "breakwater man pages && ls pages").stdout;
    let names = pages.lines().filter_map(|page| page.strip_circumfix("breakwater-", ".1"));
    let names: Vec<String> = names.map(str::to_owned).collect();
    assert!(names.iter().any(|name| name == "doctor"), "{pages}");
    names
}

/// The commands in a text that call `harness` or `server`, which no package installs.
fn calls_of_missing_programs(text: &str, subcommands: &[String]) -> Vec<String> {
    const OF_SERVER: [&str; 6] = ["serve", "config", "ctl", "restore", "recover", "verify"];
    // After these the name is a noun, a package, or the program that `exec` provides.
    const NO_CALL_AFTER: [&str; 7] = ["the", "The", "a", "this", "-p", "--package", "--"];
    let is_in_name = |sign: char| sign.is_alphanumeric() || "-_/.".contains(sign);
    // Lines are joined, also those of strings and comments.
    let text = text.replace("\\n", " ");
    let words = text.split_whitespace().filter(|word| !["\\", "///", "#"].contains(word));
    let words: Vec<&str> = words.collect();
    let mut calls = Vec::new();
    for (position, pair) in words.windows(2).enumerate() {
        let program = pair[0].rsplit(|sign: char| !is_in_name(sign)).next().unwrap_or_default();
        let argument = pair[1].split(|sign: char| !is_in_name(sign)).next().unwrap_or_default();
        let argument = argument.trim_end_matches('.');
        let is_call = match program {
            "harness" => {
                subcommands.iter().any(|name| name == argument)
                    || argument.starts_with("--")
                    || pair[1].starts_with("{}")
            }
            "server" => OF_SERVER.contains(&argument),
            _ => false,
        };
        let before = words[..position].last().filter(|_| pair[0] == program);
        let is_exempt = before.is_some_and(|word| NO_CALL_AFTER.contains(word));
        if is_call && !is_exempt {
            calls.push(pair.join(" "));
        }
    }
    calls
}

fn help_and_hints_have_the_installed_name() {
    let user = Installed::new();
    let subcommands = subcommands(&user);
    let mut lines = vec!["--help".to_owned()];
    lines.extend(subcommands.iter().map(|name| format!("{name} --help")));
    let tables = Table::value_variants().iter().filter_map(Table::to_possible_value);
    lines.extend(tables.map(|table| format!("list {}", table.get_name())));
    for table in ["faults", "scenarios"] {
        let rows = user.expect(0, &format!("breakwater list {table}")).stdout;
        let names = rows.lines().filter_map(|row| row.split(' ').next());
        lines.extend(
            names.filter(|name| !name.is_empty()).map(|name| format!("list {table} {name}")),
        );
    }
    for line in lines {
        let printed = user.expect(0, &format!("breakwater {line}")).stdout;
        let calls = calls_of_missing_programs(&printed, &subcommands);
        assert!(calls.is_empty(), "breakwater {line}: {calls:?}");
    }

    let adapter_file = "format = 2\nname = 'mine'\nworkloads = ['register']\n\
        [promises]\nregister = 'none-such'\n[node]\nstart = ['true']\n[client]\nrun = ['true']\n";
    fs::write(user.dir.path().join("home/mine.toml"), adapter_file).expect("the folder is ours");
    for (variable, program) in [("", "breakwater"), ("BREAKWATER_COMMAND=./wrapper", "./wrapper")] {
        let refused = user.expect(254, &format!("{variable} breakwater --adapter mine.toml"));
        assert!(refused.stderr.contains(&format!("`{program} list models`")), "{}", refused.stderr);
    }
}

/// The files below a folder whose texts can reach a user.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).expect("the checkout is readable").flatten() {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_of_tests =
            name.ends_with("tests") || name.ends_with("tests.rs") || name == "fixtures.rs";
        if is_of_tests || ["target", "results"].contains(&name.as_str()) {
            continue;
        }
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            files.extend(sources(&path));
        } else if [".rs", ".toml", ".py", ".go", ".sh"].iter().any(|ending| name.ends_with(ending))
        {
            files.push(path);
        }
    }
    files
}

fn no_source_has_a_fixed_program_name() {
    let subcommands = subcommands(&Installed::new());
    let calls = |text: &str| calls_of_missing_programs(text, &subcommands);
    for call in
        ["see `harness \\\n doctor`", "x | harness check -", "\"harness {}\"", "(`server ctl`)"]
    {
        assert_eq!(calls(call).len(), 1, "{call}");
    }
    let mut found = Vec::new();
    let folders = ["harness", "server", "workloads"].map(|name| Path::new(CHECKOUT).join(name));
    for path in folders.iter().flat_map(|folder| sources(folder)) {
        let text = fs::read_to_string(&path).expect("a source is text");
        let begins_tests =
            |line: &str| line.ends_with("mod tests {") || line.ends_with("mod fixtures {");
        let code = text.lines().take_while(|line| !begins_tests(line));
        // clap prints comments that begin with three slashes.
        let is_comment = |line: &str| line.starts_with("//") && !line.starts_with("///");
        let lines: Vec<&str> = code.filter(|line| !is_comment(line.trim_start())).collect();
        for call in calls(&lines.join("\n")) {
            found.push(format!("{}: {call}", path.display()));
        }
    }
    assert!(
        found.is_empty(),
        "use `record::program::command`, or name only the subcommand:\n{}",
        found.join("\n")
    );
}
