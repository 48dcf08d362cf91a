//! The API of JetStream: JSON requests to reserved subjects
//! (<https://docs.nats.io/reference/reference-protocols/nats_api_reference>).

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value as Json, json};

use super::protocol::{Connection, Message, NO_RESPONDERS};
use crate::ReadMode;
use crate::access::Access;
use crate::outcome::Failure;

/// Name of the stream in clusters that the harness runs.
pub(super) const STREAM: &str = "breakwater";
/// Subjects whose messages it stores; the second word is a key. In a cluster that runs already they
/// begin with the name of the stream.
const SUBJECTS: [&str; 3] = ["set.*", "log.*", "probe.*"];
/// Maximum number of replicas of a stream.
pub(super) const REPLICAS_MAX: usize = 5;

/// Time limit for creating the stream when a client connects.
const CREATE_PATIENCE: Duration = Duration::from_millis(500);

/// Subject of reads that the replica on the asked node answers, if it has caught up.
pub(super) const GET_FROM_REPLICA: &str = "$JS.API.DIRECT.GET.breakwater";
/// Status: there is no such message.
const NO_MESSAGE_STATUS: u16 = 404;
/// API error: there is no such message.
const NO_MESSAGE_ERROR: u64 = 10037;

/// A stored message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stored {
    /// Its position in the stream, from 1.
    pub(super) sequence: u64,
    /// The subject to which it was published.
    pub(super) subject: String,
    /// Its content.
    pub(super) payload: String,
}

/// The stream that all clients of a run share.
#[derive(Debug, Clone)]
pub(super) struct Stream {
    pub(super) access: Access,
    pub(super) replicas: usize,
}

impl Stream {
    pub(super) fn name(&self) -> &str {
        self.access.namespace().unwrap_or(STREAM)
    }

    /// Connects, and creates the stream if it is missing, as applications do when they start.
    pub(super) async fn open(&self, address: SocketAddr) -> io::Result<Connection> {
        let mut connection = Connection::open(&self.access, address).await?;
        match tokio::time::timeout(CREATE_PATIENCE, self.create(&mut connection)).await {
            // The next request shows whether the stream exists.
            Ok(Ok(()) | Err(_)) => Ok(connection),
            // A node that is cut off does not answer in time, and its late reply would be taken for
            // another one.
            Err(_) => Connection::open(&self.access, address).await,
        }
    }

    /// Creates the stream, unless it exists. The error is a sentence.
    pub(super) async fn create(&self, connection: &mut Connection) -> Result<(), String> {
        let prefix = self.access.prefix('.');
        let configuration = json!({
            "name": self.name(),
            "subjects": SUBJECTS.map(|subject| format!("{prefix}{subject}")),
            "retention": "limits",
            "discard": "old",
            "storage": "file",
            "max_consumers": -1,
            "max_msgs": -1,
            "max_bytes": -1,
            "max_age": 0,
            "num_replicas": self.replicas,
            "allow_direct": true,
        });
        self.ask(connection, "CREATE", &configuration.to_string()).await.map(|_| ())
    }

    /// Deletes the stream. The error is a sentence.
    pub(super) async fn delete(&self, connection: &mut Connection) -> Result<(), String> {
        self.ask(connection, "DELETE", "").await.map(|_| ())
    }

    /// Whether the connected server leads the stream, and the position of its last message. A
    /// server without a cluster leads; while there is no stream, no server does.
    pub(super) async fn leadership_and_position(
        &self,
        connection: &mut Connection,
    ) -> Result<(bool, u64), String> {
        let info = self.ask(connection, "INFO", "").await?;
        let leader = &info["cluster"]["leader"];
        let leads = info["cluster"].is_null() || *leader == connection.server.as_str();
        Ok((leads, info["state"]["last_seq"].as_u64().unwrap_or(0)))
    }

