//! The names with which an adapter file may look for programs on the PATH.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::Adapter;
use crate::installed;

/// Bytes at the beginning of a script that are read.
const SCRIPT_BYTES_MAX: u64 = 64 << 10;

impl Adapter {
    /// The words in its commands, and in the scripts that they run. Most of them name no program.
    pub fn program_names(&self) -> BTreeSet<String> {
        // A run that is made again reads the compose file again.
        let readers = super::compose::READERS.iter().filter(|_| self.compose.is_some());
        let mut names: BTreeSet<String> = readers.map(|reader| reader[0].to_owned()).collect();
        let has_images =
            self.declared_services().iter().all(|service| service.section.image.is_some());
        if has_images
            && (self.client.image.is_some() || self.protocol().is_some() || self.has_own_load())
        {
            return names;
        }
        for word in self.facts.command_words.iter().flat_map(|text| words(&without_code(text))) {
            let beside = self.here.join(word.trim_start_matches('/'));
            let beside = (!self.is_built_in()).then_some(beside);
            let found = platform::find_program(installed::locate(&word).as_os_str()).ok();
            for script in beside.into_iter().chain(found) {
                names.extend(words(&commands_of(&script)));
            }
            names.insert(word);
        }
        names.retain(|name| !name.contains('/'));
        names
    }
}

/// The text of a template without its code, except for the strings there: `program('mongod')`.
pub(super) fn without_code(template: &str) -> String {
    let mut depth = 0_u32;
    let mut is_quoted = false;
    let kept = template.chars().map(|letter| {
        match letter {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            '\'' | '"' if depth > 0 => is_quoted = !is_quoted,
            _ => {}
        }
        if depth == 0 || is_quoted { letter } else { ' ' }
    });
    kept.collect()
}

pub(super) fn words(text: &str) -> Vec<String> {
    let parts = text.split(|letter: char| !letter.is_alphanumeric() && !"/._+-".contains(letter));
    parts.filter(|part| !part.is_empty() && !part.starts_with('-')).map(str::to_owned).collect()
}

/// The lines of a shell script without comments, or the interpreter of another script.
fn commands_of(script: &Path) -> String {
    let mut bytes = Vec::new();
    if script.is_file() {
        // The run reports a file that cannot be read.
        let _ = File::open(script).map(|file| file.take(SCRIPT_BYTES_MAX).read_to_end(&mut bytes));
    }
    let is_shell = script.extension().is_some_and(|extension| extension == "sh");
    if !is_shell && !bytes.starts_with(b"#!") {
        return String::new();
    }
    let text = String::from_utf8_lossy(&bytes);
    let interpreter = text.lines().next().and_then(|line| line.strip_prefix("#!")).unwrap_or("");
    let is_shell = is_shell || interpreter.split(' ').any(|word| word.ends_with("sh"));
    let lines = text.lines().filter(|line| is_shell && !line.trim_start().starts_with('#'));
    lines.chain([interpreter]).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_found_in_commands_and_scripts() {
        let folder = tempfile::tempdir().unwrap();
        let write =
            |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        write("start.sh", "# editor\nexec server --quiet\n");
        write("client.py", "#!/usr/bin/env python3\nimport time\n");
        let text = r#"
            format = 2
            workloads = ["register"]
            node.start = ["sh", "{{ here }}/start.sh", "{{ node }}", "{{ program('proxy') }}"]
            client.run = ["sh", "-c", "setup; ./client.py"]
        "#;
        let names = Adapter::parse(text, "own", folder.path()).unwrap().program_names();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        assert_eq!(names, ["exec", "proxy", "python3", "server", "setup", "sh"]);
    }
}
