//! Every route, on every port, with every role and without a token.
//!
//! The gRPC methods and the operations of a pipeline come from the descriptors, so a new one is
//! walked too. It must need the role admin until the tables of this file list it.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use prost::Message;
use proto::kv::kv_client::KvClient;
use proto::kv::pipelined_response::Response;
use proto::kv::{ErrorKind, PipelineRequest, PipelinedRequest};
use server::config::{SecurityConfig, StorageKind};
use server::types::GroupId;
use server::{Listeners, Server, ServerConfig, Settings};
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use crate::eventually::eventually;
use crate::http::{ask, with_http};
use crate::timeouts::ELECTION_TICKS;

/// The credentials that a route needs, and those that a caller has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Anonymous,
    Read,
    Write,
    Admin,
    Peer,
}

const CALLERS: [(Option<&str>, Role); 6] = [
    (None, Role::Anonymous),
    (Some("unknown-token"), Role::Anonymous),
    (Some("reader-token"), Role::Read),
    (Some("writer-token"), Role::Write),
    (Some("admin-token"), Role::Admin),
    (Some("cluster-token"), Role::Peer),
];

const READS: [&str; 8] = [
    "Kv/Get",
    "Kv/Scan",
    "Kv/Watch",
    "Kv/Pipeline",
    "Admin/Status",
    "Admin/ListMembers",
    "Admin/ListGroups",
    "ServerReflection/ServerReflectionInfo",
];

const WRITES: [&str; 11] = [
    "Kv/OpenSession",
    "Kv/Put",
    "Kv/Delete",
    "Kv/CompareAndSet",
    "Kv/Append",
    "Kv/Txn",
    "Kv/GrantLease",
    "Kv/KeepAlive",
    "Kv/RevokeLease",
    "Kv/Lock",
    "Kv/Unlock",
];

const HTTP_ROUTES: [(&str, Role); 10] = [
    ("GET /healthz", Role::Anonymous),
    ("GET /readyz", Role::Anonymous),
    ("GET /metrics", Role::Read),
    ("GET /v1/status", Role::Read),
    ("GET /v1/kv", Role::Read),
    ("GET /v1/kv/", Role::Read),
    ("GET /v1/kv/a/b", Role::Read),
    ("PUT /v1/kv/", Role::Write),
    ("PUT /v1/kv/a/b", Role::Write),
    ("DELETE /v1/kv/a/b", Role::Write),
];

/// The parts of `google/protobuf/descriptor.proto` that name the methods and their requests.
#[derive(Message)]
struct FileSet {
    #[prost(message, repeated, tag = "1")]
    files: Vec<File>,
}

#[derive(Message)]
struct File {
    #[prost(string, tag = "2")]
    package: String,
    #[prost(message, repeated, tag = "4")]
    messages: Vec<MessageType>,
    #[prost(message, repeated, tag = "6")]
    services: Vec<ServiceType>,
}

#[derive(Message)]
struct MessageType {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    fields: Vec<Field>,
}

#[derive(Message)]
struct Field {
    #[prost(uint32, tag = "3")]
    number: u32,
    #[prost(string, tag = "6")]
    type_name: String,
}

#[derive(Message)]
struct ServiceType {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    methods: Vec<MethodType>,
}

#[derive(Message)]
struct MethodType {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    input_type: String,
}

struct Method {
    path: String,
    input_type: String,
    needs: Role,
}

