//! Short requests that name much data.

use std::time::Duration;

use proto::client::{ClientError, ErrorKind, Keys, Step, Txn};
use server::Limits;
use server::state_machine::LEASE_BYTES_MAX;
use server::types::GroupId;

use crate::cluster::{Cluster, Kind};

const MINUTE: Duration = Duration::from_secs(60);

#[track_caller]
fn assert_over_limit(error: &ClientError, limit: &str) {
    let failure = error.failure();
    assert_eq!((failure.kind, failure.limit()), (Some(ErrorKind::LimitExceeded), Some(limit)));
    assert!(!error.is_indefinite(), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_would_read_too_much_does_not_reach_the_log() {
    let limits = Limits { reply_bytes_max: 25_000, ..Limits::STANDARD };
    let cluster = Cluster::start_with_limits(3, Kind::Memory, limits).await;
    let mut client = cluster.client(cluster.follower().await);
    client.put("k", vec![7; 10_000]).await.unwrap();
    let appends = |count| (0..count).fold(Txn::new(), |txn, _| txn.then(Step::append("k", "x")));
    let leader = cluster.handle(cluster.leader().await);
    let log_end = || leader.status(GroupId(0)).unwrap().last_index.0;
    assert_over_limit(&client.txn(appends(3)).await.unwrap_err(), "reply-bytes");
    let end = log_end();
    let done = client.txn(appends(2)).await.unwrap();
    let found: Vec<usize> = done.results.iter().flatten().map(|it| it.value.len()).collect();
    assert_eq!(found, [10_000, 10_001]);
    assert_eq!(end, done.results[0].as_ref().unwrap().revision, "the log goes on after the put");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_lease_takes_no_key_and_no_lock_until_a_key_is_deleted() {
    const KEYS: u8 = 16;
    let key_bytes_max = LEASE_BYTES_MAX as usize / usize::from(KEYS);
    let limits = Limits { key_bytes_max, ..Limits::STANDARD };
    let cluster = Cluster::start_with_limits(1, Kind::Memory, limits).await;
    let mut client = cluster.client(1);
    let lease = client.grant_lease(MINUTE).await.unwrap().id;
    for key in 0..KEYS {
        client.put_with_lease(vec![key; key_bytes_max], "", lease).await.unwrap();
    }
    let txn = Txn::new().otherwise(Step::put_with_lease("k", "v", lease));
    assert_over_limit(&client.put_with_lease("k", "v", lease).await.unwrap_err(), "lease-bytes");
    assert_over_limit(&client.txn(txn).await.unwrap_err(), "lease-bytes");
    assert_over_limit(&client.lock("l", lease).await.unwrap_err(), "lease-bytes");
    client.delete(vec![0; key_bytes_max]).await.unwrap();
    client.put_with_lease("k", "v", lease).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_reports_every_key_of_a_lease_with_large_values() {
    const KEYS: usize = 40;
    let cluster = Cluster::start(1, Kind::Memory).await;
    let mut client = cluster.client(1);
    let lease = client.grant_lease(MINUTE).await.unwrap().id;
    for key in 0..KEYS {
        client.put_with_lease(format!("k{key}"), vec![7; 1_000_000], lease).await.unwrap();
    }
    let mut watch = client.watch(Keys::prefix("k"), 0).await.unwrap();
    client.revoke_lease(lease).await.unwrap();
    let changes = tokio::time::timeout(MINUTE, watch.next()).await.unwrap().unwrap().changes;
    assert_eq!(changes.iter().filter(|change| change.now.is_none()).count(), KEYS);
}
