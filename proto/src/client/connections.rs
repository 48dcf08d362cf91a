//! Connections to nodes, and the state (leader, cluster id, leases) that sibling clients share.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{ConnectError, Request, Status};

use super::BoxFuture;
use super::error::{Failure, describe};
use super::identity::NamedCluster;
use super::options::{ClientTls, Security, Token};
use super::pipeline::Pipeline;
use crate::status::CLUSTER_HEADER;

const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time without traffic after which TCP keep-alive probes the connection.
const TCP_KEEP_ALIVE: Duration = Duration::from_secs(30);
/// HTTP/2 flow-control window: bytes that a node may send before they are acknowledged.
const WINDOW_BYTES: u32 = 4 << 20;

/// Open connections by address.
#[derive(Debug, Default)]
pub(super) struct Connections {
    shared: Mutex<Shared>,
    /// Held while a client checks that all its addresses belong to one cluster.
    pub(super) comparing: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Shared {
    open: BTreeMap<String, Connection>,
    /// The cluster identity that is sent with every call.
    cluster: Option<NamedCluster>,
    /// Whether all addresses were found to belong to one cluster.
    is_compared: bool,
    /// The address of the leader, according to a node.
    leader: Option<String>,
    /// The number of sibling clients that share this state, apart from the first.
    siblings: u64,
    /// The time until which each lease exists for certain. Entries that have passed are removed
    /// when another one is added.
    leases: BTreeMap<u64, Instant>,
}

/// A connection to one node.
#[derive(Debug, Clone)]
pub(super) struct Connection {
    pub(super) address: String,
    pub(super) channel: Channel,
    /// The request headers with the token and the cluster identity.
    headers: Arc<MetadataMap>,
    /// Opened by the first request that uses it.
    pipeline: Option<Pipeline>,
}

impl Connections {
    /// The connection to this address, made within the timeout if there is none. A failure is
    /// always definite, because no request was sent.
    pub(super) async fn get(
        &self,
        address: &str,
        security: &Security,
        timeout: Duration,
    ) -> Result<Connection, Failure> {
        if let Some(connection) = self.lock().open.get(address) {
            return Ok(connection.clone());
        }
        self.connect_boxed(address, security, timeout).await
    }

    /// Connects in a boxed future, because the future is large and every request would otherwise carry and copy it.
    fn connect_boxed<'a>(
        &'a self,
        address: &'a str,
        security: &'a Security,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Connection, Failure>> {
        Box::pin(self.connect(address, security, timeout))
    }

    async fn connect(
        &self,
        address: &str,
        security: &Security,
        timeout: Duration,
    ) -> Result<Connection, Failure> {
        let mut headers = MetadataMap::new();
        if let Some(token) = &security.token {
            headers.insert("authorization", bearer(token)?);
        }
        let endpoint = endpoint(address, security.tls.as_ref(), timeout)?;
        let channel = match tokio::time::timeout(timeout, super::connect(&endpoint)).await {
            Ok(Ok(channel)) => channel,
            Ok(Err(error)) => return Err(Failure::unreachable(address, describe(&error))),
            Err(_) => return Err(Failure::unreachable(address, "no connection in time".into())),
        };
        let mut shared = self.lock();
        if let Some(cluster) = shared.cluster.as_ref().and_then(|it| it.founders.parse().ok()) {
            headers.insert(CLUSTER_HEADER, cluster);
        }
        let (address, headers) = (address.to_owned(), Arc::new(headers));
        let connection = Connection { address, channel, headers, pipeline: None };
        // If several clients connect at once, they all use the first one's connection.
        let entry = shared.open.entry(connection.address.clone());
        Ok(entry.or_insert(connection).clone())
    }

    /// The pipeline on this connection. Opens a new one if there is none or it has ended.
    pub(super) fn pipeline(&self, connection: &Connection) -> Pipeline {
        let usable = |it: &&Pipeline| !it.is_cut();
        if let Some(pipeline) = connection.pipeline.as_ref().filter(usable) {
            return pipeline.clone();
        }
        let open =
            || Pipeline::open_with(connection.channel.clone(), (*connection.headers).clone());
        match self.lock().open.get_mut(&connection.address) {
            Some(shared) => match shared.pipeline.as_ref().filter(usable) {
                Some(pipeline) => pipeline.clone(),
                None => shared.pipeline.insert(open()).clone(),
            },
            // The connection was removed meanwhile.
            None => open(),
        }
    }

