//! Replies of other systems, each with the outcome that clients record for it. A small server plays
//! each reply to the system's own client, and `docs/reference/replies.md` has the same cases as tables. This
//! writes the tables again:
//!
//! ```text
//! UPDATE_EXPECT=1 cargo test -p systems --features postgres replies
//! ```

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use workloads::generator::Invocation;
use workloads::history::{EventKind, Value};
use workloads::workload::Interface;

use crate::{BoxFuture, Client, Completion};

/// Time limit of an operation. Cases without an answer last as long.
const LIMIT: Duration = Duration::from_secs(4);

/// An operation that changes something.
#[derive(Clone, Copy)]
pub(crate) struct Operation {
    pub(crate) interface: Interface,
    pub(crate) f: &'static str,
    /// The operation's argument, as JSON.
    pub(crate) value: &'static str,
}

/// A reply to the request that changes something.
pub(crate) struct Case {
    pub(crate) operation: Operation,
    /// The reply as the page shows it.
    pub(crate) reply: &'static str,
    /// The bytes of the reply, without the parts that depend on the request.
    pub(crate) bytes: Vec<u8>,
    pub(crate) recorded: EventKind,
    /// The reason, for the page.
    pub(crate) because: &'static str,
}

/// Completes a reply with the parts that depend on the request.
pub(crate) type Frame = Box<dyn FnOnce(Vec<u8>) -> Vec<u8> + Send>;

/// The connection after a request was read from it, and the rest of the reply to it.
pub(crate) type Served = BoxFuture<'static, io::Result<(TcpStream, Frame)>>;

/// A mock server for one system, and the recorded replies that it plays back.
pub(crate) struct MockServer {
    /// Heading on the page.
    pub(crate) system: &'static str,
    pub(crate) client: fn(SocketAddr, Interface) -> Box<dyn Client>,
    /// Answers everything before the request that changes something, and returns when it has
    /// received that one.
    pub(crate) serve: fn(TcpStream) -> Served,
    /// Whether clients wait for an answer before they send the request.
    pub(crate) greets: bool,
    /// The operations with which failures of the connection are tested.
    pub(crate) operations: &'static [Operation],
    pub(crate) cases: Vec<Case>,
}

/// The behaviour of the mock server.
enum Play {
    /// No server listens.
    Refuse,
    /// The server accepts connections, and never reads from them.
    Ignore,
    /// The request that changes something gets no answer.
    StaySilent,
    /// The connection ends after that request.
    Close,
    Answer(Vec<u8>),
}

/// A row of the page.
struct Row {
    operation: Operation,
    play: Play,
    reply: String,
    recorded: EventKind,
    because: &'static str,
}

fn played() -> Vec<MockServer> {
    vec![
        crate::etcd::replies::mock_server(),
        crate::redis::replies::mock_server(),
        crate::nats::replies::mock_server(),
        crate::rabbitmq::replies::mock_server(),
        crate::zookeeper::replies::mock_server(),
        crate::galera::replies::mock_server(),
        crate::consul::replies::mock_server(),
        #[cfg(feature = "postgres")]
        crate::postgres::replies::mock_server(),
    ]
}

/// The failures of the connection, which are the same in all systems.
fn failures(operation: Operation, greets: bool) -> Vec<Row> {
    let row = |play, reply: &str, recorded, because| Row {
        operation,
        play,
        reply: reply.to_owned(),
        recorded,
        because,
    };
    let mut rows =
        vec![row(Play::Refuse, "the connection is refused", EventKind::Fail, "nothing was sent")];
    if greets {
        let reply = "no answer while the connection begins";
        rows.push(row(Play::Ignore, reply, EventKind::Fail, "no change was requested"));
    }
    let because = "the outcome is unknown";
    rows.push(row(Play::StaySilent, "no answer to the change", EventKind::Info, because));
    rows.push(row(Play::Close, "the connection ends", EventKind::Info, because));
    rows
}

