//! A server process: the stores, the node with its replicas, the peers and the APIs.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use server_core::bootstrap::{FoundError, Founders};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::api::{Api, ApiConfig, Readiness};
use crate::config::{Mode, ServerConfig};
use crate::data_dir::DataDir;
use crate::driver::{Node, NodeHandle};
use crate::error::ServerError;
use crate::layers::{Layers, NoLayers};
use crate::listeners::{Access, Listeners, Ports, Served, first_directory};
use crate::metrics::{GroupView, Metrics};
use crate::open::{open, open_directory};
use crate::origin::{Origin, SecondCluster};
use crate::resharding::{Resharding, ReshardingConfig, ShardMapCache};
use crate::space::SpaceLimits;
use crate::transport::{
    Directory, Introduction, PeerLinks, PeerService, PeerServiceConfig, PeersConfig,
};

/// Time that running requests get to end when the server stops.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// Time that open connections get to end after that.
const DISCONNECT_TIMEOUT: Duration = Duration::from_millis(200);
/// A running server. Dropping it stops it too, but resets the connections of its clients.
pub struct Server {
    address: SocketAddr,
    http_address: Option<SocketAddr>,
    api: Api,
    readiness: Readiness,
    metrics: Arc<Metrics>,
    founders: Arc<Founders>,
    origin: Arc<Origin>,
    /// Stops the listeners.
    stop_accepting: watch::Sender<bool>,
    /// Ends the streams of peers. The last writes still need them, so they end after the API.
    stop_peers: watch::Sender<bool>,
    serving: Vec<JoinHandle<()>>,
    // The order of these fields matters: the stores are closed before the data directory is
    // unlocked.
    node: Node,
    data: Option<DataDir>,
}

impl Server {
    /// Starts a server on the configured address. Must be called on a tokio runtime.
    pub async fn start(config: ServerConfig) -> Result<Server, ServerError> {
        // Checked before the port is bound: a configuration that cannot work is reported as such,
        // even if the port is taken.
        config.check()?;
        let listeners = Listeners::bind(&config)?;
        Server::start_with(config, listeners).await
    }

    /// Starts a server on a listener for clients, whose port the operating system may have chosen.
    pub async fn start_on(
        config: ServerConfig,
        listener: TcpListener,
    ) -> Result<Server, ServerError> {
        config.check()?;
        let listeners = Listeners::with_clients(listener, &config)?;
        Server::start_with(config, listeners).await
    }

    /// Starts a server on sockets that are bound already, to ports that the operating system may
    /// have chosen.
    pub async fn start_with(
        config: ServerConfig,
        listeners: Listeners,
    ) -> Result<Server, ServerError> {
        Server::start_layered(config, listeners, Arc::new(NoLayers)).await
    }

    /// Like [`Self::start_with`], with layers between the parts of the node.
    pub async fn start_layered(
        config: ServerConfig,
        listeners: Listeners,
        layers: Arc<dyn Layers>,
    ) -> Result<Server, ServerError> {
        Server::start_within(SpaceLimits::STANDARD, config, listeners, layers).await
    }

