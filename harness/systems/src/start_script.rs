//! The file `start.sh` in a node's folder: the node's configuration and command line as a shell script, so
//! that a bug report can say how to start the node without Breakwater.

use std::path::Path;
use std::sync::LazyLock;

use record::program::quoted;
use regex::{Captures, Regex};

use crate::NodeContext;

pub const FILE: &str = "start.sh";
/// Further starts are not added to a file of this size.
const BYTES_MAX: usize = 16 << 10;
/// The end of the name of an option, variable or field whose value is a secret.
const SECRET_NAME: &str = "(?:pass(?:word|wd|phrase)?|pwd|secret|token|key|credentials?|auth)";
const HIDDEN: &str = "hidden";

/// A secret after its name, or the password in a URL. The first or second group is the text before the secret.
static SECRET: LazyLock<Regex> = LazyLock::new(|| {
    let value = r#"(?:"[^"\n]*"|'[^'\n]*'|[!-~&&[^"'-]][!-~]*)"#;
    let named = format!(r#"({SECRET_NAME}["']?(?:[ \t]*[=:][ \t]*|[ \t]+)){value}"#);
    Regex::new(&format!(r"(?i){named}|(://[[:word:].%-]*:)[!-~&&[^/@]]+@"))
        .expect("the pattern is valid")
});

/// Replaces each secret in `text`. All get the same replacement, so that the nodes still accept each other.
fn without_secrets(text: &str) -> String {
    let hide = |found: &Captures<'_>| {
        let Some(name) = found.get(1) else { return format!("{}{HIDDEN}@", &found[2]) };
        let value = &found[0][name.len()..];
        let quote = value.get(..1).filter(|it| ["'", "\""].contains(it)).unwrap_or_default();
        match ["true", "false", "yes", "no", "on", "off", "trust", "{"]
            .contains(&value.trim_end_matches(','))
        {
            true => found[0].to_owned(),
            false => format!("{}{quote}{HIDDEN}{quote}", name.as_str()),
        }
    };
    SECRET.replace_all(text, hide).into_owned()
}

/// The script of one start.
#[derive(Debug, Default)]
pub(crate) struct StartScript(String);

impl StartScript {
    pub(crate) fn comment(&mut self, text: &str) {
        self.0 += &format!("# {}\n", platform::output::one_line(text));
    }

    /// Adds a configuration file. The text of one that other users may not read is left out.
    pub(crate) fn file(&mut self, path: &Path, text: &str, mode: Option<u32>) {
        let name = quoted(path.as_os_str());
        if mode.is_some_and(|mode| mode & 0o004 == 0) {
            return self.comment(&format!("{name} is private, and is not shown"));
        }
        let text = without_secrets(text);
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
        // The whole value is hidden if its name is that of a secret, even if it has spaces.
        let value = |name: &str, value: &str| {
            let is_secret = !value.starts_with('-')
                && without_secrets(&format!("{name} x")).ends_with(" hidden");
            quoted(without_secrets(if is_secret { HIDDEN } else { value }).as_ref())
        };
        let variables =
            environment.iter().map(|(name, text)| format!("{name}={}", value(name, text)));
        let arguments = argv
            .windows(2)
            .map(|pair| value(if pair[0].starts_with('-') { &pair[0] } else { "" }, &pair[1]));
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
        // No verdict depends on this file, so a run goes on without it.
        let _ = match std::fs::read_to_string(&path) {
            Ok(earlier) if earlier.contains(&script) || earlier.len() > BYTES_MAX => Ok(()),
            Ok(earlier) => std::fs::write(path, format!("{earlier}\n# {heading}:\n{script}")),
            Err(_) => std::fs::write(path, script),
        };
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
fn a_script_repeats_a_start_and_has_no_secret() {
    let mut script = StartScript::default();
    script.file("conf/a b".as_ref(), "END\n$(exit 1) `x`", None);
    script.file("key.pem".as_ref(), "hunter2", Some(0o600));
    script.command(
        &[("db_password".into(), "hunter2".into())],
        &["/bin/cat".into(), "conf/a b".into()],
    );
    script.comment("/run/n1 --data=/run/n1/data /run/n10 /old/run/n1");
    script.replace("/run/n1".as_ref(), "n1");
    assert!(script.0.ends_with("# n1 --data=n1/data /run/n10 /old/run/n1\n"), "{}", script.0);
    assert!(!script.0.contains("hunter2") && !script.0.contains("/bin/"), "{}", script.0);
    let folder = tempfile::tempdir().unwrap();
    let mut shell = std::process::Command::new("sh");
    let output = shell.args(["-ec", &script.0]).current_dir(&folder).output().unwrap();
    assert_eq!(output.stdout, b"END\n$(exit 1) `x`\n");
}

#[cfg(test)]
#[test]
fn secrets_are_hidden_by_their_names() {
    let mut script = StartScript::default();
    script.file(
        "conf".as_ref(),
        "password = \"a S3\"\nrequirepass S3\n{\"apiKey\": \"S3\"}\nauth: true",
        None,
    );
    let variables =
        [("MYSQL_PWD", "a S3"), ("URL", "pg://u:S3@h/db"), ("MAX_KEYS", "7"), ("TOKEN_TTL", "8s")];
    let argv = [
        "db",
        "--password=S3",
        "--admin-token",
        "a S3",
        "--no-auth",
        "--port",
        "9",
        "sh -c 'x --key S3'",
    ];
    script.command(
        &variables.map(|(name, value)| (name.into(), value.into())),
        &argv.map(String::from),
    );
    assert!(!script.0.contains("S3"), "{}", script.0);
    for kept in ["auth: true", "u:hidden@h/db", "MAX_KEYS=7 TOKEN_TTL=8s", "--no-auth --port 9"] {
        assert!(script.0.contains(kept), "{}", script.0);
    }
}
