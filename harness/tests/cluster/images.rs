//! Nodes and clients from container images, which are made of this machine's programs.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use test_runner::Requirement::{Etcd, Fuse, Namespaces, OrdinaryUser, Simulation};
use test_runner::Test;

use crate::binary::{Ended, TestFolder};
use crate::run_folder::RunFolder;

pub(crate) fn tests() -> Vec<Test> {
    vec![
        Test::ci(
            "images::the_settings_of_an_image_apply",
            &[OrdinaryUser, Simulation],
            the_settings_of_an_image_apply,
        )
        .real_time(),
        Test::quick(
            "images::files_are_written_into_the_container",
            &[OrdinaryUser, Simulation],
            files_are_written_into_the_container,
        )
        .real_time(),
        Test::ci(
            "images::a_volume_loses_what_was_not_synced",
            &[OrdinaryUser, Simulation, Fuse, Etcd],
            a_volume_loses_what_was_not_synced,
        )
        .real_time(),
        Test::ci(
            "images::data_outside_of_the_volumes_is_named",
            &[OrdinaryUser, Simulation],
            data_outside_of_the_volumes_is_named,
        ),
        Test::ci(
            "images::a_replay_has_the_recorded_image",
            &[OrdinaryUser, Simulation],
            a_replay_has_the_recorded_image,
        ),
        Test::ci(
            "images::a_name_is_exported_once",
            &[OrdinaryUser, Namespaces],
            a_name_is_exported_once,
        ),
        Test::ci(
            "images::a_replay_enters_the_image_of_the_harness",
            &[OrdinaryUser, Simulation],
            a_replay_enters_the_image_of_the_harness,
        ),
    ]
}

/// Tells its surroundings, and counts its starts in the writable layer and in the volume.
const ENTRYPOINT: &str = r#"#!/bin/sh
echo start >>/starts; echo start >>/var/db/starts
count() { n=0; while read -r _; do n=$((n + 1)); done <"$1"; echo $n; }
read -r user _ </proc/self/uid_map; read -r host </etc/hosts; read -r first </var/db/first
echo "user=$user in=$PWD home=$HOME of-image=$OF_IMAGE own=$OWN outer=${BREAKWATER_TEST:-none} $first host=${host#* } $(count /starts)/$(count /var/db/starts)"
exec "$@"
"#;

/// Makes up unique ids, without its node.
pub(crate) const CLIENT: &str = r#"
read -r _ </only-in-the-image || exit 1
n=0
while read -r request; do
    n=$((n + 1))
    case $request in
    *'"status"'*) echo '{"type": "ok", "leads": true}' ;;
    *) echo "{\"type\": \"ok\", \"value\": $(($$ * 100000 + n))}" ;;
    esac
done
"#;

const ADAPTER_FILE: &str = r#"
format = 2
workloads = ["unique-ids"]
node = { image = "db.tar", env = { OWN = "{{ node }}" } }
client = { image = "db.tar", entrypoint = ["sh"], run = ["./client.sh"] }
cluster.init = ["sh", "-c", "test -e /only-in-the-image"]
"#;

/// The files of a layer: each a path with its content.
type Layer = Vec<(PathBuf, Vec<u8>)>;

pub(crate) fn texts(files: &[(&str, &str)]) -> Layer {
    files.iter().map(|(path, text)| (path.into(), text.as_bytes().to_vec())).collect()
}

fn copies(paths: impl IntoIterator<Item = PathBuf>) -> Layer {
    paths.into_iter().filter_map(|path| Some((path.clone(), fs::read(path).ok()?))).collect()
}

/// The same files under their real paths, and the symbolic links that lead there, without content.
fn with_links(files: Layer) -> Layer {
    fn links(path: &Path) -> Vec<PathBuf> {
        let of_step = |step: &Path| {
            let link = step.parent()?.canonicalize().ok()?.join(step.file_name()?);
            let target = link.with_file_name("").join(link.read_link().ok()?);
            Some([links(&target), vec![link]].concat())
        };
        path.ancestors().filter_map(of_step).flatten().collect()
    }
    let links = BTreeSet::from_iter(files.iter().flat_map(|(path, _)| links(path)));
    let real =
        files.into_iter().map(|(path, content)| (path.canonicalize().unwrap_or(path), content));
    real.chain(links.into_iter().map(|link| (link, Vec::new()))).collect()
}

/// These programs with their libraries.
pub(crate) fn programs(paths: &[&str]) -> Layer {
    let listed = Command::new("ldd").args(paths).output().expect("ldd is installed").stdout;
    let listed = String::from_utf8_lossy(&listed);
    let libraries =
        listed.split_whitespace().filter(|word| word.starts_with('/') && !word.ends_with(':'));
    copies(BTreeSet::from_iter(libraries.chain(paths.iter().copied()).map(PathBuf::from)))
}

