//! A short run of the targets in `fuzz/`: each decoder of bytes from outside, on
//! random bytes and on mutilated good ones.

use prost::Message as _;
use proto::kv::pipelined_request::Request;
use proto::kv::{PipelinedRequest, PutRequest, RequestContext, ScanRequest};
use protobuf::Message as _;
use raft::eraftpb;
use server_core::command::{Command, LogCommand, Put};
use server_core::hostile_bytes::fuzz_decoder;
use server_core::shard::ShardMap;
use server_core::types::NodeId;

fn as_text(decode: impl Fn(&str)) -> impl Fn(&[u8]) {
    move |bytes| decode(&String::from_utf8_lossy(bytes))
}

#[test]
fn commands() {
    let put = Put { key: "k".into(), value: "v".into(), lease: 3 };
    let good = LogCommand::new(7, 2, Command::Put(put)).encode_entry();
    fuzz_decoder(&[good], |bytes| {
        if let Ok(command) = LogCommand::decode_entry(bytes.to_vec().into()) {
            assert_eq!(LogCommand::decode_entry(command.encode_entry().into()).unwrap(), command);
        }
    });
}

#[test]
fn shard_maps() {
    let good = ShardMap::initial(&[NodeId(1), NodeId(2)].into(), 3).encode_map();
    fuzz_decoder(&[good], |bytes| {
        if let Ok(map) = ShardMap::decode_map(bytes) {
            let shards = server_core::shard::Shards::new(map).unwrap();
            assert!(!shards.members(shards.group_of(bytes)).is_empty());
        }
    });
}

#[test]
fn peers() {
    let mut message = eraftpb::Message { from: 2, to: 1, term: 3, ..Default::default() };
    message.set_entries(vec![eraftpb::Entry { index: 4, ..Default::default() }].into());
    fuzz_decoder(&[message.write_to_bytes().unwrap()], crate::transport::fuzz::peer);
}

#[test]
fn requests() {
    let context = Some(RequestContext::default());
    let put = PutRequest { context, key: "k".into(), value: "v".into(), lease: 1 };
    let scan = ScanRequest { context, limit: 3, ..ScanRequest::default() };
    let good = [Request::Put(put), Request::Scan(scan)]
        .map(|it| PipelinedRequest { id: 1, timeout_ms: 9, request: Some(it) }.encode_to_vec());
    fuzz_decoder(&good, crate::api::grpc_fuzz::request);
}

#[test]
fn urls() {
    let good = [&b"timeout=5s&limit=3&prefix=%00%ff"[..], b"a/b%2Fc", b"session=1&sequence=2"];
    fuzz_decoder(&good.map(<[u8]>::to_vec), as_text(crate::api::http_fuzz::query));
}

#[test]
fn tokens() {
    let good = b"# who\n0b6e6f9c8d0d4a53 read\n6f0c2f2f1a0e4b8f write\n".to_vec();
    fuzz_decoder(&[good], as_text(crate::security::tokens_fuzz));
}

#[test_tiers::tier(ci)]
fn settings() {
    let good = crate::config::SAMPLE.replace("# ", "").into_bytes();
    let short = b"node = 1\npeers = { 1 = \"127.0.0.1:7001\" }\n[timing]\ntick = \"5ms\"".to_vec();
    fuzz_decoder(&[good, short], as_text(crate::config::fuzz));
}
