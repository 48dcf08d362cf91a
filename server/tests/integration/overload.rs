//! Four times as many requests as a node takes at once: the others are refused, and those that it
//! takes are served as fast as ever, in as much memory as ever.

use std::collections::BTreeMap;
use std::fs;
use std::process::{Child, Command};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use proto::client::{Client, ClientOptions, ErrorKind, Travel};
use proto::kv::kv_client::KvClient;
use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use proto::kv::{
    ErrorDetail, GetRequest, PipelineRequest, PipelinedRequest, PutRequest, ReadMode,
    RequestContext, WatchRequest,
};
use server::{Limits, ServerConfig};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};

use crate::cluster::{Cluster, Kind};
use crate::eventually::{DEADLINE, eventually};
use crate::founding::init;
use crate::http::{ask, with_http};
use crate::loopback::own_address;
use crate::timeouts::client_options;

/// Requests that the node takes at once.
const FIT: u64 = 64;
const OVERLOAD: usize = 4;
const KEYS: u64 = 100;
const VALUE_BYTES: usize = 1_024;
/// A request that is let in waits for those that were let in before it, never for those that are
/// refused. Each takes milliseconds.
const LATENCY_MAX: Duration = Duration::from_secs(1);
/// Memory may grow by this much between the two measurements. Four times the requests in flight are
/// 256 KiB; the rest is for the allocator.
const GROWTH_MAX: u64 = 32 << 20;

/// A node in a process of its own, so that its memory can be measured.
pub(crate) struct Process(Child);

impl Process {
    /// Starts a cluster of one node. Returns its address too.
    pub(crate) async fn start(flags: &[&str]) -> (Process, String) {
        let address = own_address().to_string();
        let mut command = Command::new(env!("CARGO_BIN_EXE_server"));
        command
            .args(["serve", "--node=1", "--tick=20ms"])
            .arg(format!("--peers=1={address}"))
            .args(flags)
            .env("RUST_LOG", "warn");
        let process = Process(command.spawn().unwrap());
        init(&address).await;
        (process, address)
    }

    /// Resident memory in bytes.
    pub(crate) fn memory(&self) -> u64 {
        self.status("VmRSS:")
    }

    /// The most resident memory that it has had.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn peak_memory(&self) -> u64 {
        self.status("VmHWM:")
    }

    fn status(&self, name: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.0.id())).unwrap();
        let line = status.lines().find(|line| line.starts_with(name)).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() << 10
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The clock for latencies.
#[derive(Clone, Copy)]
struct Clock(libc::clockid_t);

impl Clock {
    /// For a benchmark.
    const WALL: Clock = Clock(libc::CLOCK_MONOTONIC);

    /// The node's CPU time: the work that it does while a request waits, however busy the machine is.
    fn cpu_of(process: &Process) -> Clock {
        let mut id = 0;
        // SAFETY: the pointer is valid during the call.
        assert_eq!(
            unsafe { libc::clock_getcpuclockid(process.0.id().cast_signed(), &raw mut id) },
            0
        );
        Clock(id)
    }

    fn now(self) -> Duration {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the pointer is valid during the call.
        assert_eq!(unsafe { libc::clock_gettime(self.0, &raw mut time) }, 0);
        Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
    }
}

#[derive(Debug, Default)]
struct Measured {
    /// Latencies of the admitted requests.
    latencies: Vec<Duration>,
    refused: usize,
}

impl Measured {
    /// The latencies must be sorted.
    fn p99(&self) -> Duration {
        self.latencies[self.latencies.len() * 99 / 100]
    }
}

