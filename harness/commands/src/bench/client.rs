//! Clients for the load: one trait, implemented for the store and for etcd.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use proto::client::{Client as StoreKv, ClientOptions, Travel};
use systems::etcd::wire;
use tonic::transport::{Channel, Endpoint};

/// Time limit for a connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit of an operation in the store's client. The load has its own limit, which is the same
/// for all systems.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(10);

/// A failed operation or connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The connection failed.
    #[error("cannot connect to {address}: {reason}")]
    Connect {
        /// The node.
        address: SocketAddr,
        /// The reason.
        reason: String,
    },
    /// The system returned an error.
    #[error("{0}")]
    Refused(String),
    /// A key that was written before is missing, or its value has another size.
    #[error("a read returned the wrong value: {0}")]
    WrongValue(String),
}

/// A client that executes one operation at a time.
pub(super) trait LoadClient: Sized + 'static {
    /// Opens one connection, and creates clients that share it.
    fn connect(
        address: SocketAddr,
        clients: usize,
    ) -> impl Future<Output = Result<Vec<Self>, LoadError>>;

    /// Sets a key.
    fn put(&mut self, key: Bytes, value: Bytes) -> impl Future<Output = Result<(), LoadError>>;

    /// Reads a key linearizably. Returns the size of its value, or none if it does not exist.
    fn get(&mut self, key: Bytes) -> impl Future<Output = Result<Option<usize>, LoadError>>;
}

/// The store's own client.
pub(super) struct StoreClient<const IS_UNARY: bool>(StoreKv);

/// Sends all requests that wait on a connection in one frame of a stream, as it does by default.
pub(super) type PipelinedClient = StoreClient<false>;
/// Makes one gRPC call for each request, as a client of etcd must.
pub(super) type UnaryClient = StoreClient<true>;

impl<const IS_UNARY: bool> LoadClient for StoreClient<IS_UNARY> {
    async fn connect(address: SocketAddr, clients: usize) -> Result<Vec<Self>, LoadError> {
        let options = ClientOptions {
            travel: if IS_UNARY { Travel::Unary } else { Travel::Pipelined },
            connect_timeout: CONNECT_TIMEOUT,
            ..ClientOptions::single_attempt(OPERATION_TIMEOUT)
        };
        let mut first = StoreKv::new(vec![address.to_string()], options);
        // Opens the connection that the other clients share.
        first
            .status()
            .await
            .map_err(|error| LoadError::Connect { address, reason: error.to_string() })?;
        Ok((0..clients).map(|_| StoreClient(first.sibling())).collect())
    }

    async fn put(&mut self, key: Bytes, value: Bytes) -> Result<(), LoadError> {
        self.0.put(key, value).await.map(drop).map_err(|error| refused(&error))
    }

    async fn get(&mut self, key: Bytes) -> Result<Option<usize>, LoadError> {
        let read = self.0.get(key).await.map_err(|error| refused(&error))?;
        Ok(read.found.map(|found| found.value.len()))
    }
}

/// etcd's gRPC API without a client library, which is the least overhead that a client can have.
pub(super) struct EtcdClient(wire::kv_client::KvClient<Channel>);

impl LoadClient for EtcdClient {
    async fn connect(address: SocketAddr, clients: usize) -> Result<Vec<EtcdClient>, LoadError> {
        let failed = |error: tonic::transport::Error| LoadError::Connect {
            address,
            reason: platform::output::format_error_chain(&error),
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(failed)?
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true);
        let channel = proto::client::connect(&endpoint).await.map_err(failed)?;
        let client = || EtcdClient(wire::kv_client::KvClient::new(channel.clone()));
        Ok((0..clients).map(|_| client()).collect())
    }

    async fn put(&mut self, key: Bytes, value: Bytes) -> Result<(), LoadError> {
        let request = wire::PutRequest { key, value, lease: 0 };
        self.0.put(request).await.map(drop).map_err(|status| refused(&status))
    }

    async fn get(&mut self, key: Bytes) -> Result<Option<usize>, LoadError> {
        let request = wire::RangeRequest { key, ..wire::RangeRequest::default() };
        let response = self.0.range(request).await.map_err(|status| refused(&status))?;
        Ok(response.into_inner().kvs.first().map(|found| found.value.len()))
    }
}

fn refused(error: &(dyn std::error::Error + 'static)) -> LoadError {
    LoadError::Refused(platform::output::format_error_chain(error))
}
