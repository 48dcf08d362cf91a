//! Replies of MariaDB 10.11 with Galera 26.4.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::client::GaleraClient;
use crate::access::Access;
use crate::replies::{Case, Frame, MockServer, Operation};

/// A single statement, which commits by itself.
const WRITE: Operation = Operation { interface: Interface::Register, f: "write", value: "3" };
/// A transaction, whose cases are replies to COMMIT.
const TXN: Operation =
    Operation { interface: Interface::ListAppend, f: "txn", value: r#"[["append",4,17]]"# };

/// Protocol, version, thread, first part of the salt, capabilities, character set, status, more
/// capabilities, length and second part of the salt, and the authentication method.
const GREETING: &[u8] =
    b"\x0a5.5.5-10.11.19-MariaDB\0\x07\0\0\0saltsalt\0\xfe\xf7\x2d\x02\0\xff\x81\
    \x15\0\0\0\0\0\0\0\0\0\0saltsaltsalt\0mysql_native_password\0";
const OK: &[u8] = &[0, 1, 0, 2, 0, 0, 0];

fn packet(number: u8, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_le_bytes();
    [&length[..3], &[number], payload].concat()
}

async fn read(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut header = [0; 4];
    stream.read_exact(&mut header).await?;
    let mut payload = vec![0; u32::from_le_bytes([header[0], header[1], header[2], 0]) as usize];
    stream.read_exact(&mut payload).await?;
    Ok(payload)
}

async fn serve(mut stream: TcpStream) -> io::Result<TcpStream> {
    stream.write_all(&packet(0, GREETING)).await?;
    read(&mut stream).await?;
    stream.write_all(&packet(2, OK)).await?;
    let mut commits = true;
    loop {
        let statement = read(&mut stream).await?;
        let statement = String::from_utf8_lossy(&statement[1..]).into_owned();
        match statement.as_str() {
            "USE bw" => {}
            "START TRANSACTION" => commits = false,
            "COMMIT" => return Ok(stream),
            _ if commits => return Ok(stream),
            _ => {}
        }
        stream.write_all(&packet(1, OK)).await?;
    }
}

fn error(
    operation: Operation,
    code: u16,
    reply: &'static str,
    recorded: EventKind,
    because: &'static str,
) -> Case {
    let bytes = [&[0xff][..], &code.to_le_bytes(), b"#HY000", reply.as_bytes()].concat();
    Case { operation, reply, bytes, recorded, because }
}

pub(crate) fn mock_server() -> MockServer {
    use EventKind::{Fail, Info, Ok as Done};
    let deadlock = "1213 Deadlock found when trying to get lock; try restarting transaction";
    let committing = "1180 Got error 6 \"No such device or address\" during COMMIT";
    let changed = "1020 Record has changed since last read in table 'registers'";
    let done = |operation, because| Case {
        operation,
        reply: "OK",
        bytes: OK.to_vec(),
        recorded: Done,
        because,
    };
    MockServer {
        system: "MariaDB Galera",
        client: |address, interface| {
            Box::new(GaleraClient::new(Access::default(), address, interface))
        },
        serve: |stream| {
            Box::pin(async {
                let stream = serve(stream).await?;
                Ok((stream, Box::new(|reply: Vec<u8>| packet(1, &reply)) as Frame))
            })
        },
        greets: true,
        operations: &[WRITE, TXN],
        cases: vec![
            done(WRITE, "certified by all nodes"),
            error(WRITE, 1213, deadlock, Fail, "certification failed on all nodes"),
            error(
                WRITE,
                1205,
                "1205 Lock wait timeout exceeded; try restarting transaction",
                Fail,
                "ended before the change",
            ),
            error(
                WRITE,
                1047,
                "1047 WSREP has not yet prepared node for application use",
                Fail,
                "refused before the statement",
            ),
            error(
                WRITE,
                1146,
                "1146 Table 'bw.registers' doesn't exist",
                Fail,
                "refused before the statement",
            ),
            error(
                WRITE,
                1290,
                "1290 The MariaDB server is running with the --read-only option so it cannot execute this statement",
                Fail,
                "refused before the statement",
            ),
            error(WRITE, 1180, committing, Info, "the change may have reached other nodes"),
            done(TXN, "certified by all nodes"),
            error(TXN, 1213, deadlock, Fail, "certification failed on all nodes"),
            error(TXN, 1020, changed, Fail, "the transaction is rolled back"),
            error(TXN, 1180, committing, Info, "the change may have reached other nodes"),
        ],
    }
}