    /// Like [`Self::start_layered`], with a quota or another reserve on the disk.
    pub async fn start_within(
        space: SpaceLimits,
        config: ServerConfig,
        listeners: Listeners,
        layers: Arc<dyn Layers>,
    ) -> Result<Server, ServerError> {
        config.check()?;
        space.check(&config)?;
        let access = Access::load(&config)?;
        let ports = Ports::open(listeners, &config, &access)?;
        let advertised = ports.advertised_addresses(&config);
        let directory = first_directory(&config, &advertised);
        let metrics = Arc::clone(&access.metrics);

        let opening = config.clone();
        let opened = tokio::task::spawn_blocking(move || {
            let (data, founders, origin) = open_directory(&opening)?;
            // This mode is the operator's statement that the node has no other members.
            if opening.mode == Mode::Single
                && let Err(FoundError::Keep(error)) = founders.found_alone()
            {
                return Err(error.into());
            }
            let met = Arc::new(data.as_ref().map(DataDir::met_addresses).unwrap_or_default());
            Ok::<_, ServerError>((data, Arc::new(founders), Arc::new(origin), met))
        });
        let (data, founders, origin, met) = opened.await??;
        let introduction = Introduction {
            node: config.node,
            cluster: config.cluster.clone(),
            mode: config.mode,
            storage: config.storage.name(),
            shards: config.shards,
            advertised,
            founders,
        };
        let peers = PeersConfig {
            introduction: introduction.clone(),
            peers: config.peers.clone(),
            met,
            credentials: access.credentials.clone(),
            metrics: Arc::clone(&metrics),
        };
        let (peers, connections) = PeerLinks::start(peers)?;
        let (opening, measured) = (config.clone(), Arc::clone(&metrics));
        let founders = Arc::clone(&introduction.founders);
        let node_layers = Arc::clone(&layers);
        // Opening the stores may take seconds and must not block the runtime's threads.
        let opened = tokio::task::spawn_blocking(move || {
            if let Some(data) = &data {
                data.keep_old_addresses(&peers);
            }
            let (node, map) = open(
                &opening,
                space,
                data.as_ref(),
                &founders,
                measured,
                Box::new(peers),
                node_layers,
            )?;
            Ok::<_, ServerError>((node, data, map))
        });
        let (node, data, map) = opened.await??;
        let view = ShardMapCache::new(map)?;
        let (stop_accepting, accepting_stops) = watch::channel(false);
        let resharding = Resharding::new(
            resharding_config(&config),
            node.handle(),
            connections.clone(),
            view.clone(),
        );
        resharding.start(&accepting_stops);
        let groups = resharding.service();
        let readiness = Readiness::new(node.handle(), view.clone()).of_node(config.node);
        let api_config = api_config(&config, &directory, view, &metrics);
        let api = Api::new(api_config, node.handle(), connections.clone(), resharding)
            .with_layers(Arc::clone(&layers));
        let founders = Arc::clone(&introduction.founders);
        let init_command = init_command(&config, &introduction.advertised.client);
        let (stop_peers, peers_stop) = watch::channel(false);
        let peers = PeerServiceConfig {
            introduction,
            origin: Arc::clone(&origin),
            peers: connections.clone(),
            directory: directory.clone(),
            metrics: Arc::clone(&metrics),
            refusals: Arc::clone(&access.refusals),
        };
        let (address, http_address) = (ports.client_address, ports.http_address);
        tracing::info!(
            node = config.node.0,
            cluster = config.cluster,
            %address,
            peers = ports.peer_address.map(tracing::field::display),
            http = http_address.map(tracing::field::display),
            storage = config.storage.name(),
            groups = node.handle().groups().len(),
            "serving"
        );
        let mut serving = ports.serve(
            &config,
            &access,
            Served {
                api: api.clone(),
                peers: PeerService::new(peers, node.handle(), peers_stop)
                    .with_layers(layers)
                    .with_snapshots(Arc::new(node.handle())),
                groups,
                readiness: readiness.clone(),
                directory,
                stops: accepting_stops,
            },
        );
        serving.push(tokio::spawn(refuse_clients_if_second(
            Arc::clone(&origin),
            api.clone(),
            readiness.clone(),
            stop_accepting.subscribe(),
        )));
        if founders.awaits_request() {
            tracing::warn!(
                "node {} is alone in its --peers and has no data, so it serves no keys yet\n\
                 hint: to found a new cluster, run `{init_command}` once; if the node has lost its \
                 data, delete its directory and start it with --join instead",
                config.node
            );
        }
        Ok(Server {
            address,
            http_address,
            api,
            readiness,
            metrics,
            founders,
            origin,
            stop_accepting,
            stop_peers,
            serving,
            node,
            data,
        })
    }

