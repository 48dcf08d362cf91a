//! Replies of Consul 1.7.

use tokio::io::AsyncReadExt;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::client::ConsulClient;
use crate::ReadMode;
use crate::access::Access;
use crate::replies::{Case, Frame, MockServer, Operation};

const WRITE: Operation = Operation { interface: Interface::Register, f: "write", value: "3" };

fn case(reply: &'static str, recorded: EventKind, because: &'static str) -> Case {
    let bytes = format!("HTTP/1.0 {}", reply.replacen(' ', "\r\n\r\n", 1)).into_bytes();
    Case { operation: WRITE, reply, bytes, recorded, because }
}

pub(crate) fn mock_server() -> MockServer {
    MockServer {
        system: "Consul",
        client: |address, interface| {
            let (access, read_mode) = (Access::default(), ReadMode::Linearizable);
            Box::new(ConsulClient { access, address, interface, read_mode })
        },
        serve: |mut stream| {
            Box::pin(async {
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n3") {
                    request.push(stream.read_u8().await?);
                }
                Ok((stream, Box::new(|reply| reply) as Frame))
            })
        },
        greets: false,
        operations: &[WRITE],
        cases: vec![
            case("200 true", EventKind::Ok, "a majority has it"),
            case("200 false", EventKind::Fail, "the condition did not hold"),
            case("403 Permission denied", EventKind::Fail, "refused before it is carried out"),
            case(
                "500 leadership lost while committing log",
                EventKind::Info,
                "the next leader may commit it",
            ),
        ],
    }
}