impl MockServer {
    fn rows(&mut self) -> Vec<Row> {
        let failures =
            self.operations.iter().flat_map(|operation| failures(*operation, self.greets));
        let cases = std::mem::take(&mut self.cases).into_iter().map(|case| Row {
            operation: case.operation,
            play: Play::Answer(case.bytes),
            reply: format!("`{}`", case.reply),
            recorded: case.recorded,
            because: case.because,
        });
        failures.chain(cases).collect()
    }

    /// Lets the client carry out the operation of a row against the server.
    async fn play(&self, row: &Row) -> Completion {
        let mut listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        if matches!(row.play, Play::Refuse) {
            // Nobody listens at the old address any more.
            listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        }
        let mut client = (self.client)(address, row.operation.interface);
        let value: Value = row.operation.value.parse().unwrap();
        let invocation = Invocation { f: row.operation.f, key: Some(Value::from(7_u64)), value };
        let invoked = client.invoke(&invocation, LIMIT);
        let serve = async {
            let (stream, _) = listener.accept().await?;
            let (mut stream, frame) = (self.serve)(stream).await?;
            match &row.play {
                Play::Answer(bytes) => {
                    stream.write_all(&frame(bytes.clone())).await?;
                    // Such a reply ends with its connection.
                    if bytes.starts_with(b"HTTP/1.0") {
                        stream.shutdown().await?;
                    }
                }
                Play::Close => drop(stream),
                // The connection stays open until the client has its outcome.
                _ => std::future::pending().await,
            }
            std::future::pending::<io::Result<()>>().await
        };
        match row.play {
            Play::Refuse | Play::Ignore => invoked.await,
            _ => tokio::select! {
                completion = invoked => completion,
                Err(error) = serve => panic!("{} {}: {error}", self.system, row.reply),
            },
        }
    }
}

fn word(kind: EventKind) -> &'static str {
    match kind {
        EventKind::Ok => "ok",
        EventKind::Fail => "fail",
        EventKind::Info => "info",
        EventKind::Invoke => "invoke",
    }
}

/// The table of a system. The page states the failures of the connection once, at its top.
fn table(system: &str, rows: &[Row]) -> String {
    let mut text =
        format!("## {system}\n\n| operation | reply | recorded as | reason |\n|---|---|---|---|\n");
    let answers: Vec<_> = rows.iter().filter(|row| matches!(row.play, Play::Answer(_))).collect();
    let meaning = |row: &Row| (row.operation.f, row.recorded, row.because);
    for alike in answers.chunk_by(|a, b| meaning(a) == meaning(b)) {
        let (f, recorded, because) = meaning(alike[0]);
        let reply = alike.iter().map(|row| row.reply.as_str()).collect::<Vec<_>>().join("<br>");
        text.push_str(&format!("| `{f}` | {reply} | `{}` | {because} |\n", word(recorded)));
    }
    text
}

/// Replaces the section of a system, or appends it.
fn with_section(page: &str, system: &str, section: &str) -> String {
    let heading = format!("## {system}\n");
    let Some((before, after)) = page.split_once(&heading) else {
        return format!("{}\n\n{section}", page.trim_end());
    };
    let rest = after.find("\n## ").map_or("", |end| &after[end..]);
    format!("{before}{section}{rest}")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_reply_is_recorded_as_the_page_says() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/replies.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (mut wrong, mut expected) = (Vec::new(), page.clone());
    let all: Vec<(MockServer, Vec<Row>)> = played()
        .into_iter()
        .map(|mut played| {
            let rows = played.rows();
            (played, rows)
        })
        .collect();
    let runs = all.iter().flat_map(|(played, rows)| rows.iter().map(move |row| (played, row)));
    let completions =
        runs.map(|(played, row)| async move { (played, row, played.play(row).await) });
    for (played, row, completion) in join_all(completions).await {
        if completion.kind != row.recorded {
            let (system, reply) = (played.system, &row.reply);
            wrong.push(format!("{system}: {} {reply}: {completion:?}", row.operation.f));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    for (played, rows) in &all {
        expected = with_section(&expected, played.system, &table(played.system, rows));
    }
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(&path, &expected).unwrap();
    } else {
        assert!(
            page == expected,
            "docs/reference/replies.md is out of date; UPDATE_EXPECT=1 writes it"
        );
    }
}