    /// Founds a cluster of this node, as `Admin.Init` does. A program must call this on an operator's
    /// request only, and not at each start: the node may have lost its data.
    pub async fn init(&self) -> Result<(), ServerError> {
        let founders = Arc::clone(&self.founders);
        Ok(tokio::task::spawn_blocking(move || founders.found_alone()).await??)
    }

    /// The address of the gRPC port for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address of the HTTP port, if there is one.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http_address
    }

    /// The metrics of this server.
    pub fn metrics(&self) -> Arc<Metrics> {
        Arc::clone(&self.metrics)
    }

    /// The state of each replica on this node.
    pub fn groups(&self) -> Vec<GroupView> {
        self.readiness.groups()
    }

    /// A handle to the node, for requests from within the process.
    pub fn node(&self) -> NodeHandle {
        self.node.handle()
    }

    /// Returns when a client asked this server to stop, which [`ServerConfig::test_hooks`] allows.
    pub async fn stop_wanted(&self) {
        self.api.stop_wanted().await;
    }

    /// Returns when this node learns that it has founded a second cluster in the place of an older
    /// one. It refuses requests for keys from then on, and should be [shut down](Self::shutdown).
    pub async fn wait_for_older_cluster(&self) -> SecondCluster {
        self.origin.wait_until_second().await
    }

    /// Stops accepting, lets running requests end, and closes the stores.
    pub async fn shutdown(mut self) {
        self.readiness.drain();
        self.stop_accepting.send_replace(true);
        if tokio::time::timeout(DRAIN_TIMEOUT, self.api.drain()).await.is_err() {
            tracing::debug!("some requests are given up");
        }
        self.api.close_streams();
        self.stop_peers.send_replace(true);
        let deadline = tokio::time::Instant::now() + DISCONNECT_TIMEOUT;
        for serving in &mut self.serving {
            if tokio::time::timeout_at(deadline, &mut *serving).await.is_err() {
                serving.abort();
            }
        }
        let (node, data) = (self.node, self.data);
        let closed = tokio::task::spawn_blocking(move || {
            drop(node);
            drop(data);
        });
        if let Err(error) = closed.await {
            tracing::error!("close the stores: {error}");
        }
        tracing::info!("stopped");
    }
}

/// Stops serving when the node learns of an older cluster, also if its program does not shut it down.
async fn refuse_clients_if_second(
    origin: Arc<Origin>,
    api: Api,
    readiness: Readiness,
    mut stops: watch::Receiver<bool>,
) {
    tokio::select! {
        _ = origin.wait_until_second() => {
            readiness.drain();
            api.close_streams();
            api.drain().await;
        }
        _ = stops.changed() => {}
    }
}

/// The command that makes the node at this address found its cluster.
fn init_command(config: &ServerConfig, address: &str) -> String {
    let tls = config.security.client_tls.as_ref();
    let credentials = [
        (tls.is_some(), " --ca FILE"),
        (tls.is_some_and(|tls| tls.ca.is_some()), " --cert FILE --key FILE"),
        (config.security.tokens.is_some(), " --token-file FILE"),
    ];
    let needed = credentials.into_iter().filter_map(|(is_needed, it)| is_needed.then_some(it));
    format!(
        "breakwater-server ctl --endpoints {address}{} status --init",
        needed.collect::<String>()
    )
}

fn resharding_config(config: &ServerConfig) -> ReshardingConfig {
    ReshardingConfig {
        node: config.node,
        cluster: config.cluster.clone(),
        peers: config.peers.clone(),
        joins: config.join,
        tick: config.tick,
        balance_leaders: config.balance_leaders,
    }
}

fn api_config(
    config: &ServerConfig,
    directory: &Directory,
    shards: ShardMapCache,
    metrics: &Arc<Metrics>,
) -> ApiConfig {
    ApiConfig {
        node: config.node,
        cluster: config.cluster.clone(),
        storage: config.storage.name(),
        mode: config.mode,
        directory: directory.clone(),
        shards,
        limits: config.limits,
        tick: config.tick,
        metrics: Arc::clone(metrics),
        test_hooks: config.test_hooks,
    }
}
