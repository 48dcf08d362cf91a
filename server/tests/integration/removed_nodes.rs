//! Nodes that no longer follow their group.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::admin::RemoveMember;
use proto::admin::change_members_request::Change;
use proto::client::{Client, ClientOptions, ErrorKind, Keys, ReadMode};
use proto::kv::kv_client::KvClient;
use proto::kv::{RequestContext, WatchRequest};
use proto::status::error_detail;
use tokio::time::timeout;

use crate::cluster::{Cluster, Kind};
use crate::counting_load::patient_client;
use crate::eventually::eventually;
use crate::http::{ask, with_http};
use crate::timeouts::client_options;

const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) async fn readiness(cluster: &Cluster, node: u64) -> u16 {
    ask(cluster.server(node).http_address().unwrap(), "GET /readyz", b"").await.status
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_node_is_not_ready_and_its_clients_go_on_elsewhere() {
    let cluster = Cluster::start_with(3, Kind::Memory, with_http).await;
    let leader = cluster.leader().await;
    let removed = cluster.follower().await;
    let addresses = vec![cluster.address(removed), cluster.address(leader)];
    let options = ClientOptions { follow_leader: false, ..client_options() };
    let mut client = Client::new(addresses, options);
    let mut watch = client.watch(Keys::all(), 0).await.unwrap();
    let mut writer = patient_client(&cluster, 0);
    writer.put("k", "before").await.unwrap();
    assert_eq!(watch.next().await.unwrap().header.node, removed);
    assert_eq!(readiness(&cluster, removed).await, 200);

    writer.change_members(0, Change::Remove(RemoveMember { node: removed })).await.unwrap();
    eventually("the node is not ready", async || {
        (readiness(&cluster, removed).await == 503).then_some(())
    })
    .await;
    assert_eq!(readiness(&cluster, leader).await, 200);
    cluster.client(leader).put("k", "after").await.unwrap();
    let changes = timeout(TIMEOUT, watch.next()).await.expect("the watch goes on").unwrap();
    assert_eq!(changes.changes[0].now.as_ref().unwrap().value, "after");
    eventually("a local read sees the change", async || {
        let found = client.get_with("k", ReadMode::Local).await.unwrap().found?;
        (found.value == "after").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_replicas_were_deleted_is_not_ready() {
    let cluster = Cluster::start_with(3, Kind::Memory, with_http).await;
    let removed = cluster.follower().await;
    patient_client(&cluster, 0).rebalance(BTreeMap::new(), vec![removed]).await.unwrap();
    eventually("the replica is deleted", async || {
        cluster.groups_of(removed).is_empty().then_some(())
    })
    .await;
    assert_eq!(readiness(&cluster, removed).await, 503);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_ends_at_a_node_without_a_leader() {
    let mut cluster = Cluster::start(2, Kind::Memory).await;
    let mut client = KvClient::new(cluster.channel(1).await);
    let request = WatchRequest { context: Some(RequestContext::default()), ..Default::default() };
    let mut watch = client.watch(request.clone()).await.unwrap().into_inner();
    cluster.stop(2).await;
    let end = async {
        loop {
            if let Err(status) = watch.message().await.map(Option::unwrap) {
                return status;
            }
        }
    };
    let end = timeout(TIMEOUT, end).await.expect("the watch ends");
    for status in [end, client.watch(request).await.unwrap_err()] {
        assert_eq!(error_detail(&status).unwrap().kind(), ErrorKind::NotLeader, "{status}");
    }
}
