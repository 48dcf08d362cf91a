//! Replies of NATS 2.9 and 2.10.

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::client::NatsClient;
use super::jetstream::Stream;
use crate::ReadMode;
use crate::access::Access;
use crate::replies::{Case, Frame, MockServer, Operation};

const ADD: Operation = Operation { interface: Interface::Set, f: "add", value: "3" };
const INFO: &str = "INFO {\"server_id\":\"S\",\"client_id\":7,\"version\":\"2.10.27\"}\r\n";

/// A message to the inbox of a request. A status comes as headers without a payload.
fn message(inbox: &str, payload: &[u8]) -> Vec<u8> {
    let length = payload.len();
    let head = if payload.starts_with(b"NATS/") {
        format!("HMSG {inbox} 1 {length} {length}\r\n")
    } else {
        format!("MSG {inbox} 1 {length}\r\n")
    };
    [head.as_bytes(), payload, b"\r\n"].concat()
}

fn case(reply: &'static str, recorded: EventKind, because: &'static str) -> Case {
    Case { operation: ADD, reply, bytes: reply.as_bytes().to_vec(), recorded, because }
}

pub(crate) fn mock_server() -> MockServer {
    use EventKind::{Fail, Info, Ok as Done};
    MockServer {
        system: "NATS JetStream",
        client: |address, interface| {
            Box::new({
                let stream = Stream { access: Access::default(), replicas: 3 };
                NatsClient::new(address, interface, ReadMode::Linearizable, stream)
            })
        },
        serve: |stream| {
            Box::pin(async {
                let mut stream = BufReader::new(stream);
                stream.get_mut().write_all(INFO.as_bytes()).await?;
                loop {
                    let mut line = String::new();
                    stream.read_line(&mut line).await?;
                    let words: Vec<&str> = line.split_ascii_whitespace().collect();
                    match words[..] {
                        ["PING"] => stream.get_mut().write_all(b"PONG\r\n").await?,
                        ["PUB", subject, inbox, _] => {
                            stream.read_line(&mut String::new()).await?;
                            if subject.starts_with("$JS.API.STREAM.CREATE.") {
                                let created = message(inbox, b"{\"did_create\":true}");
                                stream.get_mut().write_all(&created).await?;
                                continue;
                            }
                            let inbox = inbox.to_owned();
                            let answer = move |reply: Vec<u8>| {
                                let is_message = !reply.starts_with(b"-ERR");
                                if is_message { message(&inbox, &reply) } else { reply }
                            };
                            return Ok((stream.into_inner(), Box::new(answer) as Frame));
                        }
                        _ => {}
                    }
                }
            })
        },
        greets: true,
        operations: &[ADD],
        cases: vec![
            case(r#"{"stream":"breakwater","seq":12}"#, Done, "a majority of the replicas has it"),
            Case {
                reply: "NATS/1.0 503",
                bytes: b"NATS/1.0 503\r\n\r\n".to_vec(),
                ..case("", Fail, "nobody was given the message")
            },
            case(
                r#"{"error":{"code":503,"err_code":10008,"description":"JetStream system temporarily unavailable"}}"#,
                Info,
                "not every such error is a refusal",
            ),
            case(
                r#"{"error":{"code":503,"err_code":10077,"description":"maximum bytes exceeded"}}"#,
                Info,
                "may come from the disk of one replica",
            ),
            Case {
                reply: "-ERR 'Stale Connection'",
                bytes: b"-ERR 'Stale Connection'\r\n".to_vec(),
                ..case("", Info, "the outcome is unknown")
            },
        ],
    }
}
