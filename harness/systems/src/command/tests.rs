//! Client programs that answer slowly, or not at all.

use std::time::Duration;

use workloads::generator::Invocation;
use workloads::history::{EventKind, Value};
use workloads::workload::Interface;

use super::{ClientPrograms, messages};
use crate::{Adapter, Client, Nodes, System, SystemOptions};
use platform::NodeId;

/// A client program that answers `open` at once, and everything else as `answer` says. The folder
/// gets its messages.
fn system(folder: &std::path::Path, answer: &str, timeout: &str) -> ClientPrograms {
    let script =
        format!("read line; echo '{{\"type\":\"ok\"}}'; while read line; do {answer}; done");
    std::fs::write(folder.join("client.sh"), script).unwrap();
    let file = format!(
        "workloads = ['register']\n[node]\nstart = ['true']\n\
         [client]\nrun = ['sh', '{{here}}/client.sh']\nstatus-timeout = '{timeout}'\n"
    );
    let path = folder.join("adapter.toml");
    std::fs::write(&path, file).unwrap();
    let adapter = Adapter::read(&path).unwrap();
    let options = SystemOptions { folder: Some(folder.to_path_buf()), ..adapter.sample_options() };
    ClientPrograms::new(&adapter, &options)
}

fn said(folder: &std::path::Path) -> String {
    std::fs::read_to_string(folder.join(messages::FILE)).unwrap_or_default()
}

#[tokio::test]
async fn a_slow_status_is_not_missed() {
    let folder = tempfile::tempdir().unwrap();
    let answer = r#"sleep 0.7; echo '{"type":"ok","leads":true}'"#;
    let system = system(folder.path(), answer, "10s");
    let address = "127.0.0.1:1".parse().unwrap();
    // The first callers wait too briefly, and learn how slow the program is.
    let mut status = None;
    for _ in 0..20 {
        status = system.status(address, system.status_patience()).await;
        if status.is_some() {
            break;
        }
    }
    assert!(status.unwrap().leads);
    assert!(system.status_patience() > Duration::from_secs(2));
    assert_eq!(said(folder.path()), "");
}

#[tokio::test]
async fn one_late_status_does_not_make_callers_wait_longer() {
    let folder = tempfile::tempdir().unwrap();
    let answer = r#"n=$((n + 1)); [ $n = 3 ] && sleep 2; echo '{"type":"ok","leads":true}'"#;
    let system = system(folder.path(), answer, "10s");
    for _ in 0..3 {
        let status = system.status("127.0.0.1:1".parse().unwrap(), Duration::from_secs(60));
        assert!(status.await.is_some());
    }
    assert!(system.status_patience() < Duration::from_secs(8));
}

#[tokio::test]
async fn an_error_that_comes_after_the_caller_gave_up_is_kept() {
    let folder = tempfile::tempdir().unwrap();
    let system = system(folder.path(), "sleep 0.1; echo nonsense", "10s");
    let address = "127.0.0.1:1".parse().unwrap();
    let kept = async {
        while system.status_failure().is_none() {
            assert_eq!(system.status(address, Duration::from_millis(10)).await, None);
        }
    };
    tokio::time::timeout(Duration::from_secs(30), kept).await.unwrap();
    assert!(system.status_failure().unwrap().contains("nonsense"));
}

#[tokio::test]
async fn a_probe_after_a_heal_does_not_wait_for_an_older_request() {
    let folder = tempfile::tempdir().unwrap();
    let asked = folder.path().join("asked");
    let answer = format!("mkdir {} && exec sleep 100; echo '{{\"type\":\"ok\"}}'", asked.display());
    let system = system(folder.path(), &answer, "90s");
    let address = "127.0.0.1:1".parse().unwrap();
    let probes = async {
        while !asked.exists() {
            system.status(address, Duration::from_millis(50)).await;
        }
        system.abandon_probes();
        system.serves(NodeId(1), address).await
    };
    assert_eq!(tokio::time::timeout(Duration::from_secs(60), probes).await, Ok(true));
}

#[tokio::test]
async fn a_program_without_a_status_is_ended_and_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let system = system(folder.path(), "exec sleep 100", "1s");
    let address = "127.0.0.1:1".parse().unwrap();
    assert_eq!(system.status(address, Duration::from_secs(30)).await, None);
    let reason = system.status_failure().unwrap();
    assert!(reason.contains("no answer to `status` within 1s"), "{reason}");
    assert!(reason.contains("`status-timeout` of [client]"), "{reason}");
    let said = said(folder.path());
    assert!(said.starts_with("status of 127.0.0.1:1 ["), "{said}");
    assert!(said.contains("]: ended by the harness: no answer to `status` within 1s"), "{said}");
}

#[tokio::test]
async fn a_program_without_an_answer_leaves_a_doubt_and_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let system = system(folder.path(), "exec sleep 100", "1s");
    let address = "127.0.0.1:1".parse().unwrap();
    let mut client: Box<dyn Client> = system.client(NodeId(2), address, Interface::Register);
    let write = Invocation { f: "write", key: Some(Value::from(7_u64)), value: Value::from(3_u64) };
    let completion = client.invoke(&write, Duration::from_secs(4)).await;
    assert_eq!(completion.kind, EventKind::Info);
    let said = said(folder.path());
    assert!(said.contains("ended by the harness: no answer to `write` in time"), "{said}");
}
