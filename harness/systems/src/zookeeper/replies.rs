//! Replies of ZooKeeper 3.8.

use tokio::io::AsyncWriteExt;
use workloads::history::EventKind;
use workloads::workload::Interface;

use super::client::{Reads, ZooKeeperClient};
use super::jute::Writer;
use super::session::read_frame;
use crate::access::Access;
use crate::replies::{Case, Frame, MockServer, Operation};

const WRITE: Operation = Operation { interface: Interface::Register, f: "write", value: "3" };

/// A reply without the number of its request: a transaction id, and the error.
fn case(reply: &'static str, error: i32, recorded: EventKind, because: &'static str) -> Case {
    let bytes = [&9_i64.to_be_bytes()[..], &error.to_be_bytes()].concat();
    Case { operation: WRITE, reply, bytes, recorded, because }
}

pub(crate) fn mock_server() -> MockServer {
    use EventKind::{Fail, Info, Ok as Done};
    MockServer {
        system: "ZooKeeper",
        client: |address, interface| {
            Box::new(ZooKeeperClient::new(
                Access::default(),
                address,
                interface,
                Reads::AsTheNodeHas,
            ))
        },
        serve: |mut stream| {
            Box::pin(async {
                read_frame(&mut stream).await?;
                let granted =
                    Writer::default().int(0).int(8000).long(1).buffer(&[0; 16]).bool(false);
                stream.write_all(&granted.frame()).await?;
                let request = read_frame(&mut stream).await?;
                let answer = move |reply: Vec<u8>| {
                    let reply = [&request[..4], &reply].concat();
                    let length = u32::try_from(reply.len()).unwrap().to_be_bytes();
                    [&length[..], &reply].concat()
                };
                Ok((stream, Box::new(answer) as Frame))
            })
        },
        greets: true,
        operations: &[WRITE],
        cases: vec![
            case("0", 0, Done, "a majority has it"),
            case("-102 NoAuth", -102, Fail, "refused without a change"),
            case("-112 SessionExpired", -112, Fail, "stands in the log in place of the change"),
            case("-118 SessionMoved", -118, Fail, "stands in the log in place of the change"),
            case("-127 ThrottledOp", -127, Fail, "refused without a change"),
            case("-4 ConnectionLoss", -4, Info, "the outcome is unknown"),
            case("-7 OperationTimeout", -7, Info, "the outcome is unknown"),
            case("-122 RequestTimeout", -122, Info, "the outcome is unknown"),
        ],
    }
}
