//! ZooKeeper as packaged by distributions, with a shorter tick than the default.
//!
//! ```text
//! jute.rs      the protocol: how requests and replies are written
//! session.rs   a connection with its session, and the requests that are needed
//! client.rs    a worker's connection, and what each interface of a workload means here
//! ```

mod client;
mod jute;
#[cfg(test)]
pub(super) mod replies;
mod session;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use platform::{NodeCommand, NodeId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use workloads::workload::Interface;

use self::client::{INTERFACES, Reads, ZooKeeperClient, root};
use self::session::{Refusal, Session};
use super::access::Access;
use super::installed::{NotInstalled, find, installed_file, program, version_line};
use super::outcome::Failure;
use super::{
    BoxFuture, Client, NodeContext, NodeStatus, Nodes, Setting, Settings, System, SystemEntry,
};

pub(super) const ENTRY: SystemEntry = SystemEntry {
    name: "zookeeper",
    about: "ZooKeeper 3.8 or newer. It documents that a read may be stale, and that a sync before it \
            helps only as long as the leader is not in doubt.",
    interfaces: INTERFACES,
    has_own_ports: true,
    version,
    install: "apt-get install zookeeper",
    settings: &[SYNC],
    client_settings: &[SYNC.name],
    build: |options| {
        Box::new(ZooKeeper { access: Access::of(&options), reads: reads(&options.settings) })
    },
    ..SystemEntry::PLAIN
};

const SYNC: Setting = Setting {
    name: "sync",
    about: "Request before each read: none, a sync, with which the node catches up with the leader, \
            or a write, which a majority must confirm, so that the read is never stale.",
    values: &["off", "on", "write"],
};

/// Path of the program in Debian's package; its manifest names the other packages that it needs.
const JAR: &str = "usr/share/java/zookeeper.jar";
/// The logging configuration of that package, and the logging libraries, which the manifest does not
/// name.
const LOG: &[&str] = &[
    "etc/zookeeper/conf_example",
    "usr/share/java/slf4j-log4j12.jar",
    "usr/share/java/log4j-1.2.jar",
];
/// A file in the archive that ZooKeeper publishes, whose libraries are in the folder `lib`.
const SCRIPT: &str = "bin/zkServer.sh";
/// The unit of all timeouts. A session lasts from two to twenty ticks.
const TICK: Duration = Duration::from_millis(500);
/// Ticks for a follower to connect to its leader.
const INIT_TICKS: u32 = 20;
/// Ticks by which a follower may lag behind its leader.
const SYNC_TICKS: u32 = 8;
/// Start limit. A Java program starts slowly on a busy machine.
const START_LIMIT: Duration = Duration::from_secs(60);
/// Size limit of a status answer.
const STATUS_BYTES_MAX: u64 = 16 << 10;

struct ZooKeeper {
    access: Access,
    reads: Reads,
}

fn reads(settings: &Settings) -> Reads {
    match settings.get(SYNC.name) {
        "on" => Reads::Synced,
        "write" => Reads::AfterWrite,
        _ => Reads::AsTheNodeHas,
    }
}

/// The libraries of ZooKeeper, and the folder with its own one.
fn libraries() -> Result<(String, PathBuf), NotInstalled> {
    if let Some(home) = find(&[SCRIPT]).as_deref().and_then(|script| script.ancestors().nth(2)) {
        let home_name = home.display();
        return Ok((format!("{home_name}/conf:{home_name}/lib/*"), home.join("lib")));
    }
    let jar = match find(&[JAR]) {
        Some(jar) => jar,
        None => installed_file(&Path::new("/").join(JAR))?,
    };
    let root = jar.ancestors().nth(Path::new(JAR).iter().count()).unwrap_or(&jar);
    let paths = LOG.iter().chain([&JAR]).map(|path| root.join(path).display().to_string());
    let folder = jar.parent().unwrap_or(&jar).to_path_buf();
    Ok((paths.collect::<Vec<_>>().join(":"), folder))
}

/// The installed version, from the name of a library: `zookeeper-3.8.0.jar`.
fn version() -> Result<String, NotInstalled> {
    // Without the first option Java looks at other processes in /tmp, also from a sealed world.
    version_line(program("java"), &["-XX:-UsePerfData", "-version"])?;
    let names = libraries()?.1.read_dir().into_iter().flatten().flatten();
    let version = version_in(names.map(|entry| entry.file_name()));
    Ok(version.unwrap_or_else(|| "of unknown version".to_owned()))
}

fn version_in(names: impl Iterator<Item = OsString>) -> Option<String> {
    names.filter_map(|name| name.into_string().ok()).find_map(|name| {
        let version = name.strip_prefix("zookeeper-")?.strip_suffix(".jar")?;
        version.starts_with(|first: char| first.is_ascii_digit()).then(|| version.to_owned())
    })
}

impl Nodes for ZooKeeper {
    fn name(&self) -> &'static str {
        ENTRY.name
    }

