//! Tests of the border between a world and the machine. They run outside, and start a shell inside.

#![expect(clippy::unwrap_used, reason = "these are tests")]

use std::fs;
use std::path::Path;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use test_runner::Requirement::{OrdinaryUser, Simulation};
use test_runner::Test;
use tracer::{Outcome, Setup, WorldOptions};

pub(crate) fn tests() -> Vec<Test> {
    let in_new_folder = |body: fn(&Path)| move || body(tempfile::tempdir().unwrap().path());
    let test = |name, body| Test::quick(name, &[Simulation], in_new_folder(body));
    vec![
        test("writes-stay-in-the-world", writes_stay_in_the_world),
        // It needs a user namespace, as an ordinary user does.
        Test::quick(
            "writes-of-a-user-stay-in-the-world",
            &[Simulation, OrdinaryUser],
            in_new_folder(writes_of_a_user_stay_in_the_world),
        ),
        test("leftovers-change-nothing", leftovers_change_nothing),
        test("a-changed-file-is-named", a_changed_file_is_named),
        test("a-failed-world-keeps-its-logs", a_failed_world_keeps_its_logs),
    ]
}

/// The options for a script, whose first argument is `folder/host`. The run is in `folder/name`.
fn options(folder: &Path, name: &str, script: &str) -> WorldOptions {
    let host = folder.join("host");
    fs::create_dir_all(folder.join(name)).unwrap();
    let program = ["/bin/sh", "-ec", script, "sh", host.to_str().unwrap()];
    crate::options(1, &folder.join(name), &program, false)
}

/// Runs a script that must succeed. Returns its output too.
fn shell(folder: &Path, name: &str, script: &str) -> (Outcome, String) {
    let outcome = tracer::run_world(options(folder, name, script), Setup::default()).unwrap();
    let output = fs::read_to_string(folder.join(name).join(tracer::OUTPUT)).unwrap();
    assert_eq!(outcome.ended.status, 0, "{output}");
    (outcome, output)
}

fn write(folder: &Path, file: &str, text: &str) {
    let path = folder.join("host").join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn difference(folder: &Path, before: &str, now: &str) -> Option<String> {
    let log = |run: &str| folder.join(run).join(tracer::CALLS);
    tracer::compare(&log(before), &log(now)).unwrap().map(|difference| difference.sentence)
}

fn writes_stay_in_the_world(folder: &Path) {
    for file in ["a/changed", "a/folder/removed", "b/changed"] {
        write(folder, file, "old\n");
    }
    let temporary = format!("/var/tmp/{}", folder.file_name().unwrap().display());
    let script = format!(
        "cd $1; echo new >> a/changed; echo new >> b/changed; rm -r a/folder; mkdir a/folder
         echo new > {temporary}; cat a/changed b/changed {temporary}; ls a/folder
         test ! -w /proc/sys/vm/swappiness; test ! -w /sys"
    );
    let (_, output) = shell(folder, "run", &script);
    assert_eq!(output, "old\nnew\nold\nnew\nnew\n");
    for file in ["a/changed", "a/folder/removed", "b/changed"] {
        assert_eq!(fs::read_to_string(folder.join("host").join(file)).unwrap(), "old\n");
    }
    assert!(!Path::new(&temporary).exists());
}

fn writes_of_a_user_stay_in_the_world(folder: &Path) {
    let own = std::env::current_exe().unwrap();
    let ended = Command::new(own).arg("as-user").arg(folder).output().unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
}

/// Becomes an ordinary user on a machine with a further mount, over which no overlay can reach.
pub(crate) fn as_user(folder: &Path) {
    let (uid, gid) = (nix::unistd::getuid(), nix::unistd::getgid());
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS).unwrap();
    fs::write("/proc/self/setgroups", "deny").unwrap();
    fs::write("/proc/self/uid_map", format!("1000 {uid} 1")).unwrap();
    fs::write("/proc/self/gid_map", format!("1000 {gid} 1")).unwrap();
    let mounted = folder.join("host/b");
    fs::create_dir_all(&mounted).unwrap();
    mount(Some("tmpfs"), &mounted, Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
    writes_stay_in_the_world(folder);

    write(folder, "beside", "old\n");
    let script = "echo new > $1/beside || true; cat $1/beside";
    let (outcome, output) = shell(folder, "read-only", script);
    assert!(output.ends_with("Read-only file system\nold\n"), "{output}");
    let beside = folder.join("host/beside").display().to_string();
    assert_eq!(outcome.read_only, [beside]);
}

fn leftovers_change_nothing(folder: &Path) {
    write(folder, "file", "text\n");
    let script = "touch /tmp/own; ls /tmp; stat /tmp $1 $1/file > /dev/null; cat $1/file";
    let (first, output) = shell(folder, "first", script);
    assert_eq!(output, "own\ntext\n");
    let _leftover = tempfile::tempdir_in("/tmp").unwrap();
    fs::remove_file(folder.join("host/file")).unwrap();
    write(folder, "folder/other", "other\n");
    write(folder, "file", "text\n");
    fs::hard_link(folder.join("host/file"), folder.join("host/link")).unwrap();
    shell(folder, "again", script);
    assert_eq!(difference(folder, "first", "again"), None);
    assert_eq!(first.files.describe_changes(), [""; 0]);
}

fn a_changed_file_is_named(folder: &Path) {
    write(folder, "settings", "1\n");
    let script = "cd $1; test -e optional || true; read value < settings";
    let (first, _) = shell(folder, "first", script);
    for (file, change, cause) in
        [("settings", "has changed", "the content of the file"), ("optional", "is new", "added")]
    {
        write(folder, file, "2\n");
        let path = folder.join("host").join(file).display().to_string();
        assert_eq!(first.files.describe_changes()[0], format!("{path} {change}"));
        shell(folder, file, script);
        let sentence = difference(folder, "first", file).unwrap();
        assert!(
            sentence.contains(&format!(" on {path} ")) && sentence.contains(cause),
            "{sentence}"
        );
    }
}

fn a_failed_world_keeps_its_logs(folder: &Path) {
    let script = "mkdir nodes/n1; echo last words > nodes/n1/log; sleep 1000000";
    let error = tracer::run_world(options(folder, "run", script), Default::default()).unwrap_err();
    assert!(error.to_string().contains("did not end within"), "{error}");
    assert_eq!(fs::read_to_string(folder.join("run/nodes/n1/log")).unwrap(), "last words\n");
    assert!(fs::metadata(folder.join("run").join(tracer::CALLS)).unwrap().len() > 1_000);
}
