//! Replies of PostgreSQL 15 to COMMIT.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::IsolationLevel;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::client::{ClientOptions, PostgresClient};
use crate::ReadMode;
use crate::access::Access;
use crate::replies::{Case, Frame, MockServer, Operation};

const WRITE: Operation = Operation { interface: Interface::Register, f: "write", value: "3" };

fn message(kind: u8, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len() + 4).unwrap().to_be_bytes();
    [&[kind], &length[..], payload].concat()
}

/// The answer to a statement with parameters: one column with `false`, or no rows.
fn answer(has_row: bool) -> Vec<u8> {
    // Parsed, bound, and no parameters.
    let mut all = [message(b'1', &[]), message(b'2', &[]), message(b't', &[0, 0])].concat();
    if has_row {
        // Its name, table, column, type (16 is boolean), size, modifier and format (binary).
        let column = b"\0\x01c\0\0\0\0\0\0\0\0\0\0\x10\0\x01\xff\xff\xff\xff\0\x01";
        all.extend(message(b'T', column));
        all.extend(message(b'D', b"\0\x01\0\0\0\x01\0"));
    } else {
        all.extend(message(b'n', &[]));
    }
    all.extend(message(b'C', b"INSERT 0 1\0"));
    all
}

/// The message about the state of the session: idle, or in a transaction.
fn ready(state: u8) -> Vec<u8> {
    message(b'Z', &[state])
}

async fn serve(mut stream: TcpStream) -> io::Result<TcpStream> {
    let length = stream.read_u32().await? as usize;
    stream.read_exact(&mut vec![0; length - 4]).await?;
    stream.write_all(&[message(b'R', &[0; 4]), ready(b'I')].concat()).await?;
    let mut asks_for_role = false;
    loop {
        let kind = stream.read_u8().await?;
        let length = stream.read_u32().await? as usize;
        let mut payload = vec![0; length - 4];
        stream.read_exact(&mut payload).await?;
        let text = String::from_utf8_lossy(&payload);
        match kind {
            b'Q' if text.starts_with("COMMIT") => return Ok(stream),
            b'Q' => {
                let begun = [message(b'C', b"START TRANSACTION\0"), ready(b'T')].concat();
                stream.write_all(&begun).await?;
            }
            b'P' => asks_for_role = text.contains("pg_is_in_recovery"),
            // The end of a statement with parameters.
            b'S' => {
                let state = if asks_for_role { b'I' } else { b'T' };
                stream.write_all(&[answer(asks_for_role), ready(state)].concat()).await?;
            }
            _ => {}
        }
    }
}

fn error(
    code: &'static str,
    reply: &'static str,
    recorded: EventKind,
    because: &'static str,
) -> Case {
    let fields = format!("SERROR\0VERROR\0C{code}\0M{reply}\0\0");
    let bytes = [message(b'E', fields.as_bytes()), ready(b'I')].concat();
    Case { operation: WRITE, reply, bytes, recorded, because }
}

pub(crate) fn mock_server() -> MockServer {
    use EventKind::{Fail, Info, Ok as Done};
    MockServer {
        system: "PostgreSQL and Patroni",
        client: |address, interface| {
            let (isolation, read_mode) = (IsolationLevel::Serializable, ReadMode::Linearizable);
            let options = ClientOptions { interface, isolation, read_mode };
            Box::new(PostgresClient::new(Access::default(), address, options))
        },
        serve: |stream| {
            Box::pin(async {
                let stream = serve(stream).await?;
                Ok((stream, Box::new(|reply| reply) as Frame))
            })
        },
        greets: true,
        operations: &[WRITE],
        cases: vec![
            Case {
                operation: WRITE,
                reply: "COMMIT",
                bytes: [message(b'C', b"COMMIT\0"), ready(b'I')].concat(),
                recorded: Done,
                because: "on the disk of the primary",
            },
            error(
                "40001",
                "40001 could not serialize access due to read/write dependencies among transactions",
                Fail,
                "raised before the commit is written",
            ),
            error("40P01", "40P01 deadlock detected", Fail, "raised before the commit is written"),
            error(
                "23505",
                "23505 duplicate key value violates unique constraint",
                Fail,
                "raised before the commit is written",
            ),
            error("40003", "40003 statement completion unknown", Info, "the outcome is unknown"),
            error(
                "57P01",
                "57P01 terminating connection due to administrator command",
                Info,
                "may follow the commit",
            ),
            error(
                "53100",
                "53100 could not extend file: No space left on device",
                Info,
                "may follow the commit",
            ),
        ],
    }
}
