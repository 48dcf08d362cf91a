//! Fills a store with large values, and empties it again.

use std::sync::LazyLock;

use bytes::Bytes;
use proto::client::{Client, ClientError};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::eventually::eventually;
use crate::timeouts::client_options;

pub(crate) const MIB: u64 = 1 << 20;
const VALUE_BYTES: usize = 256 << 10;

pub(crate) fn client(addresses: &[String]) -> Client {
    Client::new(addresses.to_vec(), client_options())
}

/// A value that cannot be compressed.
pub(crate) fn noise() -> Bytes {
    static NOISE: LazyLock<Bytes> = LazyLock::new(|| {
        let mut value = vec![0; VALUE_BYTES];
        ChaCha8Rng::seed_from_u64(1).fill(&mut value[..]);
        value.into()
    });
    Bytes::clone(&NOISE)
}

/// Puts new keys until so many are written or the cluster is out of space. Returns their number.
pub(crate) async fn fill(client: &mut Client, keys: std::ops::Range<usize>) -> usize {
    let value = noise();
    for key in keys.clone() {
        match client.put(key.to_string(), value.clone()).await {
            Ok(_) => {}
            Err(ClientError::Definite(failure)) if failure.is_out_of_space() => return key,
            Err(error) => panic!("{error}"),
        }
    }
    keys.end
}

/// Writes all these keys. Refusals must end by themselves.
pub(crate) async fn fill_patiently(client: &mut Client, count: usize) {
    let mut written = 0;
    while written < count {
        written = eventually("writes resume", async || {
            Some(fill(client, written..count).await).filter(|reached| *reached > written)
        })
        .await;
    }
}

pub(crate) async fn delete(client: &mut Client, count: usize) {
    for key in 0..count {
        assert!(client.delete(key.to_string()).await.unwrap().previous.is_some(), "{key}");
    }
}