fn files() -> Vec<File> {
    let sets = [
        proto::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    sets.into_iter().flat_map(|set| FileSet::decode(set).unwrap().files).collect()
}

fn methods() -> Vec<Method> {
    let mut methods = Vec::new();
    for File { package, services, .. } in files() {
        for service in services {
            for method in service.methods {
                let name = format!("{}/{}", service.name, method.name);
                let needs = match package.as_str() {
                    "grpc.health.v1" => Role::Anonymous,
                    "breakwater.raft.v1" => Role::Peer,
                    _ if READS.contains(&name.as_str()) => Role::Read,
                    _ if WRITES.contains(&name.as_str()) => Role::Write,
                    _ => Role::Admin,
                };
                let path = format!("/{package}.{name}");
                methods.push(Method { path, input_type: method.input_type, needs });
            }
        }
    }
    assert!(methods.len() > READS.len() + WRITES.len());
    methods
}

/// An empty request of each kind that a pipeline takes, with the role that its method needs.
fn operations() -> Vec<(PipelinedRequest, Role)> {
    let methods = methods();
    let mut messages = files().into_iter().flat_map(|file| file.messages);
    let pipelined = messages.find(|message| message.name == "PipelinedRequest").unwrap();
    let fields = pipelined.fields.into_iter().filter(|field| !field.type_name.is_empty());
    let operation = |field: Field| {
        let mut encoded = Vec::new();
        prost::encoding::bytes::encode(field.number, &Bytes::new(), &mut encoded);
        let method = methods.iter().find(|method| method.input_type == field.type_name);
        let needs = method.map_or(Role::Admin, |method| method.needs);
        (PipelinedRequest::decode(&encoded[..]).unwrap(), needs)
    };
    let operations: Vec<_> = fields.map(operation).collect();
    assert!(operations.len() > WRITES.len());
    operations
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerPort {
    Shared,
    Own,
}

/// The callers that a port knows.
#[derive(Debug, Clone, Copy)]
struct Port {
    address: SocketAddr,
    has_clients: bool,
    has_peers: bool,
}

impl Port {
    fn admits(self, caller: Role, needs: Role) -> bool {
        let is_known = if caller == Role::Peer { self.has_peers } else { self.has_clients };
        needs == Role::Anonymous || (is_known && caller >= needs)
    }
}

/// Calls a method with a message that cannot be decoded, so that it has no effect if it is
/// admitted.
async fn is_call_admitted(channel: &mut Channel, path: &str, token: Option<&str>) -> bool {
    let mut request = http::Request::post(path).header("content-type", "application/grpc");
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let body = Body::new(Full::new(Bytes::from_static(b"\0\0\0\0\x01\xff")));
    std::future::poll_fn(|context| channel.poll_ready(context)).await.unwrap();
    let answer = channel.call(request.body(body).unwrap()).await.unwrap();
    let code = Status::from_header_map(answer.headers()).map(|status| status.code());
    !matches!(code, Some(Code::Unauthenticated | Code::PermissionDenied))
}

async fn is_operation_admitted(
    channel: &Channel,
    operation: PipelinedRequest,
    token: Option<&str>,
) -> bool {
    let frame = PipelineRequest { requests: vec![operation] };
    let mut request = Request::new(tokio_stream::iter([frame]));
    if let Some(token) = token {
        request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    }
    let mut replies = match KvClient::new(channel.clone()).pipeline(request).await {
        Ok(replies) => replies.into_inner(),
        Err(status) => {
            std::assert_matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied);
            return false;
        }
    };
    let mut frame = replies.message().await.unwrap().unwrap();
    match frame.responses.remove(0).response.unwrap() {
        Response::Error(error) => error.detail.unwrap().kind() != ErrorKind::PermissionDenied,
        _ => true,
    }
}

async fn walk_grpc(port: Port) {
    let endpoint = Channel::from_shared(format!("http://{}", port.address)).unwrap();
    let methods = methods();
    let operations = operations();
    for (token, role) in CALLERS {
        let mut channel = endpoint.connect().await.unwrap();
        for Method { path, needs, .. } in &methods {
            let is_admitted = is_call_admitted(&mut channel, path, token).await;
            assert_eq!(is_admitted, port.admits(role, *needs), "{path}, {token:?}, {port:?}");
        }
        for (operation, needs) in &operations {
            let is_admitted = is_operation_admitted(&channel, operation.clone(), token).await;
            let expected = port.admits(role, *needs);
            assert_eq!(is_admitted, expected, "{operation:?}, {token:?}, {port:?}");
        }
    }
}

async fn walk_http(address: SocketAddr) {
    let port = Port { address, has_clients: true, has_peers: false };
    let heads = HTTP_ROUTES.iter().filter_map(|(route, needs)| {
        Some((format!("HEAD {}", route.strip_prefix("GET ")?), *needs))
    });
    let routes = HTTP_ROUTES.iter().map(|(route, needs)| ((*route).to_owned(), *needs));
    for (route, needs) in routes.chain(heads) {
        for (token, role) in CALLERS {
            let header = token.map(|token| format!("\nAuthorization: Bearer {token}"));
            let head = format!("{route}{}", header.unwrap_or_default());
            let status = ask(address, &head, b"").await.status;
            assert_eq!(![401, 403].contains(&status), port.admits(role, needs), "{head}: {status}");
        }
    }
}

/// Walks all ports of all nodes. Only a cluster of several nodes gets a token for its peers.
async fn walk(nodes: u64, peer_port: PeerPort) {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    };
    let has_peers = nodes > 1;
    let security = SecurityConfig {
        tokens: Some(file("tokens", "reader-token read\nwriter-token write\nadmin-token admin")),
        cluster_token: has_peers.then(|| file("cluster", "cluster-token")),
        ..SecurityConfig::default()
    };
    let bind = || TcpListener::bind("127.0.0.1:0").unwrap();
    let address = |listener: &TcpListener| listener.local_addr().unwrap();
    let listeners = |_| {
        let peers = (peer_port == PeerPort::Own).then(bind);
        Listeners { clients: bind(), peers, http: Some(bind()) }
    };
    let listeners: Vec<Listeners> = (0..nodes).map(listeners).collect();
    let peer = |(node, listeners): (u64, &Listeners)| {
        let listener = listeners.peers.as_ref().unwrap_or(&listeners.clients);
        (node.to_string(), address(listener).to_string())
    };
    let peers: BTreeMap<String, String> = (1..).zip(&listeners).map(peer).collect();
    let mut servers = Vec::new();
    let mut ports = Vec::new();
    for (node, listeners) in (1..).zip(listeners) {
        let listen = address(&listeners.clients);
        let peer_listen = listeners.peers.as_ref().map(address);
        let is_shared = peer_listen.is_none();
        ports.push(Port { address: listen, has_clients: true, has_peers: has_peers && is_shared });
        ports.extend(peer_listen.map(|address| Port { address, has_clients: false, has_peers }));
        let settings = Settings {
            node: Some(node),
            listen: Some(listen),
            peer_listen,
            peers: peers.clone(),
            storage: StorageKind::Memory,
            ..Settings::default()
        };
        let config = ServerConfig {
            security: security.clone(),
            tick: Duration::from_millis(20),
            election_ticks: ELECTION_TICKS,
            ..with_http(settings.resolve().unwrap())
        };
        servers.push(Server::start_with(config, listeners).await.unwrap());
    }
    if let [alone] = &servers[..] {
        alone.init().await.unwrap();
    }
    for server in &servers {
        eventually("there is a leader", async || server.node().leadership(GroupId(0))?.leader)
            .await;
        walk_http(server.http_address().unwrap()).await;
    }
    for port in ports {
        walk_grpc(port).await;
    }
}

/// One of the two nodes forwards the operations that it admits.
#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn every_route_on_every_port_needs_its_role() {
    walk(2, PeerPort::Shared).await;
    walk(2, PeerPort::Own).await;
}

#[test_tiers::tier(ci)]
#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_without_credentials_for_peers_admits_no_peer() {
    walk(1, PeerPort::Shared).await;
    walk(1, PeerPort::Own).await;
}
