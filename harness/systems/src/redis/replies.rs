//! Replies of Redis 7.0.

use tokio::io::{AsyncBufReadExt, BufReader};
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::client::{Kind, RedisClient};
use crate::ReadMode;
use crate::access::Access;
use crate::replies::{Case, Frame, MockServer, Operation};

const WRITE: Operation = Operation { interface: Interface::Register, f: "write", value: "3" };

fn error(reply: &'static str, because: &'static str) -> Case {
    let bytes = format!("-{reply}\r\n").into_bytes();
    Case { operation: WRITE, reply, bytes, recorded: EventKind::Fail, because }
}

pub(crate) fn mock_server() -> MockServer {
    MockServer {
        system: "Redis",
        client: |address, interface| {
            let mode = ReadMode::Linearizable;
            Box::new(RedisClient::new(Access::default(), address, interface, mode, Kind::Primary))
        },
        serve: |stream| {
            Box::pin(async {
                let mut stream = BufReader::new(stream);
                // The command `SET 7 3`: the number of its words, and two lines for each.
                for _ in 0..7 {
                    stream.read_line(&mut String::new()).await?;
                }
                Ok((stream.into_inner(), Box::new(|reply| reply) as Frame))
            })
        },
        greets: false,
        operations: &[WRITE],
        cases: vec![
            Case {
                operation: WRITE,
                reply: "OK",
                bytes: b"+OK\r\n".to_vec(),
                recorded: EventKind::Ok,
                because: "the primary has it; replicas may not",
            },
            error("READONLY You can't write against a read only replica.", REFUSED),
            error("NOREPLICAS Not enough good replicas to write.", REFUSED),
            error(
                "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
                REFUSED,
            ),
            error("LOADING Redis is loading the dataset in memory", REFUSED),
            error("OOM command not allowed when used memory > 'maxmemory'.", REFUSED),
            error("MOVED 3999 10.0.0.2:7000", REFUSED),
            error("CLUSTERDOWN The cluster is down", REFUSED),
            error("NOAUTH Authentication required.", REFUSED),
        ],
    }
}

/// A command that is answered by an error was not carried out.
const REFUSED: &str = "refused before it is carried out";
