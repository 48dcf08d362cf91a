//! Limits on connections, and clients that hold connections without using them.

use std::net::SocketAddr;
use std::time::Duration;

use server::{Limits, ServerConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::cluster::{Cluster, Kind};
use crate::eventually::{DEADLINE, eventually};
use crate::http::with_http;

fn with_connections(connections_max: usize) -> impl Fn(ServerConfig) -> ServerConfig {
    move |config| {
        let config = with_http(config);
        ServerConfig { limits: Limits { connections_max, ..config.limits }, ..config }
    }
}

/// Sends bytes, and returns the answer after the server has closed the connection.
async fn send(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let mut answer = Vec::new();
    // The server may have closed the connection already.
    let _ = stream.write_all(bytes).await;
    let _ = stream.read_to_end(&mut answer).await;
    answer
}

/// Keeps all connection slots of a port in use by clients that send one byte.
fn fill_slots(address: SocketAddr, count: usize) -> JoinSet<()> {
    let mut clients = JoinSet::new();
    for _ in 0..count {
        clients.spawn(async move {
            loop {
                send(address, b"P").await;
            }
        });
    }
    clients
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_request_is_timed_out() {
    let cluster = Cluster::start_with(1, Kind::Memory, with_connections(8)).await;
    let server = cluster.server(1);
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    let mut open = JoinSet::new();
    for (address, bytes) in [
        (server.address(), &b"P"[..]),
        (server.address(), preface),
        (server.http_address().unwrap(), b"G"),
        (server.http_address().unwrap(), b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n"),
    ] {
        open.spawn(async move { send(address, bytes).await });
    }
    tokio::time::timeout(DEADLINE, open.join_all()).await.expect("the connections are still open");
    eventually("no connection is left", async || {
        (server.metrics().connections.get() == 0).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_http_connection_is_closed() {
    let short = |config| {
        let config = with_connections(8)(config);
        let limits = Limits { http_idle_max: Duration::from_secs(2), ..config.limits };
        ServerConfig { limits, ..config }
    };
    let cluster = Cluster::start_with(1, Kind::Memory, short).await;
    let gateway = cluster.server(1).http_address().unwrap();
    let mut stream = TcpStream::connect(gateway).await.unwrap();
    let request = b"GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n";
    // Requests keep the connection open.
    for _ in 0..32 {
        stream.write_all(request).await.unwrap();
        assert!(stream.read(&mut [0; 1_024]).await.unwrap() > 0);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let end = tokio::time::timeout(DEADLINE, stream.read(&mut [0; 1_024])).await.unwrap();
    assert_eq!(end.unwrap_or(0), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_are_served_while_all_slots_are_taken() {
    let cluster = Cluster::start_with(1, Kind::Memory, with_connections(4)).await;
    let server = cluster.server(1);
    let (clients, gateway) = (server.address(), server.http_address().unwrap());
    let _idle_clients = (fill_slots(clients, 8), fill_slots(gateway, 8));
    let ask = async |path: &str| {
        let request =
            format!("GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n");
        String::from_utf8(send(gateway, request.as_bytes()).await).unwrap()
    };
    eventually("the server refuses clients", async || {
        let answer = ask("/v1/status").await;
        answer
            .starts_with("HTTP/1.1 503 ")
            .then(|| assert!(answer.contains("too many"), "{answer}"))
    })
    .await;
    for path in ["/healthz", "/readyz", "/metrics"] {
        // A probe is refused if this test gets no CPU between connecting and asking. Waiting for an
        // answer would prove nothing, because the idle clients lose their slots in the end.
        let mut answers: Vec<String> = Vec::new();
        while !answers.iter().any(|answer| answer.starts_with("HTTP/1.1 200 ")) {
            assert!(answers.len() < 3, "{path}: {answers:?}");
            answers.push(ask(path).await);
        }
    }
    eventually("the server refuses gRPC clients", async || {
        let refused = cluster.impatient_client(1).get("k").await.err()?.to_string();
        refused.contains("too many connections").then_some(())
    })
    .await;
    let mut health = HealthClient::new(cluster.channel(1).await);
    eventually("the health check reports that the node serves", async || {
        let service = String::new();
        let answer = health.check(HealthCheckRequest { service }).await.unwrap().into_inner();
        (answer.status == i32::from(ServingStatus::Serving)).then_some(())
    })
    .await;
}

/// Peers share the clients' port here.
#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread")]
async fn peers_connect_while_all_slots_are_taken() {
    let mut cluster = Cluster::start_with(3, Kind::Rocksdb, with_connections(4)).await;
    cluster.stop(3).await;
    let _idle_clients = [1, 2].map(|node| fill_slots(cluster.server(node).address(), 8));
    for node in [1, 2] {
        eventually("the server refuses clients", async || {
            cluster.impatient_client(node).get("k").await.err()
        })
        .await;
    }
    cluster.restart(3).await;
    // The third node's own port is free, but the write needs the others.
    let mut client = cluster.client(3);
    eventually("the node is back among its peers", async || client.put("k", "v").await.ok()).await;
}

/// The operating system closes connections whose other side has vanished.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn sockets_have_a_keep_alive_timer() {
    let cluster = Cluster::start_with(1, Kind::Memory, with_connections(8)).await;
    let server = cluster.server(1);
    for address in [server.address(), server.http_address().unwrap()] {
        let stream = TcpStream::connect(address).await.unwrap();
        let ports = [address.port(), stream.local_addr().unwrap().port()];
        let [here, there] = ports.map(|port| format!(":{port:04X}"));
        eventually("the timer runs", async || {
            // local address, remote address, state, queues, timer:when
            let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
            let fields = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
            let mut own = fields.filter(|it| it[1].ends_with(&here) && it[2].ends_with(&there));
            own.next().filter(|it| it[5].starts_with("02:")).map(drop)
        })
        .await;
    }
}
