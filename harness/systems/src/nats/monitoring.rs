//! The monitoring pages of a server
//! (<https://docs.nats.io/running-a-nats-service/nats_admin/monitoring>).

use std::io;
use std::net::SocketAddr;

use serde_json::Value as Json;
use tokio::net::TcpStream;

use super::jetstream::{GET_FROM_REPLICA, STREAM};

/// The cluster as seen by one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct View {
    /// Name of the server that leads the configuration of all streams, if it knows one.
    pub(super) meta_leader: Option<String>,
    /// The stream, if it exists.
    pub(super) stream: Option<StreamView>,
    /// Whether the server belongs to no cluster, and so leads everything.
    pub(super) is_alone: bool,
}

impl View {
    /// Whether the stream exists and has a leader.
    pub(super) fn has_stream_leader(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| self.is_alone || stream.leader.is_some())
    }
}

/// The stream as seen by one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StreamView {
    /// Name of the server that leads it, if it knows one.
    pub(super) leader: Option<String>,
    /// Position of the last message on this server.
    pub(super) last_sequence: u64,
}

/// Reads a server's view of the cluster; none if it does not answer.
pub(super) async fn read_cluster_view(monitor: SocketAddr) -> Option<View> {
    let (status, body) = get(monitor, "/jsz?streams=true").await.ok()?;
    (status == 200).then(|| parse(&body)).flatten()
}

/// Whether the server reports that its streams have caught up.
pub(super) async fn is_healthy(monitor: SocketAddr) -> bool {
    get(monitor, "/healthz").await.is_ok_and(|(status, _)| status == 200)
}

/// The reason for which the server reports that it is not healthy; none if it gives no reason.
pub(super) async fn health_error(monitor: SocketAddr) -> Option<String> {
    let (_, body) = get(monitor, "/healthz").await.ok()?;
    let body: Json = serde_json::from_str(&body).ok()?;
    body["error"].as_str().map(str::to_owned)
}

/// Whether the server's own replica answers reads. Until it has caught up, other replicas answer in
/// its place.
pub(super) async fn answers_reads(monitor: SocketAddr) -> bool {
    let page = format!("/subsz?subs=true&test={GET_FROM_REPLICA}");
    match get(monitor, &page).await {
        Ok((200, body)) => listens_to(&body, GET_FROM_REPLICA),
        _ => false,
    }
}

/// Whether the list of subscriptions has this subject.
fn listens_to(body: &str, subject: &str) -> bool {
    let body: Json = serde_json::from_str(body).unwrap_or_default();
    let all = body["subscriptions_list"].as_array().map_or(&[][..], Vec::as_slice);
    all.iter().any(|subscription| subscription["subject"] == subject)
}

fn parse(body: &str) -> Option<View> {
    let body: Json = serde_json::from_str(body).ok()?;
    let leader = |cluster: &Json| {
        let name = cluster["leader"].as_str().filter(|name| !name.is_empty());
        name.map(str::to_owned)
    };
    let accounts = body["account_details"].as_array().map_or(&[][..], Vec::as_slice);
    let streams = accounts.iter().filter_map(|account| account["stream_detail"].as_array());
    let stream = streams.flatten().find(|stream| stream["name"] == STREAM);
    Some(View {
        meta_leader: leader(&body["meta_cluster"]),
        stream: stream.map(|stream| StreamView {
            leader: leader(&stream["cluster"]),
            last_sequence: stream["state"]["last_seq"].as_u64().unwrap_or(0),
        }),
        is_alone: body["meta_cluster"].is_null(),
    })
}

/// Status and body of a page.
async fn get(address: SocketAddr, path: &str) -> io::Result<(u16, String)> {
    crate::http::exchange(TcpStream::connect(address).await?, &format!("GET {path}"), "", "").await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_names_the_leaders_that_are_known() {
        let body = r#"{"meta_cluster":{"leader":"10.0.0.2"},"account_details":[{"name":"$G",
            "stream_detail":[{"name":"breakwater","cluster":{"name":"c"},"state":{"last_seq":7}}]}]}"#;
        let stream = Some(StreamView { leader: None, last_sequence: 7 });
        let meta_leader = Some("10.0.0.2".to_owned());
        let view = parse(body).unwrap();
        assert_eq!(view, View { meta_leader, stream, is_alone: false });
        assert!(!view.has_stream_leader());
        assert_eq!(parse("not found"), None);
    }

    #[test]
    fn a_server_without_a_cluster_leads() {
        let body = r#"{"streams":1,"account_details":[{"name":"$G","stream_detail":[
            {"name":"breakwater","state":{"last_seq":7}}]}]}"#;
        let view = parse(body).unwrap();
        assert!(view.is_alone && view.has_stream_leader());
        assert!(!parse("{}").unwrap().has_stream_leader());
    }

    #[test]
    fn a_replica_that_answers_reads_listens_to_them() {
        let listens = |body| listens_to(body, "a.b");
        assert!(listens(r#"{"subscriptions_list":[{"subject":"a.>"},{"subject":"a.b"}]}"#));
        assert!(!listens(r#"{"subscriptions_list":[{"subject":"a.>"}]}"#));
        assert!(!listens(r#"{"num_subscriptions":0}"#));
    }
}
