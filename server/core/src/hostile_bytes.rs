//! Random and corrupted bytes, for testing decoders of untrusted input.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const ROUNDS: u64 = 20_000;
const BYTES_MAX: usize = 200;

/// Gives the decoder random bytes, and the good ones with a few bytes changed, cut or doubled.
pub fn fuzz_decoder(good: &[Vec<u8>], decode: impl Fn(&[u8])) {
    let mut rng = ChaCha8Rng::seed_from_u64(7);
    for round in 0..ROUNDS {
        let mut bytes: Vec<u8> = if round % 4 == 0 || good.is_empty() {
            (0..rng.random_range(0..BYTES_MAX)).map(|_| rng.random()).collect()
        } else {
            good[rng.random_range(0..good.len())].clone()
        };
        for _ in 0..rng.random_range(0..4) {
            if bytes.is_empty() {
                break;
            }
            let at = rng.random_range(0..bytes.len());
            match rng.random_range(0..5) {
                0 => bytes.truncate(at),
                1 => bytes[at] = rng.random(),
                2 => bytes[at] = [0, 1, 0x7f, 0x80, 0xff][rng.random_range(0..5)],
                3 => bytes.extend_from_within(at..),
                _ => bytes.insert(at, 0xff),
            }
        }
        decode(&bytes);
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::membership::Configuration;
    use crate::types::NodeId;

    #[test_tiers::tier(ci)]
    fn journals() {
        fuzz_decoder(&[], crate::log_store::fuzz::journal);
        // A head and a record of entries, then the same again with the greatest numbers.
        let span = [4, 0, 0, 0, 0, 24, 0, 0, 0];
        let numbers = [[0xff; 8], [0; 8], [0xff; 8]].concat();
        let head = [&[1, 3, 5, 4, 33][..], &span, &numbers].concat();
        fuzz_decoder(
            &[head.clone(), [head.clone(), head].concat()],
            crate::log_store::fuzz::journal,
        );
    }

    #[test]
    fn snapshots() {
        let configuration = Configuration::initial(&[(NodeId(1), "n1:1".to_owned())].into());
        let good = configuration.encode_to_vec();
        fuzz_decoder(std::slice::from_ref(&good), crate::snapshot::fuzz::description);
        fuzz_decoder(&[vec![8, 7, 16, 1], good], crate::snapshot::fuzz::image);
    }
}