pub(crate) fn archive(files: Layer) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_mode(path.metadata().map_or(0o755, |original| original.mode()));
        header.set_size(content.len() as u64);
        let name = path.trim_prefix("/");
        let added = match path.read_link().ok().filter(|_| content.is_empty()) {
            Some(target) => {
                header.set_entry_type(tar::EntryType::Symlink);
                builder.append_link(&mut header, name, target)
            }
            None => builder.append_data(&mut header, name, content.as_slice()),
        };
        added.expect("it is memory");
    }
    builder.into_inner().expect("it is memory")
}

/// Writes an image as `docker save` does.
pub(crate) fn write_image(path: &Path, layers: Vec<Layer>, config: Value) {
    write_archives(path, layers.into_iter().map(archive).collect(), config);
}

/// The same for layers that are archives already.
pub(crate) fn write_archives(path: &Path, layers: Vec<Vec<u8>>, config: Value) {
    let digest = |layer: &Vec<u8>| {
        format!("{:?}", ring::digest::digest(&ring::digest::SHA256, layer)).to_lowercase()
    };
    let rootfs = json!({"type": "layers", "diff_ids": Vec::from_iter(layers.iter().map(digest))});
    let architecture = if cfg!(target_arch = "x86_64") { "amd64" } else { "arm64" };
    let config =
        json!({"os": "linux", "architecture": architecture, "rootfs": rootfs, "config": config});
    let mut files = Layer::from_iter(
        (0..).zip(layers).map(|(number, layer)| (format!("{number}.tar").into(), layer)),
    );
    let manifest = json!([{"Config": "config.json", "Layers": Vec::from_iter(files.iter().map(|(name, _)| name))}]);
    files.extend(texts(&[
        ("config.json", &config.to_string()),
        ("manifest.json", &manifest.to_string()),
    ]));
    fs::write(path, archive(files)).expect("the folder is ours");
}

/// Writes an image whose node only sleeps. `version` is appended to its program.
fn write_sleeper(path: &Path, version: &str) {
    let sleep = [fs::read("/bin/sleep").expect("it is installed"), version.into()].concat();
    let mut own = texts(&[
        ("/entry", ENTRYPOINT),
        ("/etc/passwd", "db:x:999:999::/home/db:\n"),
        ("/var/db/first", &format!("from={version}\n")),
        ("/only-in-the-image", "\n"),
    ]);
    own.push(("/opt/bin/db".into(), sleep));
    let config = json!({
        "Entrypoint": ["/entry"], "Cmd": ["db", "1000"], "User": "db", "WorkingDir": "/srv",
        "Env": ["PATH=/opt/bin:/bin", "OF_IMAGE=yes", "OWN=no"], "Volumes": {"/var/db": {}},
    });
    write_image(path, vec![programs(&["/bin/sh", "/bin/sleep"]), own], config);
}

fn with_sleeper() -> TestFolder {
    let dir = TestFolder::new();
    write_sleeper(&dir.path().join("db.tar"), "v1");
    for (name, text) in [("adapter.toml", ADAPTER_FILE), ("client.sh", CLIENT)] {
        fs::write(dir.path().join(name), text).expect("the folder is ours");
    }
    dir
}

fn run_with_cache(dir: &TestFolder, line: &str, variables: &[(&str, &str)]) -> Ended {
    let mut command = dir.command(&Vec::from_iter(line.split_whitespace()));
    command.env("BREAKWATER_IMAGE_CACHE", dir.path().join("cache")).envs(variables.iter().copied());
    dir.start_command(command).wait()
}

#[track_caller]
pub(crate) fn expect(dir: &TestFolder, code: i32, line: &str, variables: &[(&str, &str)]) -> Ended {
    let ended = run_with_cache(dir, line, variables);
    ended.assert_code(code);
    ended
}

pub(crate) fn latest(dir: &TestFolder) -> RunFolder {
    RunFolder(dir.path().join("results/latest").canonicalize().expect("a run was made"))
}

const SHORT: &str = "--adapter adapter.toml --workload unique-ids --nodes 2 --keys 1 --concurrency 2 --rate 20 --seed 1 --platform namespaces --waive control";

