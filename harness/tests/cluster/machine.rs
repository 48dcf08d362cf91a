//! A node has the same machine in the real world, in a simulated one, and in an image: one table of
//! probes runs in all of them.

use std::fs;

use serde_json::json;
use test_runner::Requirement::{Fuse, Namespaces, OrdinaryUser, Simulation};
use test_runner::{Requirement, Test};

use crate::binary::TestFolder;
use crate::images::{programs, texts, write_image};

pub(crate) fn tests() -> Vec<Test> {
    const REAL: &[Requirement] = &[OrdinaryUser, Namespaces, Fuse];
    const SIMULATED: &[Requirement] = &[OrdinaryUser, Simulation];
    vec![
        Test::ci("machine::real", REAL, || probe("real", Origin::Machine)),
        Test::ci("machine::simulated", SIMULATED, || probe("sealed", Origin::Machine)),
        Test::ci("machine::real_image", REAL, || probe("real", Origin::Image)),
        Test::ci("machine::simulated_image", SIMULATED, || probe("sealed", Origin::Image)),
    ]
}

/// A line of a shell script, and its output on n2.
struct Probe {
    name: &'static str,
    script: &'static str,
    first: &'static str,
    after_restart: &'static str,
    after_power_loss: &'static str,
}

impl Probe {
    const fn always(name: &'static str, script: &'static str, output: &'static str) -> Probe {
        Probe { name, script, first: output, after_restart: output, after_power_loss: output }
    }
}

/// `$mark` is a name that the machine does not have, and `$named` a file in its /tmp.
const PROBES: [Probe; 12] = [
    Probe::always("output", "test -p /dev/stderr && echo pipe", "pipe"),
    Probe::always("name", "cat /proc/sys/kernel/hostname", "n2"),
    Probe::always(
        "names",
        "getent hosts n1 n2 harness",
        "10.77.0.1 n1 10.77.0.2 n2 10.77.0.254 harness",
    ),
    Probe {
        name: "tmp",
        script: "echo $node >>/tmp/$mark; cat /tmp/$mark",
        first: "n2",
        after_restart: "n2 n2",
        after_power_loss: "n2 n2",
    },
    Probe::always("tmpdir", "echo ${TMPDIR:-/tmp}", "/tmp"),
    Probe::always("written", "cat /tmp/$mark.conf", "of n2"),
    Probe::always("named", "cat $named", "of the description"),
    Probe {
        name: "shm",
        script: "echo $node >>/dev/shm/$mark; cat /dev/shm/$mark",
        first: "n2",
        after_restart: "n2 n2",
        after_power_loss: "n2",
    },
    Probe {
        name: "ipc",
        script: "ipcmk -Q >/dev/null; tail -n +2 /proc/sysvipc/msg | wc -l",
        first: "1",
        after_restart: "2",
        after_power_loss: "1",
    },
    Probe::always(
        "data",
        "echo >>$data/file; test $(cd $data; pwd -P | wc -c) -lt 50 && echo short",
        "short",
    ),
    Probe::always(
        "pid",
        "test -e /tmp/pid$mark && kill -0 $(cat /tmp/pid$mark) 2>/dev/null || echo free; \
         echo $$ >/tmp/pid$mark",
        "free",
    ),
    Probe::always("much", "head -c 200000 /dev/zero | tr '\\0' '\\n' >&2; echo done", "done"),
];

/// The programs of the probes.
const PROGRAMS: [&str; 10] =
    ["sh", "sleep", "cat", "getent", "ipcmk", "tail", "wc", "head", "tr", "flock"];

/// Makes up unique ids. Its node serves while it holds a lock in its own /tmp.
const CLIENT: &str = r#"
getent hosts n1 >/dev/null || exit 1
lock=$1; shift
read -r open
for peer; do case $open in *"${peer#*=}"*) lock=$(printf "$lock" "${peer%=*}") ;; esac; done
echo '{"type": "ok"}'
n=0
while read -r request; do
    n=$((n + 1))
    case $request in
    *'"status"'*)
        if test -e $lock && { flock -ns -E 99 $lock sleep 0; test $? = 99; }
        then echo '{"type": "ok", "leads": true}'
        else echo '{"type": "fail"}'
        fi ;;
    *) echo "{\"type\": \"ok\", \"value\": $(($$ * 100000 + n))}" ;;
    esac
