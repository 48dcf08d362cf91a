//! The file `start.sh` in a node's folder: the node's configuration and command line as a shell script, so
//! that a bug report can say how to start the node without Breakwater. The script has the user's secrets as
//! they are, so it leaves the machine only on request.
//!
//! The folders of the run and of the project begin with `$PWD`, so an absolute path stays absolute. A program may
//! change its working directory, or refuse a relative path.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use record::program::quoted;

use crate::NodeContext;

pub const FILE: &str = "start.sh";
/// Further starts are not added to a file of this size.
const BYTES_MAX: usize = 16 << 10;
/// The folders that every PATH has.
const USUAL_FOLDERS: [&str; 3] = ["/bin", "/usr/bin", "/usr/local/bin"];

/// The script of one start.
#[derive(Debug, Default)]
pub(crate) struct StartScript {
    text: String,
    /// Folders of this machine, the innermost first, each with its path below the script's working directory.
    moved: Vec<(String, String)>,
}

impl StartScript {
    /// A script that runs in the `project` folder.
    pub(crate) fn new(project: Option<&Path>) -> StartScript {
        let mut script = StartScript::default();
        project.into_iter().for_each(|project| script.move_folder(project, ""));
        script
    }

    /// Like [`StartScript::new`]. The node's folder becomes `n1`, and its data directory `n1/data`.
    pub(crate) fn of_node(context: &NodeContext, project: Option<&Path>) -> StartScript {
        let node = context.node;
        let mut script = StartScript::new(project);
        script.move_folder(context.log.parent().unwrap_or(&context.log), &format!("/{node}"));
        script.move_folder(&context.data, &format!("/{node}/data"));
        script.text = format!("mkdir -p {node}/data\n");
        script
    }

    fn move_folder(&mut self, folder: &Path, below: &str) {
        let spellings = [folder.to_owned()].into_iter().chain(std::path::absolute(folder));
        for folder in spellings.filter(|folder| folder.file_name().is_some()) {
            self.moved.insert(0, (folder.to_string_lossy().into_owned(), below.to_owned()));
        }
    }

    pub(crate) fn comment(&mut self, text: &str) {
        let text = self.between_folders(text).join(".");
        self.text += &format!("# {}\n", platform::output::one_line(&text));
    }

    /// Adds a configuration file.
    pub(crate) fn file(&mut self, path: &Path, text: &str, mode: Option<u32>) {
        let name = self.word(&path.to_string_lossy());
        let folder = self.word(&path.parent().unwrap_or(path).to_string_lossy());
        let mut end = "END".to_owned();
        while text.lines().any(|line| line == end) {
            end.push('_');
        }
        let escaped = |it: &String| it.replace('\\', r"\\").replace('$', r"\$").replace('`', r"\`");
        let (start, content) = match &self.between_folders(text.trim_end())[..] {
            [literal] => (format!("'{end}'"), literal.clone()),
            parts => (end.clone(), Vec::from_iter(parts.iter().map(escaped)).join("${PWD}")),
        };
        self.text += &format!("mkdir -p {folder}; cat > {name} <<{start}\n{content}\n{end}\n");
        self.text.extend(mode.map(|mode| format!("chmod {mode:o} {name}\n")));
    }

    /// Adds the command. A program outside of the project is named by its file name, so that a machine without its
    /// folder finds it on the PATH.
    pub(crate) fn command(&mut self, environment: &[(String, String)], argv: &[String]) {
        let Some((program, arguments)) = argv.split_first() else { return };
        let mut words = Vec::from_iter(
            environment.iter().map(|(name, text)| format!("{name}={}", self.word(text))),
        );
        let is_elsewhere = program.starts_with('/') && self.between_folders(program).len() == 1;
        match program.rsplit_once('/') {
            Some((folder, name)) if is_elsewhere && environment.iter().all(|it| it.0 != "PATH") => {
                if !USUAL_FOLDERS.contains(&folder) {
                    words.push(format!("PATH={}:\"$PATH\"", self.word(folder)));
                }
                words.push(self.word(name));
            }
            _ => words.push(self.word(program)),
        }
        words.extend(arguments.iter().map(|word| self.word(word)));
        self.text += &(words.join(" ") + "\n");
    }

    /// Adds the script to the node's file, unless an earlier start was the same.
    pub(crate) fn record(self, context: &NodeContext) {
        self.append_to(context.log.parent().unwrap_or(&context.log), "A later start");
    }