fn the_settings_of_an_image_apply() {
    let dir = with_sleeper();
    write_sleeper(&dir.path().join("new.tar"), "v2");
    // The client does not ask its node, so the run would end before a restarted one has printed.
    let restart = format!("{SHORT} --faults none --time-limit 3s --ending restart --settle 1s");
    for world in ["real", "sealed"] {
        for (upgrade, starts) in [("", "2/2"), ("--upgrade-to new.tar", "1/2")] {
            expect(&dir, 0, &format!("{restart} --world {world} {upgrade}"), &[]);
            let line =
                "user=999 in=/srv home=/home/db of-image=yes own=n2 outer=none from=v1 host=n1";
            assert_eq!(
                latest(&dir).text("nodes/n2/log"),
                format!("{line} 1/1\n{line} {starts}\n"),
                "{world} {upgrade}"
            );
        }
        assert!(latest(&dir).text("node-checks.json").contains("upgrade"));
    }
    fs::write(
        dir.path().join("adapter.toml"),
        ADAPTER_FILE.replace("env =", "entrypoint = [], start = ['python3'], env ="),
    )
    .expect("it is ours");
    let missing = expect(&dir, 255, &restart, &[]);
    assert!(missing.stderr.contains("db.tar has no program \"python3\""), "{}", missing.stderr);
    dir.assert_nothing_runs();
}

fn files_are_written_into_the_container() {
    let dir = with_sleeper();
    let elsewhere = TestFolder::new();
    let conf = elsewhere.path().join("db.conf");
    fs::write(&conf, "of the machine").expect("the folder is ours");
    let conf = conf.to_str().expect("it is text");
    let adapter_file = format!(
        r#"format = 2
        workloads = ["unique-ids"]
        client = {{ image = "db.tar", entrypoint = ["sh"], run = ["./client.sh"] }}
        [node]
        image = "db.tar"
        entrypoint = [""]
        start = ["sh", "-c", """for file in {conf} /var/db/first {{{{ data }}}}/own; do
            read -r line <$file; echo $line; echo changed >$file; done; exec db 1000"""]
        files = [
            {{ path = "{conf}", text = "{{{{ node }}}}", rewrite = true }},
            {{ path = "/var/db/first", text = "in a volume" }},
            {{ path = "own", text = "in the data" }},
        ]"#
    );
    fs::write(dir.path().join("adapter.toml"), adapter_file).expect("the folder is ours");
    // A real run may end before a restarted node has printed everything.
    for (world, again) in
        [("real", ""), ("sealed --ending restart --settle 1s", "n2\nchanged\nchanged\n")]
    {
        let run = format!("{SHORT} --faults none --time-limit 2s --world {world}");
        expect(&dir, 0, &run, &[]);
        let lines = format!("n2\nin a volume\nin the data\n{again}");
        assert_eq!(latest(&dir).text("nodes/n2/log"), lines, "{world}");
        assert_eq!(fs::read_to_string(conf).expect("it is there"), "of the machine");
    }
}

fn a_volume_loses_what_was_not_synced() {
    let dir = TestFolder::new();
    let config = json!({"Entrypoint": ["etcd"], "Env": ["ETCD_DATA_DIR=/data/etcd"], "Volumes": {"/data": {}}});
    let etcd = programs(&[&Etcd.path().to_string_lossy()]);
    write_image(&dir.path().join("etcd.tar"), vec![etcd], config);
    let adapter_file = r#"
        format = 2
        settings.lazy.values = ["false", "true"]
        client.protocol = "etcd"
        version.command = ["etcd", "--version"]
        [node]
        image = "etcd.tar"
        start = ["--listen-client-urls=http://{{ address }}", "--advertise-client-urls=http://{{ address }}", "--unsafe-no-fsync={{ settings.lazy }}"]
    "#;
    fs::write(dir.path().join("adapter.toml"), adapter_file).expect("the folder is ours");
    let run = "--adapter adapter.toml --nodes 1 --workload set --rate 20 --seed 1 --time-limit 3s --faults none --ending power-loss";
    expect(&dir, 0, &format!("{run} --world sealed"), &[]);
    let replay = expect(&dir, 0, "replay results/latest", &[]);
    assert!(replay.stdout.contains("system calls   the same"), "{}", replay.stdout);
    for world in ["sealed", "real --platform namespaces"] {
        // It loses writes, or does not serve again.
        let ended =
            run_with_cache(&dir, &format!("{run} --settings lazy=true --world {world}"), &[]);
        assert!(matches!(ended.code(), Some(1..=3)), "{ended:?}");
        let faults = latest(&dir).text("schedule.jsonl");
        assert!(faults.contains("volumes/data/etcd/member/wal"), "{faults}");
    }
}

fn data_outside_of_the_volumes_is_named() {
    let dir = with_sleeper();
    let start = "entrypoint = ['sh', '-c', 'echo data >>/srv/log; exec db 1000'], env =";
    fs::write(dir.path().join("adapter.toml"), ADAPTER_FILE.replace("env =", start))
        .expect("it is ours");
    let run = format!(
        "{SHORT} --faults none --time-limit 2s --world sealed --ending power-loss --settle 1s"
    );
    let ended = expect(&dir, 2, &run, &[]);
    let said = "wrote nothing to its disk; outside of its volumes it wrote in /srv, and";
    assert!(ended.stdout.contains(said), "{}", ended.stdout);
}

