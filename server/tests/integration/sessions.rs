//! Exactly-once.

use std::time::Duration;

use prost::Message as _;
use proto::client::{Client, ClientOptions, ErrorKind};
use proto::kv::kv_client::KvClient;
use proto::kv::{OpenSessionRequest, PutRequest, RequestContext, SessionStep};
use server::{Limits, ServerConfig};

use crate::cluster::{Cluster, Kind};
use crate::eventually::eventually;
use crate::observability::{metrics, value};
use crate::proxy::Proxy;
use crate::shards::a_key_each;
use crate::timeouts::client_options;

fn put(session: u64, sequence: u64, value: &'static str) -> PutRequest {
    let context = RequestContext { session, sequence, no_forward: false };
    PutRequest { context: Some(context), key: "k".into(), value: value.into(), lease: 0 }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_gets_the_first_answer_and_has_no_effect() {
    let cluster = Cluster::start(3, Kind::Memory).await;
    let session = cluster.client(1).open_session().await.unwrap();
    let mut answers = Vec::new();
    for node in cluster.nodes() {
        let mut client = KvClient::new(cluster.channel(node).await);
        let answer = client.put(put(session, 1, "once")).await.unwrap().into_inner();
        answers.push((answer.previous, answer.header.unwrap().revision));
    }
    assert_eq!(answers[0].0, None);
    assert!(answers.iter().all(|answer| *answer == answers[0]), "{answers:?}");
    assert_eq!(cluster.client(2).get("k").await.unwrap().found.unwrap().version, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_counts_its_writes() {
    let cluster = Cluster::start(1, Kind::Memory).await;
    let mut client = cluster.client(1);
    client.open_session().await.unwrap();
    for version in 1..=3 {
        client.put("k", "v").await.unwrap();
        assert_eq!(client.get("k").await.unwrap().found.unwrap().version, version);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_session_is_refused_without_effect() {
    let cluster = Cluster::start(1, Kind::Memory).await;
    let mut client = KvClient::new(cluster.channel(1).await);
    let status = client.put(put(77, 1, "v")).await.unwrap_err();
    let detail = proto::kv::ErrorDetail::decode(status.details()).unwrap();
    assert_eq!((detail.kind(), detail.indefinite), (ErrorKind::SessionExpired, false));
    assert_eq!(cluster.client(1).get("k").await.unwrap().found, None);
}

fn two_sessions(config: ServerConfig) -> ServerConfig {
    ServerConfig { limits: Limits { sessions_max: 2, ..config.limits }, ..config }
}

/// Opens sessions until the older ones have expired.
async fn open_others(cluster: &Cluster) {
    for _ in 0..2 {
        cluster.client(1).open_session().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_opens_another_session_when_its_own_has_expired() {
    let cluster = Cluster::start_with(1, Kind::Memory, two_sessions).await;
    let mut client = cluster.client(1);
    client.open_session().await.unwrap();
    for version in 1..=3 {
        client.put("k", "v").await.unwrap();
        assert_eq!(client.get("k").await.unwrap().found.unwrap().version, version);
        open_others(&cluster).await;
    }
    client.close_session().await.unwrap();
    assert_eq!(cluster.server(1).metrics().group(0).sessions.get(), 2);
}

/// The write takes effect, and its answer is lost; when it is repeated, the session is unknown. In
/// another session it would be applied again.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_in_doubt_is_not_taken_to_another_session() {
    let cluster = Cluster::start_with(1, Kind::Memory, two_sessions).await;
    let proxy = Proxy::start(cluster.address(1)).await;
    let options = ClientOptions {
        timeout: Duration::from_secs(60),
        attempt_timeout: Duration::from_secs(1),
        ..client_options()
    };
    let mut client = Client::new(vec![proxy.address()], options);
    client.open_session().await.unwrap();
    proxy.mute(true);
    let expiring = async {
        let mut other = cluster.client(1);
        eventually("it is written", async || other.get("k").await.unwrap().found).await;
        open_others(&cluster).await;
        proxy.mute(false);
        proxy.cut();
    };
    let (written, ()) = tokio::join!(client.append("k", "v"), expiring);
    assert!(written.as_ref().is_err_and(|error| error.is_indefinite()), "{written:?}");
    assert_eq!(client.get("k").await.unwrap().found.unwrap().value, "v");
    client.append("k", "w").await.unwrap();
    assert_eq!(client.get("k").await.unwrap().found.unwrap().value, "vw");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_goes_on_writing_says_that_it_lives() {
    let cluster = Cluster::start_with(1, Kind::Memory, two_sessions).await;
    let mut client = cluster.client(1);
    let session = client.open_session().await.unwrap();
    eventually("it says so", async || {
        client.put("k", "v").await.unwrap();
        let (count, label) = ("raft_request_latency_seconds_count", "operation=\"open-session\"");
        (value(&metrics(&cluster, 1), count, &[label]) > Some(1.0)).then_some(())
    })
    .await;
    for _ in 0..5 {
        open_others(&cluster).await;
    }
    let mut raw = KvClient::new(cluster.channel(1).await);
    raw.put(put(session, 1_000_000, "v")).await.unwrap();
}

/// A client that writes to one group keeps its session alive in all groups.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_lives_keeps_its_session_in_every_group() {
    let cluster = Cluster::start_sharded_with(3, Kind::Memory, 2, two_sessions).await;
    let session = cluster.client(1).open_session().await.unwrap();
    let mut raw = KvClient::new(cluster.channel(1).await);
    let step = |step: SessionStep| OpenSessionRequest {
        session,
        step: step.into(),
        ..OpenSessionRequest::default()
    };
    eventually("all members understand it", async || {
        raw.open_session(step(SessionStep::Keep)).await.ok()
    })
    .await;
    for _ in 0..5 {
        open_others(&cluster).await;
    }
    let keys = a_key_each(&crate::shards::shards(3, 2));
    for (sequence, key) in (1..).zip(keys.values()) {
        let put = PutRequest { key: key.clone().into(), ..put(session, sequence, "v") };
        raw.put(put).await.unwrap();
    }
    raw.open_session(step(SessionStep::Close)).await.unwrap();
    for (sequence, key) in (3..).zip(keys.values()) {
        let put = PutRequest { key: key.clone().into(), ..put(session, sequence, "v") };
        let status = raw.put(put).await.unwrap_err();
        let detail = proto::kv::ErrorDetail::decode(status.details()).unwrap();
        assert_eq!(detail.kind(), ErrorKind::SessionExpired);
    }
}
