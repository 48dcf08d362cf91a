//! Clients that do not read their replies.

use std::time::Duration;

use proto::client::{ErrorKind, ReadMode};
use proto::kv::kv_client::KvClient;
use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use proto::kv::{
    GetRequest, PipelineRequest, PipelineResponse, PipelinedRequest, PutRequest, RequestContext,
};
use server::Limits;
use tokio_stream::StreamExt as _;
use tonic::Streaming;
use tonic::transport::Channel;

use crate::cluster::{Cluster, Kind};
use crate::eventually::eventually;
#[cfg(feature = "rocksdb")]
use crate::overload::{Process, connect};

const LARGE: usize = 1_000_000;

fn get(id: u64, key: &'static str) -> PipelinedRequest {
    let context = Some(RequestContext::default());
    let get = GetRequest { context, key: key.into(), mode: ReadMode::Local.into() };
    PipelinedRequest { id, timeout_ms: 0, request: Some(Request::Get(get)) }
}

fn put(id: u64) -> PipelinedRequest {
    let context = Some(RequestContext::default());
    let put = PutRequest { context, key: "small".into(), value: "v".into(), lease: 0 };
    PipelinedRequest { id, timeout_ms: 0, request: Some(Request::Put(put)) }
}

/// Sends one frame on a stream that stays open.
async fn send(channel: Channel, requests: Vec<PipelinedRequest>) -> Streaming<PipelineResponse> {
    let frame = tokio_stream::once(PipelineRequest { requests }).chain(tokio_stream::pending());
    KvClient::new(channel).pipeline(frame).await.unwrap().into_inner()
}

async fn read(mut replies: Streaming<PipelineResponse>, count: usize) -> Vec<Response> {
    let mut answers = Vec::new();
    while answers.len() < count {
        let frame = replies.message().await.unwrap().unwrap();
        answers.extend(frame.responses.into_iter().map(|it| it.response.unwrap()));
    }
    answers
}

/// The leader of three nodes, whose others are stopped: a write takes all the time that it has.
async fn alone(limits: Limits) -> (Cluster, u64) {
    let limits = Limits { request_timeout: Duration::from_secs(1), ..limits };
    let mut cluster = Cluster::start_with_limits(3, Kind::Memory, limits).await;
    let leader = cluster.leader().await;
    let mut client = cluster.client(leader);
    eventually("a write is in time", async || client.put("large", vec![7; LARGE]).await.ok()).await;
    for node in cluster.nodes().filter(|node| *node != leader).collect::<Vec<_>>() {
        cluster.stop(node).await;
    }
    (cluster, leader)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_does_not_read_does_not_block_others() {
    let limits = Limits { concurrent_requests_max: 64, ..Limits::STANDARD };
    let (cluster, leader) = alone(limits).await;
    // The large replies fill what the client lets the node send.
    let requests = (0..8).map(|id| get(id, "large")).chain((8..64).map(put)).collect();
    let unread = send(cluster.channel(leader).await, requests).await;
    eventually("another client has all places", async || {
        let requests = (0..64).map(|id| get(id, "small")).collect();
        let answers = read(send(cluster.channel(leader).await, requests).await, 64).await;
        answers.iter().all(|answer| matches!(answer, Response::Get(_))).then_some(())
    })
    .await;
    drop(unread);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frame_with_more_requests_than_its_stream_may_have_takes_no_more_places() {
    let limits =
        Limits { concurrent_requests_max: 16, pipeline_requests_max: 8, ..Limits::STANDARD };
    let (cluster, leader) = alone(limits).await;
    let replies = send(cluster.channel(leader).await, (0..100).map(put).collect()).await;
    let kinds: Vec<ErrorKind> = read(replies, 100)
        .await
        .into_iter()
        .map(|response| match response {
            Response::Error(error) => error.detail.unwrap().kind(),
            other => panic!("{other:?}"),
        })
        .collect();
    assert!(!kinds.contains(&ErrorKind::Busy), "{kinds:?}");
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_reads_gets_everything_however_much_it_is() {
    let limits = Limits { request_timeout: Duration::from_secs(20), ..Limits::STANDARD };
    let cluster = Cluster::start_with_limits(1, Kind::Memory, limits).await;
    cluster.client(1).put("large", vec![7; LARGE]).await.unwrap();
    let replies =
        send(cluster.channel(1).await, (0..300).map(|id| get(id, "large")).collect()).await;
    for answer in read(replies, 300).await {
        let Response::Get(answer) = answer else { panic!("{answer:?}") };
        assert_eq!(answer.found.unwrap().value.len(), LARGE);
    }
}

#[cfg(feature = "rocksdb")]
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn unread_replies_take_little_memory() {
    let directory = tempfile::tempdir().unwrap();
    let data = format!("--data={}", directory.path().display());
    let (process, address) = Process::start(&["--storage=rocksdb", &data]);
    let mut other =
        proto::client::Client::new(vec![address.clone()], crate::timeouts::client_options());
    eventually("the node leads", async || other.put("large", vec![7; LARGE]).await.ok()).await;
    let before = process.memory();
    let unread =
        send(connect(&address).await, (0..1_000).map(|id| get(id, "large")).collect()).await;
    // Reads are answered in their order, so that those of the others come before these.
    for _ in 0..10 {
        other.get("large").await.unwrap();
    }
    let after = process.memory();
    assert!(after < before + (300 << 20), "from {before} to {after} bytes");
    drop(unread);
}
