//! The file `start.sh` in a node's folder: the node's configuration and command line as a shell script, so
//! that a bug report can say how to start the node without Breakwater. The script has the user's secrets as
//! they are, so it leaves the machine only on request.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use record::program::quoted;

use crate::NodeContext;

pub const FILE: &str = "start.sh";
/// Further starts are not added to a file of this size.
const BYTES_MAX: usize = 16 << 10;

/// The script of one start.
#[derive(Debug, Default)]
pub(crate) struct StartScript(String);

impl StartScript {
    pub(crate) fn comment(&mut self, text: &str) {
        self.0 += &format!("# {}\n", platform::output::one_line(text));
    }

    /// Adds a configuration file.
    pub(crate) fn file(&mut self, path: &Path, text: &str, mode: Option<u32>) {
        let name = quoted(path.as_os_str());
        let mut end = "END".to_owned();
        while text.lines().any(|line| line == end) {
            end.push('_');
        }
        let folder = quoted(path.parent().unwrap_or(path).as_os_str());
        self.0 +=
            &format!("mkdir -p {folder}; cat > {name} <<'{end}'\n{}\n{end}\n", text.trim_end());
        self.0.extend(mode.map(|mode| format!("chmod {mode:o} {name}\n")));
    }

    /// Adds the command. A program with an absolute path is named by its file name.
    pub(crate) fn command(&mut self, environment: &[(String, String)], argv: &[String]) {
        let Some(program) = argv.first().map(Path::new) else { return };
        let name = program.file_name().filter(|_| program.is_absolute());
        let variables =
            environment.iter().map(|(name, text)| format!("{name}={}", quoted(text.as_ref())));
        let arguments = argv[1..].iter().map(|word| quoted(word.as_ref()));
        let words = variables.chain([quoted(name.unwrap_or(program.as_os_str()))]).chain(arguments);
        self.0 += &(Vec::from_iter(words).join(" ") + "\n");
    }

    /// Adds the script to the node's file, unless an earlier start was the same. The node's folder becomes `n1`,
    /// and its data directory `n1/data`.
    pub(crate) fn record(mut self, context: &NodeContext, project: Option<&Path>) {
        let data = format!("{}/data", context.node);
        let folder = context.log.parent().unwrap_or(&context.log);
        self.replace(&context.data, &data);
        self.replace(folder, &context.node.to_string());
        self.0.insert_str(0, &format!("mkdir -p {data}\n"));
        self.append_to(folder, "A later start", project);
    }

    /// Adds the script to the file in the `folder` of a node, below `heading` unless it is the first. The `project`
    /// folder becomes the working directory.
    pub(crate) fn append_to(mut self, folder: &Path, heading: &str, project: Option<&Path>) {
        project.into_iter().for_each(|project| self.replace(project, "."));
        let (path, script) = (folder.join(FILE), self.0);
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

    /// Replaces a folder of this machine wherever a whole path begins with it.
    fn replace(&mut self, folder: &Path, name: &str) {
        let spellings = std::path::absolute(folder).into_iter().chain([folder.to_owned()]);
        for folder in spellings.filter(|folder| folder.file_name().is_some()) {
            let (folder, text) = (folder.to_string_lossy(), std::mem::take(&mut self.0));
            let is_of_name = |sign: char| sign.is_alphanumeric() || "._-".contains(sign);
            let mut end = 0;
            for (start, _) in text.match_indices(&*folder) {
                let (before, after) = (&text[..start], &text[start + folder.len()..]);
                if !before.ends_with(is_of_name) && !after.starts_with(is_of_name) {
                    self.0 += &text[end..start];
                    self.0 += name;
                    end = start + folder.len();
                }
            }
            self.0 += &text[end..];
        }
    }
}

#[cfg(test)]
#[test]
fn a_script_repeats_a_start() {
    let mut script = StartScript::default();
    script.file("conf/a b".as_ref(), "END\n$(exit 1) `x`", None);
    script.file("conf/key.pem".as_ref(), "key", Some(0o600));
    script.command(
        &[("NAME".into(), "a b".into())],
        &["/bin/cat".into(), "conf/a b".into(), "conf/key.pem".into()],
    );
    script.comment("/run/n1 --data=/run/n1/data /run/n10 /old/run/n1");
    script.replace("/run/n1".as_ref(), "n1");
    assert!(script.0.ends_with("# n1 --data=n1/data /run/n10 /old/run/n1\n"), "{}", script.0);
    assert!(!script.0.contains("/bin/"), "{}", script.0);
    let folder = tempfile::tempdir().unwrap();
    let mut shell = std::process::Command::new("sh");
    let output = shell.args(["-ec", &script.0]).current_dir(&folder).output().unwrap();
    assert_eq!(output.stdout, b"END\n$(exit 1) `x`\nkey\n");
}
