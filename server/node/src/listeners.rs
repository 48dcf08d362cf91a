//! The ports of a server: listening sockets, TLS, access control and the services behind them.
//!
//! ```text
//! clients ──Acceptor──GrpcMiddleware──> Kv, Admin, health, reflection ─┐
//! peers ────Acceptor──GrpcMiddleware──> Kv, Admin, Peer ───────────────┼──> Api ──> node
//! HTTP ─────Acceptor──Gateway──> /v1, /healthz, /metrics ──────────────┘
//! ```
//!
//! Peers use the clients' port unless they have a port of their own.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use server_core::types::NodeId;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tonic::service::Routes;

use crate::api::{AdminService, Api, Gateway, GatewayConfig, GrpcMiddleware, KvService, Readiness};
use crate::config::{Limits, ServerConfig};
use crate::error::ServerError;
use crate::metrics::Metrics;
use crate::open_files;
use crate::resharding::GroupsService;
use crate::security::{
    Acceptor, Anonymous, ConnectionHandle, Guard, Incoming, PeerTls, Port, Protocol, RefusalLog,
    Reload, Secret, ServerTls, Tokens, follow_files,
};
use crate::transport::{Advertised, Directory, PeerCredentials, PeerService};

/// Interval of HTTP/2 pings on an idle connection. A connection whose ping stays unanswered for the
/// timeout is closed.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(4);
/// HTTP/2 flow-control window of a stream: bytes that may be in flight unacknowledged.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;

/// Listening sockets, on ports that the operating system may have chosen.
#[derive(Debug)]
pub struct Listeners {
    /// The clients' socket. Peers use it too if `peers` is none.
    pub clients: TcpListener,
    /// The peers' socket, if the configuration has one.
    pub peers: Option<TcpListener>,
    /// The socket for HTTP, if the configuration has one.
    pub http: Option<TcpListener>,
}

impl Listeners {
    /// Binds the configured addresses.
    pub fn bind(config: &ServerConfig) -> Result<Listeners, ServerError> {
        Listeners::with_clients(bind(config.listen)?, config)
    }

    /// Binds the configured addresses of peers and HTTP, and takes a socket for clients that is
    /// bound already.
    pub fn with_clients(
        clients: TcpListener,
        config: &ServerConfig,
    ) -> Result<Listeners, ServerError> {
        let http = config.http.as_ref().map(|http| http.listen);
        Ok(Listeners {
            clients,
            peers: config.peer_listen.map(bind).transpose()?,
            http: http.map(bind).transpose()?,
        })
    }
}

/// Reloads `files` in the background whenever they change on disk.
fn watched<T: Reload>(files: T) -> Arc<T> {
    let files = Arc::new(files);
    tokio::spawn(follow_files(Arc::downgrade(&files)));
    files
}

fn bind(address: SocketAddr) -> Result<TcpListener, ServerError> {
    TcpListener::bind(address).map_err(|source| ServerError::Listen { address, source })
}

/// TLS, tokens, metrics and the refusal log that all ports share.
#[derive(Clone)]
pub(crate) struct Access {
    pub metrics: Arc<Metrics>,
    pub(crate) refusals: Arc<RefusalLog>,
    pub(crate) credentials: PeerCredentials,
    guard: Arc<Guard>,
    client_tls: Option<Arc<ServerTls>>,
    http_tls: Option<Arc<ServerTls>>,
    peer_tls: Option<Arc<ServerTls>>,
}

impl Access {
    /// Reads certificates, keys and tokens, and reloads them when their files change. Must be
    /// called on a tokio runtime.
    pub(crate) fn load(config: &ServerConfig) -> Result<Access, ServerError> {
        let security = &config.security;
        let metrics = Arc::new(Metrics::default());
        let refusals = Arc::new(RefusalLog::default());
        let tokens = security.tokens.as_deref().map(Tokens::load).transpose()?.map(watched);
        let token = security.cluster_token.as_deref().map(Secret::load).transpose()?;
        let tls = |files: &Option<_>, protocols, anonymous| {
            let tls = files
                .as_ref()
                .map(|files| ServerTls::load_with(files, protocols, anonymous))
                .transpose();
            Ok::<_, ServerError>(tls?.map(watched))
        };
        let peer_tls = security.peer_tls.as_ref().map(PeerTls::load).transpose()?.map(watched);
        let mut guard =
            Guard::new(tokens, token.clone(), Arc::clone(&metrics), Arc::clone(&refusals));
        if !config.admits_peers() {
            guard = guard.without_peers();
            if config.peer_listen.is_some() {
                tracing::warn!(
                    "the port for peers refuses all requests: clients must authenticate, and peers \
                     have neither security.peer-tls nor security.cluster-token-file"
                );
            }
        }
        Ok(Access {
            credentials: PeerCredentials::new(peer_tls, token.as_ref()),
            client_tls: tls(&security.client_tls, &[b"h2"], Anonymous::Refused)?,
            http_tls: tls(
                &security.client_tls,
                &[b"h2", b"http/1.1"],
                Anonymous::HealthChecksOnly,
            )?,
            peer_tls: tls(&security.peer_tls, &[b"h2"], Anonymous::Refused)?,
            guard: Arc::new(guard),
            metrics,
            refusals,
        })
    }