/// A client that always has [`FIT`] requests in flight.
async fn press(channel: Channel, frame_count: usize, clock: Clock) -> Measured {
    let (frames, stream) = mpsc::channel(1);
    let mut client = KvClient::new(channel);
    let mut replies = client.pipeline(ReceiverStream::new(stream)).await.unwrap().into_inner();
    let mut measured = Measured::default();
    for _ in 0..frame_count {
        let requests = (0..FIT).map(put).collect();
        let sent = clock.now();
        frames.send(PipelineRequest { requests }).await.unwrap();
        let mut missing = FIT as usize;
        while missing > 0 {
            let frame = replies.message().await.unwrap().unwrap();
            missing -= frame.responses.len();
            for reply in frame.responses {
                match reply.response.unwrap() {
                    Response::Put(_) => measured.latencies.push(clock.now().saturating_sub(sent)),
                    Response::Error(error) => {
                        let detail = error.detail.unwrap();
                        assert_eq!((detail.kind(), detail.indefinite), (ErrorKind::Busy, false));
                        assert_eq!(detail.limit, "requests-in-flight");
                        assert!(detail.limit_max == FIT && detail.limit_asked > FIT, "{detail:?}");
                        measured.refused += 1;
                    }
                    other => panic!("{other:?}"),
                }
            }
        }
    }
    measured
}

fn put(id: u64) -> PipelinedRequest {
    let put = PutRequest {
        context: Some(RequestContext::default()),
        key: (id % KEYS).to_string().into(),
        value: vec![7; VALUE_BYTES].into(),
        ..PutRequest::default()
    };
    PipelinedRequest { id, timeout_ms: 0, request: Some(Request::Put(put)) }
}

pub(crate) async fn connect(address: &str) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    eventually("the node takes connections", async || endpoint.connect().await.ok()).await
}