    /// Adds the script to the file in the `folder` of a node, below `heading` unless it is the first.
    pub(crate) fn append_to(self, folder: &Path, heading: &str) {
        let (path, script) = (folder.join(FILE), self.text);
        let addition = match std::fs::read_to_string(&path) {
            Ok(earlier) if earlier.contains(&script) || earlier.len() > BYTES_MAX => return,
            Ok(_) => format!("\n# {heading}:\n{script}"),
            Err(_) => script,
        };
        // The script may quote a key that other users of the machine must not read.
        let file = File::options().append(true).create(true).mode(0o600).open(path);
        // No verdict depends on this file, so a run goes on without it.
        let _ = file.and_then(|mut file| file.write_all(addition.as_bytes()));
    }

    /// `text` as one word of the shell.
    fn word(&self, text: &str) -> String {
        let parts = self.between_folders(text);
        let quoted = |part: &String| match part.is_empty() && parts.len() > 1 {
            true => String::new(),
            false => quoted(part.as_ref()),
        };
        Vec::from_iter(parts.iter().map(quoted)).join("\"$PWD\"")
    }

    /// Splits `text` wherever a whole path begins with a moved folder. The working directory belongs between
    /// the parts.
    fn between_folders(&self, text: &str) -> Vec<String> {
        let is_of_name = |sign: char| sign.is_alphanumeric() || "._-".contains(sign);
        let (mut parts, mut part, mut rest) = (Vec::new(), String::new(), text);
        while let Some(next) = rest.chars().next() {
            let found = self.moved.iter().find_map(|(folder, below)| {
                let after = rest.strip_prefix(folder.as_str())?;
                (!after.starts_with(is_of_name)).then_some((below, after))
            });
            match found {
                Some((below, after)) if !part.ends_with(is_of_name) => {
                    parts.push(std::mem::replace(&mut part, below.clone()));
                    rest = after;
                }
                _ => {
                    part.push(next);
                    rest = &rest[next.len_utf8()..];
                }
            }
        }
        parts.push(part);
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output of `script` in a new folder with a space in its name, which the output calls `HERE`.
    fn output_of(script: &StartScript) -> String {
        let folder = tempfile::Builder::new().prefix("a b").tempdir().unwrap();
        let folder = folder.path().canonicalize().unwrap();
        let mut shell = std::process::Command::new("sh");
        let output = shell.args(["-ec", &script.text]).current_dir(&folder).output().unwrap();
        assert!(output.status.success(), "{}\n{output:?}", script.text);
        String::from_utf8(output.stdout).unwrap().replace(folder.to_str().unwrap(), "HERE")
    }

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn a_script_repeats_a_start() {
        let mut script = StartScript::default();
        script.file("conf/a b".as_ref(), "END\n$(exit 1) `x`", None);
        script.file("conf/key.pem".as_ref(), "key", Some(0o600));
        let argv = words(&["/bin/cat", "conf/a b", "conf/key.pem"]);
        script.command(&[("NAME".into(), "a b".into())], &argv);
        assert!(!script.text.contains("/bin"), "{}", script.text);
        assert_eq!(output_of(&script), "END\n$(exit 1) `x`\nkey\n");
    }

    #[test]
    fn a_path_stays_absolute_for_a_program_that_changes_its_directory() {
        let mut script = StartScript::new(Some("/project".as_ref()));
        script.move_folder("/project/run/n1".as_ref(), "/n1");
        let server = "#!/bin/sh\ncat \"$1\"; shift; echo \"$HOME\" \"$@\"";
        script.file("/project/server".as_ref(), server, Some(0o755));
        script.file("/project/run/n1/conf".as_ref(), "dir /project/run/n1 $x `y` \\", None);
        let home = [("HOME".into(), "/project/run/n1".into())];
        let arguments = ["/project/run/n1/conf", "--it's=/project/run/n10", "/old/project"];
        for start in
            [&["env", "-C", "/project/run/n1", "/project/server"][..], &["/project/server"]]
        {
            script.command(&home, &words(&[start, &arguments].concat()));
        }
        let output = "dir HERE/n1 $x `y` \\\nHERE/n1 --it's=HERE/run/n10 /old/project\n";
        assert_eq!(output_of(&script), output.repeat(2));
    }

    #[test]
    fn a_program_is_found_in_its_folder_or_else_on_the_path() {
        let tools = tempfile::tempdir().unwrap();
        let program = tools.path().join("own-program");
        let mut script = StartScript::default();
        script.file(&program, "#!/bin/sh\necho own", Some(0o755));
        script.command(&[], &words(&[program.to_str().unwrap()]));
        script.command(&[], &words(&["/gone/env", "echo", "usual"]));
        assert_eq!(output_of(&script), "own\nusual\n");
    }
}