done
"#;

const ADAPTER_FILE: &str = r#"
format = 2
workloads = ["unique-ids"]
cluster.init = ["sh", "-c", "getent hosts n2 && test -e /tmp/MARK-n1"]
[node]
IMAGE
start = ["sh", "probes.sh", "{{ node }}", "{{ data }}", "{{ here }}/named"]
files = [{ path = "/tmp/MARK.conf", text = "of {{ node }}" }]
[client]
IMAGE
run = [
    "sh", "client.sh", "{{ options.folder }}/nodes/%s/tmp/lock-MARK",
    { for = "peer in peers", args = ["{{ peer.node }}={{ peer.address }}"] },
]
"#;

/// The place from which the programs of nodes and clients come.
#[derive(Clone, Copy)]
enum Origin {
    Machine,
    Image,
}

fn write_system(dir: &TestFolder, mark: &str, origin: Origin) {
    let mut script = format!("node=$1 data=$2 named=$3 mark={mark}\n");
    for Probe { name, script: line, .. } in PROBES {
        script += &format!("echo {name}: $({line}) >/dev/stderr\n");
    }
    script += ": >/tmp/$mark-$node\nexec flock -F /tmp/lock-$mark sleep 1000\n";
    let image = match origin {
        Origin::Machine => "",
        Origin::Image => {
            let paths = PROGRAMS.map(|name| format!("/usr/bin/{name}"));
            let own = texts(&[("/etc/nsswitch.conf", "hosts: files\n")]);
            let layers = vec![programs(&paths.each_ref().map(String::as_str)), own];
            write_image(&dir.path().join("db.tar"), layers, json!({"Env": ["PATH=/usr/bin"]}));
            "image = 'db.tar'"
        }
    };
    let adapter_file = ADAPTER_FILE.replace("MARK", mark).replace("IMAGE", image);
    for (name, text) in [
        ("adapter.toml", adapter_file.as_str()),
        ("probes.sh", &script),
        ("client.sh", CLIENT),
        ("named", "of the description"),
    ] {
        fs::write(dir.path().join(name), text).expect("the folder is ours");
    }
}

fn probe(world: &str, origin: Origin) {
    for ending in ["restart", "power-loss"] {
        let dir = TestFolder::new();
        let mark = format!("mark-{}", dir.path().file_name().expect("it has one").display());
        write_system(&dir, &mark, origin);
        let line = format!(
            "--adapter adapter.toml --workload unique-ids --nodes 2 --keys 1 --rate 20 \
             --seed 1 --faults none --time-limit 2s --world {world} --ending {ending} \
             --first-start unsynced --waive control"
        );
        let mut command = dir.command(&Vec::from_iter(line.split_whitespace()));
        command.env("BREAKWATER_IMAGE_CACHE", dir.path().join("cache")).env("TMPDIR", dir.path());
        dir.start_command(command).wait().assert_code(0);

        let first = PROBES.iter().map(|probe| format!("{}: {}", probe.name, probe.first));
        let again = PROBES.iter().map(|probe| match ending {
            "restart" => format!("{}: {}", probe.name, probe.after_restart),
            _ => format!("{}: {}", probe.name, probe.after_power_loss),
        });
        let log = dir.only_run().text("nodes/n2/log");
        let lines = Vec::from_iter(log.lines().filter(|line| !line.is_empty()));
        assert_eq!(lines, Vec::from_iter(first.chain(again)), "{ending}");
        assert_eq!(log.lines().count() - lines.len(), 2 * 200_000, "{ending}");
        for shared in ["/tmp", "/dev/shm"] {
            assert!(!fs::exists(format!("{shared}/{mark}")).expect("it can be read"), "{shared}");
        }
    }
}
