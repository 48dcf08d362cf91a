//! Replies of etcd 3.4: the status and the message of gRPC, in frames of HTTP/2.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::Code;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::client::EtcdClient;
use crate::access::Access;
use crate::replies::{Case, Frame, MockServer, Operation};
use crate::{ReadMode, Settings};

const WRITE: Operation = Operation { interface: Interface::Register, f: "write", value: "3" };

/// Types and flags of HTTP/2's frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const END_STREAM: u8 = 1;
const ACKNOWLEDGED: u8 = 1;
const END_HEADERS: u8 = 4;
/// The first bytes of a client.
const PREFACE: usize = 24;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Headers of a response that ends at once (RFC 7541: names and values without compression).
fn headers(fields: &[(&str, &str)]) -> Vec<u8> {
    let text = |text: &str| [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
    let mut block = vec![0x88]; // `:status` 200
    for (name, value) in fields {
        block.push(0);
        block.extend(text(name));
        block.extend(text(value));
    }
    block
}

/// Answers settings until a request has ended. Returns its stream.
async fn request(stream: &mut TcpStream) -> io::Result<u32> {
    stream.read_exact(&mut [0; PREFACE]).await?;
    stream.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
    loop {
        let mut header = [0; 9];
        stream.read_exact(&mut header).await?;
        let [a, b, c, kind, flags, id @ ..] = header;
        let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
        stream.read_exact(&mut payload).await?;
        match (kind, flags & END_STREAM) {
            (SETTINGS, 0) => stream.write_all(&frame(SETTINGS, ACKNOWLEDGED, 0, &[])).await?,
            (DATA, END_STREAM) => return Ok(u32::from_be_bytes(id)),
            _ => {}
        }
    }
}

fn status(code: Code, message: &'static str, recorded: EventKind, because: &'static str) -> Case {
    let code = (code as i32).to_string();
    let fields =
        [("content-type", "application/grpc"), ("grpc-status", &code), ("grpc-message", message)];
    Case { operation: WRITE, reply: message, bytes: headers(&fields), recorded, because }
}

pub(crate) fn mock_server() -> MockServer {
    use EventKind::{Fail, Info};
    MockServer {
        system: "etcd",
        client: |address, interface| {
            Box::new(EtcdClient::new(
                Access::default(),
                address,
                interface,
                ReadMode::Linearizable,
                Arc::new(Settings::default()),
            ))
        },
        serve: |mut stream| {
            Box::pin(async {
                let id = request(&mut stream).await?;
                let answer =
                    move |block: Vec<u8>| frame(HEADERS, END_HEADERS | END_STREAM, id, &block);
                Ok((stream, Box::new(answer) as Frame))
            })
        },
        greets: false,
        operations: &[WRITE],
        cases: vec![
            status(
                Code::ResourceExhausted,
                "etcdserver: mvcc: database space exceeded",
                Info,
                "also sent after the write was applied",
            ),
            status(
                Code::Unknown,
                "etcdserver: too many requests",
                Fail,
                "refused before it is proposed",
            ),
            status(
                Code::Unavailable,
                "etcdserver: request timed out",
                Info,
                "proposed, with an unknown outcome",
            ),
            status(Code::Unavailable, "etcdserver: leader changed", Info, "may follow a proposal"),
            status(Code::Unavailable, "etcdserver: no leader", Info, "may follow a proposal"),
            status(
                Code::InvalidArgument,
                "etcdserver: request is too large",
                Fail,
                "checked first",
            ),
            status(
                Code::FailedPrecondition,
                "etcdserver: not leader",
                Fail,
                "refused before it is proposed",
            ),
            status(
                Code::PermissionDenied,
                "etcdserver: permission denied",
                Fail,
                "refused without a change",
            ),
            status(
                Code::Unauthenticated,
                "etcdserver: invalid auth token",
                Fail,
                "checked first; the client logs in again",
            ),
            status(
                Code::OutOfRange,
                "etcdserver: mvcc: required revision has been compacted",
                Fail,
                "refused as a whole",
            ),
            status(Code::DataLoss, "etcdserver: corrupt cluster", Info, "the outcome is unknown"),
        ],
    }
}
