//! Replies of RabbitMQ 3.10.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::client::{QueueKind, Queues, RabbitClient};
use super::wire::{self, MethodId, Reader, Writer};
use crate::access::Access;
use crate::replies::{Case, Frame, MockServer, Operation};

const ENQUEUE: Operation = Operation { interface: Interface::Queue, f: "enqueue", value: "3" };
const DEQUEUE: Operation = Operation { f: "dequeue", value: "null", ..ENQUEUE };

/// The server's answer to each method before the first message.
const ANSWERS: &[(MethodId, MethodId)] = &[
    (wire::CONNECTION_START_OK, wire::CONNECTION_TUNE),
    (wire::CONNECTION_OPEN, wire::CONNECTION_OPEN_OK),
    (wire::CHANNEL_OPEN, wire::CHANNEL_OPEN_OK),
    (wire::CONFIRM_SELECT, wire::CONFIRM_SELECT_OK),
    (wire::QUEUE_DECLARE, wire::QUEUE_DECLARE_OK),
];

fn method(arguments: Writer) -> Vec<u8> {
    wire::frame(wire::METHOD, 1, &arguments.into_bytes())
}

/// The header and the body of a message.
fn content(message: &[u8]) -> Vec<u8> {
    let header = Writer::default().short(wire::BASIC).short(0).longlong(message.len() as u64);
    let header = wire::frame(wire::HEADER, 1, &header.short(0).into_bytes());
    [header, wire::frame(wire::BODY, 1, message)].concat()
}

fn confirmation(id: MethodId) -> Vec<u8> {
    method(Writer::method(id).longlong(1).octet(0))
}

fn closed(id: MethodId, code: u16, text: &str) -> Vec<u8> {
    method(Writer::method(id).short(code).short_text(text).short(0).short(0))
}

async fn serve(mut stream: TcpStream) -> io::Result<TcpStream> {
    stream.read_exact(&mut [0; wire::PROTOCOL_HEADER.len()]).await?;
    stream.write_all(&method(Writer::method(wire::CONNECTION_START))).await?;
    loop {
        let frame = wire::read_frame(&mut stream).await?;
        if frame.kind == wire::BODY {
            return Ok(stream);
        }
        let mut reader = Reader(&frame.payload);
        let asked = (reader.short()?, reader.short()?);
        if frame.kind == wire::METHOD && asked == wire::BASIC_GET {
            return Ok(stream);
        }
        if let Some((_, answer)) = ANSWERS.iter().find(|(it, _)| *it == asked) {
            stream.write_all(&method(Writer::method(*answer))).await?;
        }
    }
}

pub(crate) fn mock_server() -> MockServer {
    use EventKind::{Fail, Info, Ok as Done};
    let returned = Writer::method(wire::BASIC_RETURN).short(312).short_text("NO_ROUTE");
    let case = |operation, reply, bytes, recorded, because| Case {
        operation,
        reply,
        bytes,
        recorded,
        because,
    };
    MockServer {
        system: "RabbitMQ",
        client: |address, _| {
            let (access, kind) = (Access::default(), QueueKind::Quorum);
            Box::new(RabbitClient::new(access, address, kind, Queues::default()))
        },
        serve: |stream| {
            Box::pin(async {
                let stream = serve(stream).await?;
                Ok((stream, Box::new(|reply| reply) as Frame))
            })
        },
        greets: true,
        operations: &[ENQUEUE, DEQUEUE],
        cases: vec![
            case(
                ENQUEUE,
                "basic.ack",
                confirmation(wire::BASIC_ACK),
                Done,
                "quorum queue: a majority has the message; mirrored: all mirrors",
            ),
            case(
                ENQUEUE,
                "basic.nack",
                confirmation(wire::BASIC_NACK),
                Info,
                "a queue that crashed may have it on disk",
            ),
            case(
                ENQUEUE,
                "basic.return 312 NO_ROUTE, basic.ack",
                [method(returned), content(b"3"), confirmation(wire::BASIC_ACK)].concat(),
                Fail,
                "there is no queue",
            ),
            case(
                ENQUEUE,
                "channel.close 404 NOT_FOUND",
                closed(wire::CHANNEL_CLOSE, 404, "NOT_FOUND"),
                Info,
                "may follow the change",
            ),
            case(
                DEQUEUE,
                "basic.get-ok",
                [method(Writer::method(wire::BASIC_GET_OK)), content(b"3")].concat(),
                Done,
                "the message is removed",
            ),
            case(
                DEQUEUE,
                "basic.get-empty",
                method(Writer::method(wire::BASIC_GET_EMPTY)),
                Done,
                "the queue is empty",
            ),
            case(
                DEQUEUE,
                "connection.close 320 CONNECTION_FORCED",
                closed(wire::CONNECTION_CLOSE, 320, "CONNECTION_FORCED"),
                Info,
                "may follow the change",
            ),
        ],
    }
}