fn a_replay_has_the_recorded_image() {
    let dir = with_sleeper();
    let first =
        expect(&dir, 0, &format!("{SHORT} --faults none --time-limit 2s --world sealed"), &[]);
    assert_eq!(first.stderr.matches("unpacking the image").count(), 1, "{}", first.stderr);
    let run = latest(&dir);
    let recorded = run.json("run.json")["options"]["description"]["images"].clone();
    let digest = recorded[dir.path().join("db.tar").to_str().expect("it is text")]
        .as_str()
        .expect("a digest");

    write_sleeper(&dir.path().join("db.tar"), "v2");
    let replay = format!("replay {}", run.path());
    assert!(expect(&dir, 0, &replay, &[]).stdout.contains("system calls   the same"));
    expect(&dir, 0, &format!("--scenario {}/scenario.toml", run.path()), &[]);
    assert!(
        latest(&dir).text("nodes/n1/log").contains("from=v2"),
        "a scenario tests the current image"
    );

    fs::remove_dir_all(dir.path().join("cache")).expect("the cache can be removed");
    let refused = expect(&dir, 254, &replay, &[]);
    assert!(refused.stderr.contains(digest), "{}", refused.stderr);
}

fn a_name_is_exported_once() {
    let dir = with_sleeper();
    let docker = "#!/bin/sh\necho \"$1\" >>calls\ncase $* in *other*) echo no such image >&2; exit 1 ;; save*id) /bin/cp db.tar \"$3\" ;; *) echo id ;; esac\n";
    fs::write(dir.path().join("docker.sh"), docker).expect("the folder is ours");
    crate::common::install(&dir.path().join("docker.sh"), &dir.path().join("docker"));
    let only_docker = [("PATH", dir.path().to_str().expect("it is text"))];
    let with_name = |name: &str, code| {
        fs::write(dir.path().join("adapter.toml"), ADAPTER_FILE.replace("db.tar", name))
            .expect("it is ours");
        expect(&dir, code, &format!("{SHORT} --faults none --time-limit 1s"), &only_docker)
    };
    for _ in 0..2 {
        with_name("db:1", 0);
    }
    assert_eq!(
        fs::read_to_string(dir.path().join("calls")).expect("it was called"),
        "image\nsave\nimage\n"
    );
    let refused = with_name("other:1", 254);
    assert!(
        refused.stderr.contains("docker ended with status 1: no such image"),
        "{}",
        refused.stderr
    );
}

/// The image has only the files that the run has used. The adapter file is gone from the machine.
fn a_replay_enters_the_image_of_the_harness() {
    let dir = with_sleeper();
    let system = dir.path().join("system");
    fs::create_dir(&system).expect("the folder is ours");
    for name in ["adapter.toml", "client.sh", "db.tar"] {
        fs::rename(dir.path().join(name), system.join(name)).expect("the folder is ours");
    }
    let run = format!(
        "{} --faults none --time-limit 2s --world sealed",
        SHORT.replace("adapter.toml", "system/adapter.toml")
    );
    expect(&dir, 0, &run, &[("BREAKWATER_HARNESS_IMAGE", "oci-archive:missing")]);
    let world = latest(&dir).json("world.json");
    let names = [&world["files"], &world["fingerprint"]["code"]]
        .map(|files| files.as_object().expect("a table").keys());
    let mut files =
        copies(names.into_iter().flatten().map(PathBuf::from).chain([system.join("db.tar")]));
    files.extend(
        programs(&[env!("CARGO_BIN_EXE_harness")])
            .into_iter()
            .filter(|(path, _)| path.to_string_lossy().contains(".so")),
    );
    files.extend(texts(&[("/mnt/empty", "")]));
    write_image(&dir.path().join("harness.tar"), vec![with_links(files)], json!({}));
    for folder in [system, dir.path().join("cache")] {
        fs::remove_dir_all(folder).expect("the folder is ours");
    }

    let refused = expect(&dir, 254, "replay results/latest", &[]);
    assert!(refused.stderr.contains("--harness-image"), "{}", refused.stderr);
    let replay = expect(&dir, 0, "replay results/latest --harness-image harness.tar", &[]);
    assert_eq!(replay.stdout.matches("the same, byte for byte").count(), 3, "{}", replay.stdout);
    assert!(replay.stdout.contains("system calls   the same"), "{}", replay.stdout);
}
