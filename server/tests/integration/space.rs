//! Nodes that reach their quota. The test program `small_disks` has those whose disks are full.

use std::time::Duration;

use bytes::Bytes;
use proto::client::{ErrorKind, LIMIT_QUOTA};
use proto::kv::kv_client::KvClient;
use proto::kv::{PutRequest, RequestContext};

use crate::ctl::ctl;
use crate::eventually::eventually;
use crate::filling::{MIB, client, delete, fill_patiently, noise};
use crate::http::ask;
use crate::loopback::own_address;
use crate::observability::value;
use crate::overload::{Process, connect};

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn at_the_quota_only_writes_that_add_data_are_refused_until_keys_are_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let http = own_address();
    let (_process, address) = Process::start(&[
        &format!("--data={}", directory.path().display()),
        &format!("--http={http}"),
        &format!("--set=limits.quota-bytes={}", 4 * MIB),
    ])
    .await;
    let mut client = client(std::slice::from_ref(&address));
    client.open_session().await.unwrap();
    let lease = client.grant_lease(Duration::from_secs(600)).await.unwrap().id;
    // Overwritten values do not count for long.
    for _ in 0..24 {
        fill_patiently(&mut client, 1).await;
    }
    fill_patiently(&mut client, 15).await;
    let metric = async |name: &str, labels: &[&str]| {
        value(&ask(http, "GET /metrics", b"").await.text(), name, labels).unwrap()
    };
    // The last value takes the live data beyond the quota.
    let last = Bytes::from([noise(), noise().iter().rev().copied().collect()].concat());
    eventually("the last key fits", async || client.put("15", last.clone()).await.ok()).await;
    eventually("the quota is reached", async || {
        (metric("breakwater_writes_refused", &[LIMIT_QUOTA]).await == 1.0).then_some(())
    })
    .await;
    assert_eq!(metric("breakwater_quota_bytes", &[]).await, (4 * MIB) as f64);
    assert!(metric("breakwater_state_bytes", &[]).await >= (4 * MIB) as f64);
    assert!(metric("breakwater_directory_bytes", &["\"log\""]).await > 0.0);
    assert!(metric("breakwater_disk_free_bytes", &[]).await > 0.0);

    let error = client.append("new", "v").await.unwrap_err();
    assert_eq!(error.failure().kind, Some(ErrorKind::LimitExceeded));
    assert_eq!((error.failure().limit(), error.is_indefinite()), (Some(LIMIT_QUOTA), false));
    let context = Some(RequestContext::default());
    let put = PutRequest { context, key: "new".into(), ..PutRequest::default() };
    let status = KvClient::new(connect(&address).await).put(put).await.unwrap_err();
    assert_eq!(status.code(), tonic::Code::ResourceExhausted);
    let answer = ask(http, "PUT /v1/kv/new", b"v").await;
    answer.fails(507, "LIMIT_EXCEEDED");
    assert_eq!(answer.json()["limit"]["name"], LIMIT_QUOTA);
    let (out, err, code) = ctl(&["--json", "--endpoints", &address, "put", "new", "v"]).await;
    assert!(code == 1 && err.contains("hint: delete keys"), "{code} {err}");
    assert!(out.contains(r#""limit":"quota-bytes""#), "{out}");

    assert!(client.get("new").await.unwrap().found.is_none());
    client.keep_alive(lease).await.unwrap();
    client.revoke_lease(lease).await.unwrap();
    client.snapshot(0).await.unwrap();
    delete(&mut client, 16).await;
    fill_patiently(&mut client, 14).await;

    // Below the quota, deletes free space too, without further writes.
    client.snapshot(0).await.unwrap();
    delete(&mut client, 14).await;
    eventually("the state shrinks", async || {
        (metric("breakwater_state_bytes", &[]).await < (3 * MIB) as f64).then_some(())
    })
    .await;
}