async fn measure(address: &str, clients: usize, frame_count: usize, clock: Clock) -> Measured {
    let mut tasks = JoinSet::new();
    for _ in 0..clients {
        tasks.spawn(press(connect(address).await, frame_count, clock));
    }
    let mut all = Measured::default();
    for measured in tasks.join_all().await {
        all.latencies.extend(measured.latencies);
        all.refused += measured.refused;
    }
    all.latencies.sort_unstable();
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn admitted_requests_are_served_in_time_and_memory_is_limited() {
    overload(30, Clock::cpu_of).await;
}

#[test_tiers::tier(full)]
#[tokio::test(flavor = "multi_thread")]
async fn admitted_requests_are_served_in_time_and_memory_is_limited_at_full_size() {
    overload(100, |_| Clock::WALL).await;
}

async fn overload(frame_count: usize, clock_of: fn(&Process) -> Clock) {
    let fit = format!("--set=limits.concurrent-requests={FIT}");
    // So that what the log keeps is the same in both measurements.
    let log = ["--snapshot-entries=1000", "--set=limits.pipeline-requests=1024"];
    let flags = ["--storage=memory", "--set=limits.request-timeout=30s", &fit];
    let (process, address) = Process::start(&[&flags[..], &log[..]].concat()).await;
    let mut admin = Client::new(vec![address.clone()], client_options());
    eventually("the node leads", async || admin.put("k", "v").await.ok()).await;

    let clock = clock_of(&process);
    let fits = measure(&address, 1, frame_count, clock).await;
    assert_eq!((fits.refused, fits.latencies.len()), (0, frame_count * FIT as usize));
    let before = process.memory();
    let over = measure(&address, OVERLOAD, frame_count, clock).await;
    let after = process.memory();
    assert!(over.refused > 0, "there was no overload");
    assert_eq!(over.refused + over.latencies.len(), OVERLOAD * frame_count * FIT as usize);
    assert!(over.p99() < LATENCY_MAX, "{:?}", over.p99());
    assert!(after < before + GROWTH_MAX, "from {before} to {after} bytes");
    // After the overload no request is refused.
    let again = measure(&address, 1, frame_count, clock).await;
    assert_eq!(again.refused, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn large_writes_are_refused_by_their_bytes_and_small_requests_are_not() {
    const PUTS: usize = 100;
    let limits = Limits { request_timeout: Duration::from_secs(30), ..Limits::STANDARD };
    let configure = |config| ServerConfig { limits, ..with_http(config) };
    let mut cluster = Cluster::start_with(2, Kind::Memory, configure).await;
    let leader = cluster.leader().await;
    // Without a majority, the writes stay in the node for seconds.
    cluster.stop(cluster.follower().await).await;
    let value = Bytes::from(vec![7; 1 << 20]);
    let mut puts = JoinSet::new();
    for number in 0..PUTS {
        let travel = [Travel::Unary, Travel::Pipelined][number % 2];
        let options = ClientOptions {
            travel,
            connect_timeout: DEADLINE,
            ..ClientOptions::single_attempt(DEADLINE)
        };
        let mut client = Client::new(vec![cluster.address(leader)], options);
        let value = value.clone();
        puts.spawn(async move {
            // On a busy machine, a connection may be lost before the refusal arrives.
            let deadline = tokio::time::Instant::now() + DEADLINE;
            loop {
                let error = client.put(number.to_string(), value.clone()).await.unwrap_err();
                if error.failure().kind.is_some() || tokio::time::Instant::now() > deadline {
                    return error;
                }
            }
        });
    }
    let first = puts.join_next().await.unwrap().unwrap();
    assert_eq!((first.failure().kind, first.is_indefinite()), (Some(ErrorKind::Busy), false));
    let http = cluster.server(leader).http_address().unwrap();
    ask(http, "PUT /v1/kv/k", &[&value[..], &value[..]].concat()).await.fails(429, "BUSY");
    let small = GetRequest {
        context: Some(RequestContext::default()),
        key: "k".into(),
        mode: ReadMode::Local.into(),
    };
    KvClient::new(cluster.channel(leader).await).get(small).await.unwrap();
    assert!(cluster.server(leader).metrics().limit_hits("waiting-bytes") > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn large_writes_that_wait_for_their_turn_keep_their_order_on_a_pipeline() {
    const PUTS: u64 = 40;
    let limits = Limits { request_timeout: Duration::from_secs(60), ..Limits::STANDARD };
    let cluster = Cluster::start_with_limits(1, Kind::Memory, limits).await;
    let frames = (0..PUTS).map(|id| {
        let mut request = put(id);
        if let Some(Request::Put(put)) = &mut request.request {
            put.value = vec![7; if id % 4 == 0 { 1 } else { 1 << 20 }].into();
        }
        PipelineRequest { requests: vec![request] }
    });
    let mut client = KvClient::new(cluster.channel(1).await);
    let mut replies = client.pipeline(tokio_stream::iter(frames)).await.unwrap().into_inner();
    let mut revisions = BTreeMap::new();
    while let Some(frame) = replies.message().await.unwrap() {
        for reply in frame.responses {
            let Some(Response::Put(put)) = reply.response else { panic!("{reply:?}") };
            revisions.insert(reply.id, put.header.unwrap().revision);
        }
    }
    assert_eq!(revisions.len(), PUTS as usize);
    assert!(revisions.values().is_sorted(), "{revisions:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_over_the_limit_are_refused_and_say_so() {
    let limits = Limits { watches_max: 2, ..Limits::STANDARD };
    let cluster = Cluster::start_with_limits(1, Kind::Memory, limits).await;
    let mut client = KvClient::new(cluster.channel(1).await);
    let request =
        WatchRequest { context: Some(RequestContext::default()), ..WatchRequest::default() };
    let first = client.watch(request.clone()).await.unwrap();
    let _second = client.watch(request.clone()).await.unwrap();
    let status = client.watch(request.clone()).await.unwrap_err();
    let detail = ErrorDetail::decode(status.details()).unwrap();
    assert_eq!((detail.kind(), detail.limit.as_str()), (ErrorKind::LimitExceeded, "watches"));
    assert_eq!((detail.limit_max, detail.limit_asked), (2, 3));
    // A closed connection frees its slot.
    drop(first);
    eventually("there is room again", async || client.watch(request.clone()).await.ok()).await;
}
