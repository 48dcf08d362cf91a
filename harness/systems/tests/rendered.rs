//! The files and arguments with which the nodes of each built-in system start.
//!
//! `UPDATE_EXPECT=1` writes the files in `rendered/` again.

use std::fmt::Write;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use platform::NodeId;
use systems::setup::{Setup, etcd, processes};
use systems::{
    FsyncMode, NodeContext, ReadMode, SNAPSHOT_ENTRIES, SYSTEMS, Settings, StorageMode,
    SystemEntry, SystemOptions,
};

/// Stand-ins, so that the result does not depend on the installed packages.
const PROGRAMS: [&str; 5] = [
    "usr/lib/postgresql/15/bin/postgres",
    "usr/lib/rabbitmq/lib/rabbitmq_server-3.10.8/sbin/rabbitmq-server",
    "usr/lib/galera/libgalera_smm.so",
    "usr/share/mysql/english",
    "usr/share/java/zookeeper.jar",
];

fn defaults(entry: &SystemEntry) -> SystemOptions {
    SystemOptions {
        cluster: "set-kill/20260101T000000Z-18446744073709551615".to_owned(),
        storage: StorageMode::Rocksdb,
        fsync: FsyncMode::Always,
        read_mode: ReadMode::Linearizable,
        shards: 1,
        snapshot_entries: SNAPSHOT_ENTRIES,
        sessions: None,
        setup: None,
        bug: None,
        workload: "set",
        settings: Settings::parse("", entry.settings).expect("defaults"),
        adapter: None,
        seed: u64::MAX - 1,
        folder: None,
    }
}

fn all_changed(entry: &SystemEntry) -> SystemOptions {
    let settings =
        entry.settings.iter().map(|setting| format!("{}={},", setting.name, setting.values[1]));
    let table = if entry.name == "store" { processes::PARAMETERS } else { etcd::PARAMETERS };
    let mut setup = Setup::from_seed(table, &Default::default(), 1);
    for parameter in table.iter().filter(|parameter| !parameter.drawn.is_empty()) {
        setup.set(parameter, parameter.drawn[0]);
    }
    SystemOptions {
        storage: StorageMode::Memory,
        fsync: FsyncMode::Off,
        shards: 4,
        snapshot_entries: 20,
        setup: Some(setup),
        bug: Some("local-reads".to_owned()),
        settings: Settings::parse(&settings.collect::<String>(), entry.settings).expect("settings"),
        ..defaults(entry)
    }
}

fn write_files(text: &mut String, folder: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let mut paths: Vec<_> = fs::read_dir(folder)?.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    for path in paths {
        if path.is_dir() {
            write_files(text, &path)?;
        } else {
            let owner = path.metadata()?.permissions().mode() & 0o700;
            writeln!(text, "--- {} ({owner:o})\n{}", path.display(), fs::read_to_string(&path)?)?;
        }
    }
    Ok(())
}

/// A stand-in for etcd that tells its version.
fn write_etcd(programs: &Path, version: &str) -> std::io::Result<()> {
    let path = programs.join("usr/bin/etcd");
    fs::create_dir_all(programs.join("usr/bin"))?;
    fs::write(&path, format!("#!/bin/sh\necho etcd Version: {version}\n"))?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
}

#[test]
fn built_in_systems_start_with_the_expected_files_and_arguments() {
    let root = tempfile::tempdir().unwrap();
    let programs = root.path().join("programs");
    for program in PROGRAMS.map(|program| programs.join(program)) {
        fs::create_dir_all(program.parent().unwrap()).unwrap();
        fs::write(program, "").unwrap();
    }
    write_etcd(&programs, "3.4.23").unwrap();
    let newer = root.path().join("newer");
    write_etcd(&newer, "3.7.1").unwrap();
    systems::use_programs(&programs);
    let address = |number: u8| SocketAddr::from(([10, 0, 0, number], 7001));
    for entry in SYSTEMS.iter().filter(|entry| !["command", "external"].contains(&entry.name)) {
        let mut text = String::new();
        for (title, options, number, nodes, joins) in [
            ("a single node", defaults(entry), 1, 1, false),
            ("the second of three nodes", defaults(entry), 2, 3, false),
            (
                "the first node joins again, with all options changed",
                all_changed(entry),
                1,
                3,
                true,
            ),
        ] {
            let folder = root.path().join("node");
            fs::create_dir(&folder).unwrap();
            let context = NodeContext {
                node: NodeId(number.into()),
                listen: address(number),
                peers: (1..=nodes).map(|peer| (NodeId(peer.into()), address(peer))).collect(),
                data: folder.join("data"),
                log: folder.join("log"),
                joins,
            };
            let system = (entry.build)(options);
            system.prepare(&context).unwrap();
            writeln!(text, "=== {title}\n{:?}", system.node_command(&context).argv).unwrap();
            writeln!(
                text,
                "start within {:?}, shutdown with {}, gives up with 2: {}, operators: {}",
                system.start_limit(),
                system.shutdown_status(),
                system.gives_up_with(2),
                system.admin().is_some()
            )
            .unwrap();
            write_files(&mut text, &folder).unwrap();
            if entry.name == "etcd" && joins {
                system.upgrade(context.node, &newer);
                let argv = system.node_command(&context).argv;
                writeln!(text, "=== after an upgrade to 3.7\n{argv:?}").unwrap();
            }
            fs::remove_dir_all(folder).unwrap();
        }
        let text = text
            .replace(platform::own_process::own_binary().to_str().unwrap(), "$HARNESS")
            .replace(
                platform::own_process::own_binary().parent().unwrap().to_str().unwrap(),
                "$BIN",
            )
            .replace(
                platform::own_process::own_binary().file_name().unwrap().to_str().unwrap(),
                "harness",
            )
            .replace(root.path().to_str().unwrap(), "")
            .replace(&std::env::var("PATH").unwrap(), "$PATH");
        let file = format!("{}/tests/rendered/{}.txt", env!("CARGO_MANIFEST_DIR"), entry.name);
        expect_test::expect_file![file].assert_eq(&text);
    }
}
