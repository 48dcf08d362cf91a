//! A compose project on one image of busybox.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use test_runner::Requirement::{Busybox, DockerCompose};

use crate::binary::{Ended, TestFolder};
use crate::images::{archive, latest, programs, texts, write_archives};

pub(crate) const WEB: &str =
    "mkdir -p /www; hostname >/www/index.html; exec httpd -f -p 8080 -h /www";
pub(crate) const IS_SET_UP: &str =
    r#"echo '{"antithesis_setup": {"status": "complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#;

pub(crate) struct Project {
    pub(crate) dir: TestFolder,
    path: String,
}

/// A service whose command is this script, with further keys.
pub(crate) fn service(script: &str, mut keys: Value) -> Value {
    keys["image"] = "./box.tar".into();
    keys["command"] = json!(["sh", "-c", script.replace('$', "$$")]);
    keys
}

/// A service with the template `t`, which is in the folder `t`.
pub(crate) fn load() -> Value {
    let template = json!({"type": "bind", "source": "./t", "target": "/opt/antithesis/test/v1/t", "read_only": true});
    service(&format!("sleep 0.5; {IS_SET_UP}; exec sleep 86400"), json!({"volumes": [template]}))
}

/// A shell command that prints the line of an SDK.
pub(crate) fn assertion(kind: &str, message: &str, condition: bool) -> String {
    let entry = json!({"message": message, "assert_type": kind, "must_hit": true, "hit": true, "condition": condition});
    format!("echo '{}'", json!({ "antithesis_assert": entry }))
}

impl Project {
    pub(crate) fn new() -> Project {
        let project = Project { dir: TestFolder::new(), path: "/usr/bin:/bin".to_owned() };
        project.write_image(Vec::new());
        project
    }

    /// The same with the real `docker-compose` on the PATH.
    pub(crate) fn with_compose() -> Project {
        let project = Project::new();
        let folders = [project.dir.path().join("bin"), DockerCompose.path().with_file_name("")];
        // An engine that has the image under every name.
        project.write_script(
            "bin/docker",
            r#"case $1 in compose) exit 1 ;; save) cp box.tar "$3" ;; *) echo id ;; esac"#,
        );
        Project {
            path: format!("{}:{}:{}", folders[0].display(), folders[1].display(), project.path),
            ..project
        }
    }

    /// Writes `box.tar` with these further files.
    pub(crate) fn write_image(&self, further: Vec<(PathBuf, Vec<u8>)>) {
        let busybox = Busybox.path();
        let mut files = programs(&[&busybox.to_string_lossy()]);
        files.extend(texts(&[
            ("/etc/passwd", "root:x:0:0::/root:/bin/sh\napp:x:999:999::/:/bin/sh\n"),
            ("/etc/group", "root:x:0:\napp:x:999:\ncerts:x:101:app\n"),
            ("/data/dump", &"old\n".repeat(1 << 19)),
        ]));
        let listed = Command::new(&busybox).arg("--list").output().expect("it is installed").stdout;
        let mut links = tar::Builder::new(Vec::new());
        for name in String::from_utf8_lossy(&listed).lines().filter(|name| *name != "busybox") {
            let mut header = tar::Header::new_gnu();
            header.set_entry_type(tar::EntryType::Symlink);
            header.set_mode(0o777);
            header.set_size(0);
            links.append_link(&mut header, format!("bin/{name}"), &busybox).expect("it is memory");
        }
        let layers =
            vec![archive([files, further].concat()), links.into_inner().expect("it is memory")];
        write_archives(&self.dir.path().join("box.tar"), layers, json!({}));
    }

    pub(crate) fn write(&self, path: &str, text: &str) {
        let path = self.dir.path().join(path);
        fs::create_dir_all(path.with_file_name("")).expect("the folder is ours");
        fs::write(&path, text).expect("the folder is ours");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("the file is ours");
    }

    pub(crate) fn write_script(&self, path: &str, script: &str) {
        self.write(path, &format!("#!/bin/sh\n{script}\n"));
    }

    /// Writes `compose.json`, and `test.toml` with these further lines.
    pub(crate) fn describe(&self, services: Value, lines: &str) {
        self.write("compose.json", &json!({ "services": services }).to_string());
        self.write("test.toml", &format!("format = 2\ncompose = 'compose.json'\n{lines}"));
    }

    /// Runs the harness. Text in single quotes is one argument.
    pub(crate) fn execute(&self, line: &str) -> Ended {
        let parts = line.split('\'').enumerate();
        let words = parts.flat_map(|(index, part)| {
            if index % 2 == 1 { vec![part] } else { part.split_whitespace().collect() }
        });
        let mut command = self.dir.command(&Vec::from_iter(words));
        command
            .env("BREAKWATER_IMAGE_CACHE", self.dir.path().join("cache"))
            .env("PATH", &self.path);
        self.dir.start_command(command).wait()
    }

    /// Runs the harness, and returns all that it printed.
    #[track_caller]
    pub(crate) fn expect(&self, code: i32, line: &str, texts: &[&str]) -> String {
        let ended = self.execute(line);
        ended.assert_code(code);
        let printed = ended.said();
        for text in texts {
            assert!(printed.contains(text), "{text:?} is not in:\n{printed}");
        }
        printed
    }

    /// A short simulated run of `test.toml`, without a negative control. Later options replace earlier ones.
    #[track_caller]
    pub(crate) fn run(&self, code: i32, options: &str, texts: &[&str]) {
        self.expect(code, &format!("--adapter test.toml --world sealed --faults none --seed 1 --time-limit 4s --waive control {options}"), texts);
    }

    /// A file of the latest run.
    pub(crate) fn text(&self, file: &str) -> String {
        latest(&self.dir).text(file)
    }
}