    async fn ask(
        &self,
        connection: &mut Connection,
        verb: &str,
        payload: &str,
    ) -> Result<Json, String> {
        let failed = |reason: &dyn Display| format!("{} the stream: {reason}", verb.to_lowercase());
        let subject = format!("$JS.API.STREAM.{verb}.{}", self.name());
        let reply = connection.request(&subject, payload).await.map_err(|error| failed(&error))?;
        let reply = json_of(&reply);
        match api_error(&reply) {
            None => Ok(reply),
            Some((_, reason)) => Err(failed(&reason)),
        }
    }

    /// Subject of reads: the leader of the stream answers them, or a replica.
    fn reads(&self, read_mode: ReadMode) -> String {
        match read_mode {
            ReadMode::Linearizable => format!("$JS.API.STREAM.MSG.GET.{}", self.name()),
            ReadMode::Local => format!("$JS.API.DIRECT.GET.{}", self.name()),
        }
    }
}

/// Publishes a message. Returns its position once the stream has acknowledged it.
pub(super) async fn publish(
    connection: &mut Connection,
    subject: &str,
    payload: &str,
) -> Result<u64, Failure> {
    let reply = connection.request(subject, payload).await.map_err(Failure::in_doubt)?;
    if reply.status == Some(NO_RESPONDERS) {
        return Err(Failure::without_effect("no stream accepts the message"));
    }
    let reply = json_of(&reply);
    match (api_error(&reply), reply["seq"].as_u64()) {
        (None, Some(sequence)) => Ok(sequence),
        (Some((_, reason)), _) => Err(Failure::in_doubt(reason)),
        (None, None) => {
            Err(Failure::in_doubt(format!("an acknowledgement without a position: {reply}")))
        }
    }
}

/// Reads all messages of a subject from a position on, in order.
///
/// A different replica may answer each request, and it may lack the end of the stream. A missing
/// message is therefore requested again together with the next one, which tells a gap from the end.
pub(super) async fn read(
    connection: &mut Connection,
    stream: &Stream,
    read_mode: ReadMode,
    subject: &str,
    from: u64,
) -> Result<Vec<Stored>, Failure> {
    let ends = [next(subject, from), json!({ "last_by_subj": subject })];
    let mut ends = get(connection, stream, read_mode, ends.into_iter()).await?.into_iter();
    let (Some(Some(first)), Some(Some(last))) = (ends.next(), ends.next()) else {
        return Ok(Vec::new());
    };
    let places = first.sequence + 1..=last.sequence;
    let requests = places.clone().map(|sequence| json!({ "seq": sequence }));
    let stored = get(connection, stream, read_mode, requests).await?;
    let mut found = vec![first];
    for (place, stored) in places.zip(stored) {
        match stored {
            Some(stored) => found.extend(Some(stored).filter(|it| it.subject == subject)),
            None => {
                found.extend(one_by_one(connection, stream, read_mode, subject, place).await?);
                break;
            }
        }
    }
    Ok(found)
}

async fn one_by_one(
    connection: &mut Connection,
    stream: &Stream,
    read_mode: ReadMode,
    subject: &str,
    from: u64,
) -> Result<Vec<Stored>, Failure> {
    let (mut found, mut from) = (Vec::new(), from);
    loop {
        let request = std::iter::once(next(subject, from));
        let Some(stored) = get(connection, stream, read_mode, request).await?.pop().flatten()
        else {
            return Ok(found);
        };
        from = stored.sequence + 1;
        found.push(stored);
    }
}

/// Requests the first message of a subject at or after this position.
fn next(subject: &str, from: u64) -> Json {
    json!({ "seq": from.max(1), "next_by_subj": subject })
}

/// Reads the requested messages; none for each that does not exist.
async fn get(
    connection: &mut Connection,
    stream: &Stream,
    read_mode: ReadMode,
    requests: impl Iterator<Item = Json>,
) -> Result<Vec<Option<Stored>>, Failure> {
    let subject = stream.reads(read_mode);
    let requests: Vec<_> = requests.map(|request| (&*subject, request.to_string())).collect();
    let replies = connection.request_all(&requests).await.map_err(Failure::in_doubt)?;
    replies
        .iter()
        .map(|reply| match read_mode {
            ReadMode::Linearizable => from_leader(reply),
            ReadMode::Local => from_replica(reply),
        })
        .collect()
}