    fn prepare(&self, context: &NodeContext) -> std::io::Result<()> {
        std::fs::create_dir_all(&context.data)?;
        std::fs::write(context.data.join("myid"), context.node.0.to_string())?;
        std::fs::write(settings_file(&context.data), settings_of(context))
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        let words = [
            "-Xmx256m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-XX:-UsePerfData",
            "-Dzookeeper.root.logger=INFO,CONSOLE",
            "-cp",
        ];
        let mut argv: Vec<OsString> = vec![program("java").into()];
        argv.extend(words.iter().map(OsString::from));
        argv.push(libraries().map(|(paths, _)| paths).unwrap_or_default().into());
        argv.push("org.apache.zookeeper.server.quorum.QuorumPeerMain".into());
        argv.push(settings_file(&context.data).into());
        NodeCommand { argv, log: context.log.clone() }
    }

    fn start_limit(&self) -> Duration {
        START_LIMIT
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let asked = async {
                let mut stream = self.access.connect(address).await.ok()?;
                stream.write_all(b"srvr").await.ok()?;
                let mut answer = String::new();
                stream.take(STATUS_BYTES_MAX).read_to_string(&mut answer).await.ok()?;
                status(&answer)
            };
            tokio::time::timeout(patience, asked).await.ok()?
        })
    }
}

impl System for ZooKeeper {
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let mut session = self.session(first).await?;
            let created = session.create(&root(&self.access), b"").await;
            created.map_err(|refusal| Failure::from(refusal).to_string())?;
            Ok("ZooKeeper".to_owned())
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let mut session = self.session(first).await?;
            let removed = remove(&mut session, &root(&self.access)).await;
            removed.map_err(|refusal| Failure::from(refusal).to_string())
        })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(ZooKeeperClient::new(self.access.clone(), address, interface, self.reads))
    }
}

impl ZooKeeper {
    async fn session(&self, address: Option<SocketAddr>) -> Result<Session, String> {
        let address = address.ok_or("there is no node")?;
        Session::open(&self.access, address, 0).await.map_err(|error| error.to_string())
    }
}

/// Removes a path with everything below it.
async fn remove(session: &mut Session, path: &str) -> Result<(), Refusal> {
    for child in session.children(path).await? {
        Box::pin(remove(session, &format!("{path}/{child}"))).await?;
    }
    session.remove(path).await
}

/// Parses the answer to `srvr`; none without a leader. A single node leads. The upper half of the last transaction id is
/// the epoch of its leader.
fn status(answer: &str) -> Option<NodeStatus> {
    let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let leads = matches!(field("Mode:")?, "leader" | "standalone");
    let last = u64::from_str_radix(field("Zxid:")?.trim_start_matches("0x"), 16).ok()?;
    Some(NodeStatus::leading(leads, last >> 32))
}

fn settings_file(data: &Path) -> std::path::PathBuf {
    data.join("zoo.cfg")
}

fn settings_of(context: &NodeContext) -> String {
    let mut settings = format!(
        "tickTime={}\ninitLimit={INIT_TICKS}\nsyncLimit={SYNC_TICKS}\ndataDir={}\nclientPort={}\n\
         clientPortAddress={}\nmaxClientCnxns=0\npreAllocSize=4096\n4lw.commands.whitelist=srvr\n\
         admin.enableServer=false\n",
        TICK.as_millis(),
        context.data.display(),
        context.listen.port(),
        context.listen.ip(),
    );
    for (node, peer) in &context.peers {
        let [followers, election] = own_ports(peer.port());
        // Writing to a string cannot fail.
        let _ = writeln!(settings, "server.{}={}:{followers}:{election}", node.0, peer.ip());
    }
    settings
}

/// Ports for followers and for elections, on an address that only this node uses.
fn own_ports(client: u16) -> [u16; 2] {
    match client.checked_add(2) {
        Some(last) => [client + 1, last],
        None => [client - 1, client - 2],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_says_whether_it_leads_and_in_which_epoch() {
        let answer = "Zookeeper version: 3.8.0\nZxid: 0x300000007\nMode: leader\nNode count: 5\n";
        assert_eq!(status(answer), Some(NodeStatus::leading(true, 3)));
        let answer = answer.replace("leader", "follower");
        assert_eq!(status(&answer), Some(NodeStatus::leading(false, 3)));
        let answer = answer.replace("follower", "standalone");
        assert_eq!(status(&answer), Some(NodeStatus::leading(true, 3)));
        assert_eq!(status("This ZooKeeper instance is not currently serving requests\n"), None);
    }

    #[test]
    fn the_version_is_in_a_name() {
        let names = ["zookeeper-jute-3.8.0.jar", "zookeeper.jar", "zookeeper-3.8.0.jar"];
        let found = version_in(names.into_iter().map(OsString::from));
        assert_eq!(found.as_deref(), Some("3.8.0"));
    }

    #[test]
    fn ports_stay_in_their_range() {
        assert_eq!(own_ports(7000), [7001, 7002]);
        assert_eq!(own_ports(u16::MAX), [u16::MAX - 1, u16::MAX - 2]);
        assert_eq!(own_ports(u16::MAX - 1), [u16::MAX - 2, u16::MAX - 3]);
    }
}
