//! Entry point for the fuzzer.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use prost::Message as _;
use proto::kv::PipelinedRequest;
use server_core::shard::ShardMap;
use server_core::types::NodeId;

use super::operation;
use super::router::ApiConfig;
use crate::config::{Limits, Mode};
use crate::resharding::ShardMapCache;
use crate::transport::Directory;

static VIEW: LazyLock<ShardMapCache> = LazyLock::new(|| {
    let map = ShardMap::initial(&[NodeId(1)].into(), 8);
    ShardMapCache::new(map).expect("the map has groups")
});

static CONFIG: LazyLock<ApiConfig> = LazyLock::new(|| ApiConfig {
    node: NodeId(1),
    cluster: "fuzz".to_owned(),
    storage: "memory",
    shards: VIEW.clone(),
    mode: Mode::Replicated,
    directory: Directory::new(BTreeMap::new()),
    limits: Limits::STANDARD,
    tick: Duration::from_millis(50),
    metrics: Default::default(),
    test_hooks: false,
});

/// Decodes bytes as a request, and runs all checks before the node gets it.
pub fn request(bytes: &[u8]) {
    let Ok(PipelinedRequest { request: Some(request), .. }) = PipelinedRequest::decode(bytes)
    else {
        return;
    };
    let checked = operation::check(&request, &CONFIG.limits);
    let _ = operation::group_of(&request, &VIEW.get());
    let _ = operation::served_by(&operation::for_forwarding(request.clone()));
    let asked = operation::to_node_request(&request, &CONFIG);
    assert!(checked.is_err() || asked.is_ok(), "{request:?} is in order, and cannot be asked");
}
