//! The request that a node needs if it is alone in its `--peers`.

use proto::client::Client;

use crate::eventually::eventually;
use crate::timeouts::single_attempt;

/// Waits until the node at this address answers, and makes it found its cluster.
pub(crate) async fn init(address: &str) {
    let mut client = Client::new(vec![address.to_owned()], single_attempt());
    eventually("the node founds its cluster", async || client.init().await.ok()).await;
}
