//! A client that writes large values at the start of a run, so that etcd's log needs a second file.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::session::Session;
use super::wire::PutRequest;
use super::wire::kv_client::KvClient;
use crate::access::Access;

/// Time limit of one write, and the pause after it.
const TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(20);

/// Writes a MiB to one key, in `writes` attempts.
pub(super) async fn fill(access: Access, address: SocketAddr, writes: u64) {
    let Ok(session) = Session::open(&access, address).await else { return };
    let key = Bytes::from(access.prefix('/') + "filler");
    let put = PutRequest { key, value: vec![b'f'; 1 << 20].into(), lease: 0 };
    let mut client = KvClient::new(session.channel.clone());
    for _ in 0..writes {
        // The result does not matter.
        drop(tokio::time::timeout(TIMEOUT, client.put(session.request(put.clone()))).await);
        tokio::time::sleep(PAUSE).await;
    }
    let small = PutRequest { value: Bytes::new(), ..put };
    drop(tokio::time::timeout(TIMEOUT, client.put(session.request(small))).await);
}
