//! The time that a follower needs to catch up while clients write.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use proto::client::{Client, ClientOptions};
use server::cli::StorageKind;
use tokio::task::JoinSet;

use super::load::{Load, put};
use super::{CLIENTS, Nodes, key, start_node, value};

/// The state is made of values of this size.
const FILLER_BYTES: usize = 64 << 10;
/// Number of entries written while the follower is down: more than the others keep for it.
const MISSED_ENTRIES: u64 = 40_000;

pub(super) struct CatchUp {
    pub(super) megabytes: u64,
    pub(super) rate: u32,
    pub(super) value_bytes: usize,
    pub(super) limit: Duration,
}

pub(super) async fn run(directory: &Path, options: CatchUp) -> anyhow::Result<()> {
    let mut nodes = Nodes::start(directory, 3, StorageKind::Rocksdb).await?;
    let client = nodes.client();
    fill(&client, options.megabytes << 20).await?;
    let leader = client.sibling().status().await.context("find the leader")?.leader;
    let follower = if leader == 3 { 2 } else { 3 };
    drop(nodes.processes.remove(follower - 1));

    let load = Load::start(&client, options.rate, options.value_bytes);
    while load.answered_writes() < MISSED_ENTRIES {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let process = start_node(directory, follower, &nodes.addresses, StorageKind::Rocksdb)?;
    nodes.processes.insert(follower - 1, process);
    println!("seconds  writes/s  entries behind");
    let (began, mut before) = (Instant::now(), load.answered_writes());
    let caught_up = loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let written = load.answered_writes();
        let last = status(&nodes, leader as usize).await.context("ask the leader")?;
        let seconds = began.elapsed().as_secs_f64();
        let behind = status(&nodes, follower).await.map(|applied| last.saturating_sub(applied));
        let shown = behind.as_ref().map_or("does not answer yet".to_owned(), u64::to_string);
        println!("{seconds:7.1}  {:8}  {shown}", written - before);
        before = written;
        // The number of entries that are in flight at any time.
        if behind.is_ok_and(|behind| behind < u64::from(options.rate) / 2) {
            break true;
        }
        if began.elapsed() > options.limit {
            break false;
        }
    };
    load.end().await?;
    ensure!(caught_up, "node {follower} has not caught up within {:?}", options.limit);
    println!("node {follower} has caught up after {:.0} s", began.elapsed().as_secs_f64());
    Ok(())
}

async fn fill(client: &Client, bytes: u64) -> anyhow::Result<()> {
    let values = bytes / FILLER_BYTES as u64;
    let mut filling = JoinSet::new();
    for first in 0..CLIENTS {
        let mut client = client.sibling();
        filling.spawn(async move {
            for number in (first..values).step_by(CLIENTS as usize) {
                let key = format!("filler-{}", key(number));
                put(&mut client, key, value(number, FILLER_BYTES)).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(filled) = filling.join_next().await {
        filled?.context("fill the state")?;
    }
    Ok(())
}

/// The last entry that a node has applied.
async fn status(nodes: &Nodes, node: usize) -> anyhow::Result<u64> {
    let options = ClientOptions {
        timeout: Duration::from_millis(800),
        follow_leader: false,
        ..ClientOptions::new()
    };
    let mut client = Client::new(vec![nodes.addresses[node - 1].clone()], options);
    Ok(client.status().await?.applied)
}