    fn acceptor(
        &self,
        limits: &Limits,
        protocol: Protocol,
        tls: Option<&Arc<ServerTls>>,
    ) -> Acceptor {
        Acceptor {
            connections_max: limits.connections_max,
            idle_max: (protocol == Protocol::Http).then_some(limits.http_idle_max),
            protocol,
            tls: tls.cloned(),
            metrics: Arc::clone(&self.metrics),
            log: Arc::clone(&self.refusals),
        }
    }
}

/// The open ports.
pub(crate) struct Ports {
    pub(crate) client_address: SocketAddr,
    pub(crate) peer_address: Option<SocketAddr>,
    pub(crate) http_address: Option<SocketAddr>,
    clients: Incoming,
    peers: Option<Incoming>,
    http: Option<Incoming>,
}

impl Ports {
    /// Starts to accept connections. They wait until [`Ports::serve`] is called.
    pub(crate) fn open(
        listeners: Listeners,
        config: &ServerConfig,
        access: &Access,
    ) -> Result<Ports, ServerError> {
        let ports =
            1 + usize::from(listeners.peers.is_some()) + usize::from(listeners.http.is_some());
        let connections_max = open_files::connections_max(config.limits.connections_max, ports);
        let limits = &Limits { connections_max, ..config.limits };
        let open = |listener: TcpListener, protocol, tls: Option<&Arc<ServerTls>>| {
            let address = listener.local_addr().unwrap_or(config.listen);
            let opened = listener
                .set_nonblocking(true)
                .and_then(|()| tokio::net::TcpListener::from_std(listener))
                .and_then(|listener| access.acceptor(limits, protocol, tls).open(listener));
            let opened = opened.map_err(|source| ServerError::Listen { address, source })?;
            Ok::<_, ServerError>((address, opened))
        };
        let (client_address, clients) =
            open(listeners.clients, Protocol::Grpc, access.client_tls.as_ref())?;
        let peers = listeners.peers.map(|it| open(it, Protocol::Grpc, access.peer_tls.as_ref()));
        let peers = peers.transpose()?;
        let http = listeners.http.map(|it| open(it, Protocol::Http, access.http_tls.as_ref()));
        let http = http.transpose()?;
        let (peer_address, peers) = peers.unzip();
        let (http_address, http) = http.unzip();
        Ok(Ports { client_address, peer_address, http_address, clients, peers, http })
    }

    /// The addresses that clients are told to use for this node. A port that the operating system
    /// chose replaces the configured port 0.
    pub(crate) fn advertised_addresses(&self, config: &ServerConfig) -> Advertised {
        let chosen = |text: &str, configured: SocketAddr, actual: SocketAddr| {
            let is_chosen = configured.port() == 0 && text == configured.to_string();
            if is_chosen { actual.to_string() } else { text.to_owned() }
        };
        let http = config.http.as_ref().zip(self.http_address);
        Advertised {
            client: chosen(&config.advertise, config.listen, self.client_address),
            http: http
                .map_or_default(|(http, actual)| chosen(&http.advertise, http.listen, actual)),
        }
    }

