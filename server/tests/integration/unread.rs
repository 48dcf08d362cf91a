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
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_stream::StreamExt as _;
use tonic::Streaming;
use tonic::transport::Channel;

use crate::cluster::{Cluster, Kind};
use crate::eventually::eventually;
use crate::http::{ask, with_http};
#[cfg(feature = "rocksdb")]
use crate::overload::Process;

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
        send(cluster.channel(1).await, (0..150).map(|id| get(id, "large")).collect()).await;
    for answer in read(replies, 150).await {
        let Response::Get(answer) = answer else { panic!("{answer:?}") };
        assert_eq!(answer.found.unwrap().value.len(), LARGE);
    }
    let client = KvClient::new(cluster.channel(1).await);
    let calls = (0..150).map(async |_| {
        let get =
            GetRequest { context: Some(RequestContext::default()), key: "large".into(), mode: 0 };
        client.clone().get(get).await.unwrap().into_inner().found.unwrap().value.len()
    });
    assert_eq!(futures_util::future::join_all(calls).await, [LARGE; 150]);
}

/// Sends calls on a connection that takes only the first bytes of each reply. Returns when all
/// replies have begun, or the node has closed the connection.
#[cfg(feature = "rocksdb")]
async fn stall(address: &str, method: &str, calls: usize, message: &[u8]) -> impl Sized + use<> {
    use tonic::codegen::{Service as _, http};

    let endpoint = Channel::from_shared(format!("http://{address}")).unwrap();
    let mut channel = endpoint.initial_stream_window_size(64).connect().await.unwrap();
    let size = u32::try_from(message.len()).unwrap().to_be_bytes();
    let body = http_body_util::Full::new(bytes::Bytes::from([&[0], &size[..], message].concat()));
    let mut responses = Vec::new();
    for _ in 0..calls {
        let call = http::Request::post(format!("/breakwater.kv.v1.Kv/{method}"));
        std::future::poll_fn(|context| channel.poll_ready(context)).await.unwrap();
        responses.push(channel.call(call.body(tonic::body::Body::new(body.clone())).unwrap()));
    }
    (futures_util::future::join_all(responses).await, channel)
}

#[cfg(feature = "rocksdb")]
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn unread_replies_of_every_kind_take_little_memory_and_give_way_to_other_clients() {
    use prost::Message;
    use proto::kv::{
        ScanRequest, TxnGet, TxnOperation, TxnRequest, WatchRequest, txn_operation::Operation,
    };

    let directory = tempfile::tempdir().unwrap();
    let data = format!("--data={}", directory.path().display());
    let flags = ["--mode=single", "--set=limits.request-timeout=\"500ms\"", &data];
    let (process, address) = Process::start(&flags).await;
    let mut other =
        proto::client::Client::new(vec![address.clone()], crate::timeouts::client_options());
    eventually("the node leads", async || other.put("large", vec![7; LARGE]).await.ok()).await;
    let context = Some(RequestContext::default());
    let key = bytes::Bytes::from("large");
    let step = TxnOperation { operation: Some(Operation::Get(TxnGet { key: key.clone() })) };
    let txn = TxnRequest { context, then: vec![step; 30], ..TxnRequest::default() };
    let watch = WatchRequest { context, start_revision: 1, ..WatchRequest::default() };
    let frame = PipelineRequest { requests: (0..10).map(|id| get(id, "large")).collect() };
    let mut unread = Vec::new();
    // Each load alone asks for more than the limit below.
    for (method, calls, message) in [
        ("Txn", 20, txn.encode_to_vec()),
        ("Get", 500, GetRequest { context, key, mode: 0 }.encode_to_vec()),
        ("Scan", 500, ScanRequest { context, ..ScanRequest::default() }.encode_to_vec()),
        ("Watch", 500, watch.encode_to_vec()),
        ("Pipeline", 50, frame.encode_to_vec()),
    ] {
        unread.push(stall(&address, method, calls, &message).await);
    }
    eventually("another client gets a large reply", async || other.get("large").await.ok()).await;
    let peak = process.peak_memory();
    assert!(peak < 450 << 20, "{peak} bytes");
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn connections_that_have_taken_all_room_are_closed() {
    let limits = Limits { request_timeout: Duration::from_millis(500), ..Limits::STANDARD };
    let cluster = Cluster::start_with(1, Kind::Memory, |config| {
        with_http(server::ServerConfig { limits, ..config })
    })
    .await;
    cluster.client(1).put("large", vec![1; LARGE]).await.unwrap();
    let address = cluster.server(1).http_address().unwrap();
    let mut stalled = Vec::new();
    // In JSON each byte of this value takes six.
    while stalled.last().is_none_or(|(_, status)| status != b"HTTP/1.1 429") {
        let open = cluster.server(1).metrics().connections.get();
        assert!(open < 50, "300 MB of replies are waiting");
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET /v1/kv/large HTTP/1.1\r\nHost: test\r\n\r\n").await.unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).await.unwrap();
        stalled.push((stream, status));
    }
    assert_eq!(ask(address, "PUT /v1/kv/small", b"v").await.status, 200);
    eventually("there is room again", async || {
        (ask(address, "GET /v1/kv/large?raw=true", b"").await.status == 200).then_some(())
    })
    .await;
}