    /// Removes a connection that failed. The next attempt makes a new one, and if that fails, it is
    /// certain that nothing was sent.
    pub(super) fn forget(&self, address: &str) {
        self.lock().open.remove(address);
    }

    pub(super) fn cluster(&self) -> Option<NamedCluster> {
        self.lock().cluster.clone()
    }

    /// Sets the cluster identity that calls send, and drops the connections that send another one.
    pub(super) fn set_cluster(&self, cluster: Option<NamedCluster>) {
        let mut shared = self.lock();
        let founders = cluster.as_ref().map(|it| it.founders.as_bytes());
        shared
            .open
            .retain(|_, it| it.headers.get(CLUSTER_HEADER).map(|it| it.as_bytes()) == founders);
        shared.cluster = cluster;
    }

    pub(super) fn is_compared(&self) -> bool {
        self.lock().is_compared
    }

    pub(super) fn set_compared(&self, is_compared: bool) {
        self.lock().is_compared = is_compared;
    }

    /// The address of the leader, according to a node.
    pub(super) fn leader(&self) -> Option<String> {
        self.lock().leader.clone()
    }

    pub(super) fn set_leader(&self, leader: Option<String>) {
        self.lock().leader = leader;
    }

    /// Records that a lease was granted or renewed.
    pub(super) fn lease_lives_until(&self, lease: u64, end: Instant) {
        let mut shared = self.lock();
        if shared.leases.insert(lease, end).is_none() {
            let now = Instant::now();
            shared.leases.retain(|_, end| now < *end);
        }
    }

    /// The time until which a lease exists for certain, if it is known.
    pub(super) fn end_of_lease(&self, lease: u64) -> Option<Instant> {
        self.lock().leases.get(&lease).copied()
    }

    /// A number for the next sibling client, from 1.
    pub(super) fn next_sibling(&self) -> u64 {
        let mut shared = self.lock();
        shared.siblings += 1;
        shared.siblings
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        // No code panics between two changes that belong together.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connection {
    /// A unary request for this connection.
    pub(super) fn request<M>(&self, message: M) -> Request<M> {
        Request::from_parts((*self.headers).clone(), tonic::Extensions::new(), message)
    }
}

fn endpoint(
    address: &str,
    tls: Option<&ClientTls>,
    timeout: Duration,
) -> Result<Endpoint, Failure> {
    let unusable = |error: tonic::transport::Error| {
        Failure::unusable(format!("use the address {address:?}: {}", describe(&error)))
    };
    let scheme = if tls.is_some() { "https" } else { "http" };
    let mut endpoint = Endpoint::from_shared(format!("{scheme}://{address}"))
        .map_err(unusable)?
        .connect_timeout(timeout)
        .tcp_nodelay(true)
        .tcp_keepalive(Some(TCP_KEEP_ALIVE))
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES * 2)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true);
    if let Some(tls) = tls {
        let mut config =
            ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read(&tls.ca)?));
        if let Some(identity) = &tls.identity {
            let (certificate, key) = (read(&identity.certificate)?, read(&identity.key)?);
            config = config.identity(Identity::from_pem(certificate, key));
        }
        if let Some(domain) = &tls.domain {
            config = config.domain_name(domain);
        }
        endpoint = endpoint.tls_config(config).map_err(unusable)?;
    }
    Ok(endpoint)
}

fn bearer(token: &Token) -> Result<AsciiMetadataValue, Failure> {
    let text = match token {
        Token::Text(text) => text.clone(),
        Token::File(path) => String::from_utf8(read(path)?)
            .map_err(|_| Failure::unusable(format!("{}: a token is text", path.display())))?,
    };
    let mut value: AsciiMetadataValue = format!("Bearer {}", text.trim())
        .parse()
        .map_err(|_| Failure::unusable("a token has visible ASCII characters only".to_owned()))?;
    value.set_sensitive(true);
    Ok(value)
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    fs::read(path).map_err(|error| Failure::unusable(format!("read {}: {error}", path.display())))
}

/// Is it certain that the request with this status was never sent, because there was no connection?
pub fn was_not_sent(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(cause) = source {
        if cause.is::<ConnectError>() {
            return true;
        }
        source = cause.source();
    }
    false
}