    /// Serves all ports until `served.stops` says so. Returns one task for each port.
    pub(crate) fn serve(
        self,
        config: &ServerConfig,
        access: &Access,
        served: Served,
    ) -> Vec<JoinHandle<()>> {
        let Served { api, peers, groups, readiness, directory, stops } = served;
        let front = |routes: Routes, port: Port| {
            let (guard, metrics) = (Arc::clone(&access.guard), Arc::clone(&access.metrics));
            GrpcMiddleware::new(routes, port, guard, metrics, config.limits.message_bytes_max)
                .with_admission(api.clone())
        };
        let shared = |api: &Api| {
            let mut routes = Routes::builder();
            routes.add_service(KvService::server(api.clone()));
            routes.add_service(AdminService::server(api.clone()));
            routes.add_service(crate::api::BackupService::server(api.clone()));
            routes
        };
        let mut clients = shared(&api);
        clients.add_service(readiness.health_service(stopped(stops.clone())));
        // Building fails only if the descriptors cannot be decoded, which a test rules out.
        if let (Ok(v1), Ok(v1alpha)) = (reflection().build_v1(), reflection().build_v1alpha()) {
            clients.add_service(v1).add_service(v1alpha);
        }
        let mut serving = Vec::new();
        let client_port = match self.peers {
            None => {
                clients.add_service(peers.into_server());
                clients.add_service(groups.into_server());
                Port::Shared
            }
            Some(incoming) => {
                let mut routes = shared(&api);
                routes.add_service(peers.into_server());
                routes.add_service(groups.into_server());
                let front = front(routes.routes(), Port::Peers);
                serving.push(tokio::spawn(serve_grpc(
                    incoming,
                    front,
                    config.limits,
                    stops.clone(),
                )));
                Port::Clients
            }
        };
        let front = front(clients.routes(), client_port);
        serving.push(tokio::spawn(serve_grpc(self.clients, front, config.limits, stops.clone())));
        if let (Some(http), Some(incoming)) = (&config.http, self.http) {
            let gateway = GatewayConfig {
                node: config.node,
                body_bytes_max: config.limits.message_bytes_max,
                request_timeout: config.limits.request_timeout,
                redirect: http.redirect,
                has_tls: access.http_tls.is_some(),
                guard: Arc::clone(&access.guard),
                metrics: Arc::clone(&access.metrics),
                readiness,
                directory,
            };
            let (kv, admin) = (KvService::new(api.clone()), AdminService::new(api.clone()));
            let router = Gateway::new(kv, admin, gateway).with_admission(&api).into_router();
            serving.push(tokio::spawn(serve_http(incoming, router, stops)));
        }
        serving
    }
}

/// The services behind the ports.
pub(crate) struct Served {
    pub api: Api,
    pub peers: PeerService,
    pub groups: GroupsService,
    pub(crate) readiness: Readiness,
    pub directory: Directory,
    /// Stops the listeners.
    pub(crate) stops: watch::Receiver<bool>,
}

/// The addresses of the nodes for clients, as far as the configuration tells. The addresses in
/// `--peers` are left out if peers have a port of their own, which clients cannot use.
pub(crate) fn first_directory(config: &ServerConfig, own: &Advertised) -> Directory {
    let mut nodes = BTreeMap::new();
    if config.peer_listen.is_none() {
        nodes = config
            .peers
            .iter()
            .map(|(node, address)| {
                (*node, Advertised { client: address.clone(), http: String::new() })
            })
            .collect::<BTreeMap<NodeId, Advertised>>();
    }
    let directory = Directory::new(nodes);
    directory.update_addresses(config.node, own.clone());
    directory
}

/// The descriptors for gRPC reflection. Some clients, such as Python's, know only version v1alpha.
fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(proto::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

async fn stopped(mut stops: watch::Receiver<bool>) {
    // An error means that the server was dropped, which also ends the listener.
    let _ = stops.wait_for(|stops| *stops).await;
}

async fn serve_grpc(
    incoming: Incoming,
    front: GrpcMiddleware,
    limits: Limits,
    stops: watch::Receiver<bool>,
) {
    let served = tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
        .max_concurrent_streams(Some(limits.connection_streams_max))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(STREAM_WINDOW_BYTES * 2)
        .serve_with_incoming_shutdown(front, incoming, stopped(stops))
        .await;
    if let Err(error) = served {
        tracing::error!("serve: {error}");
    }
}

async fn serve_http(incoming: Incoming, router: axum::Router, stops: watch::Receiver<bool>) {
    let router = router.into_make_service_with_connect_info::<ConnectionHandle>();
    let served = axum::serve(incoming, router).with_graceful_shutdown(stopped(stops)).await;
    if let Err(error) = served {
        tracing::error!("serve HTTP: {error}");
    }
}