/// Parses a reply of the leader: `{"message":{"subject":"set.3","seq":12,"data":"NDI="}}`
fn from_leader(reply: &Message) -> Result<Option<Stored>, Failure> {
    let reply = json_of(reply);
    match api_error(&reply) {
        Some((NO_MESSAGE_ERROR, _)) => return Ok(None),
        Some((_, reason)) => return Err(Failure::without_effect(reason)),
        None => {}
    }
    let message = &reply["message"];
    let payload = STANDARD.decode(message["data"].as_str().unwrap_or_default());
    match (message["seq"].as_u64(), message["subject"].as_str(), payload) {
        (Some(sequence), Some(subject), Ok(payload)) => {
            let payload = String::from_utf8_lossy(&payload).into_owned();
            Ok(Some(Stored { sequence, subject: subject.to_owned(), payload }))
        }
        _ => Err(Failure::without_effect(format!("no message: {reply}"))),
    }
}

/// Parses a reply of a replica: the message itself, with its position and subject in the headers.
fn from_replica(reply: &Message) -> Result<Option<Stored>, Failure> {
    match reply.status {
        Some(NO_MESSAGE_STATUS) => return Ok(None),
        Some(NO_RESPONDERS) => {
            return Err(Failure::without_effect("no replica of the stream is available"));
        }
        Some(status) => return Err(Failure::without_effect(format!("status {status}"))),
        None => {}
    }
    let sequence = reply.header("Nats-Sequence").and_then(|it| u64::from_str(it).ok());
    match (sequence, reply.header("Nats-Subject")) {
        (Some(sequence), Some(subject)) => {
            let payload = String::from_utf8_lossy(&reply.payload).into_owned();
            Ok(Some(Stored { sequence, subject: subject.to_owned(), payload }))
        }
        _ => Err(Failure::without_effect("a message without a position")),
    }
}

fn json_of(reply: &Message) -> Json {
    match reply.status {
        Some(status) => json!({ "error": { "description": format!("status {status}") } }),
        None => serde_json::from_slice(&reply.payload).unwrap_or_default(),
    }
}

/// Number and text of an API error.
fn api_error(reply: &Json) -> Option<(u64, String)> {
    let error = reply.get("error")?;
    let number = error["err_code"].as_u64().unwrap_or(0);
    let text = error["description"].as_str().map_or_else(|| error.to_string(), str::to_owned);
    Some((number, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(payload: &str) -> Message {
        Message { payload: payload.into(), ..Message::default() }
    }

    #[test]
    fn messages_come_as_json_or_as_they_are() {
        let expected =
            Some(Stored { sequence: 12, subject: "set.3".to_owned(), payload: "42".to_owned() });
        let json =
            r#"{"type":"io","message":{"subject":"set.3","seq":12,"data":"NDI=","time":"t"}}"#;
        assert_eq!(from_leader(&reply(json)).unwrap(), expected);
        let headers = [("Nats-Sequence", "12"), ("Nats-Subject", "set.3")];
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        assert_eq!(from_replica(&Message { headers, ..reply("42") }).unwrap(), expected);
    }

    #[test]
    fn a_message_that_is_not_there_is_no_failure_but_a_stream_is() {
        let gone = r#"{"error":{"code":404,"err_code":10037,"description":"no message found"}}"#;
        assert_eq!(from_leader(&reply(gone)).unwrap(), None);
        let status = |status| Message { status: Some(status), ..Message::default() };
        assert_eq!(from_replica(&status(404)).unwrap(), None);
        let gone = r#"{"error":{"code":404,"err_code":10059,"description":"stream not found"}}"#;
        assert_eq!(from_leader(&reply(gone)).unwrap_err().to_string(), "stream not found");
        assert!(from_replica(&status(503)).is_err());
        assert!(from_replica(&reply("42")).is_err());
    }
}
