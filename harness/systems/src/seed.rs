//! Named random streams, all derived from one printed seed.
//!
//! Each purpose has a stream of its own, so that more random choices in one part of a run change
//! nothing in another part.

use rand::SeedableRng;
use rand::rand_core::Rng;
use rand_chacha::ChaCha8Rng;

/// The seed of the stream with this name. The streams are independent: drawing more numbers from
/// one does not change another.
pub fn stream_seed(seed: u64, name: &str) -> u64 {
    let part = |seed: u64, part: &[u8]| {
        let mut material = [0_u8; 32];
        material[..8].copy_from_slice(&seed.to_le_bytes());
        material[8..][..part.len()].copy_from_slice(part);
        ChaCha8Rng::from_seed(material).next_u64()
    };
    // The first 24 bytes of a name fill the key; the rest of a longer name selects a stream of that
    // stream.
    let (first, rest) = name.as_bytes().split_at(name.len().min(24));
    rest.chunks(24).fold(part(seed, first), part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_differ_by_seed_and_by_name() {
        assert_eq!(stream_seed(1, "plan"), stream_seed(1, "plan"));
        assert_ne!(stream_seed(1, "plan"), stream_seed(2, "plan"));
        assert_ne!(stream_seed(1, "plan"), stream_seed(1, "nemesis"));
        let long = "redis-sentinel-min-replicas";
        assert_ne!(stream_seed(1, &format!("{long} 0")), stream_seed(1, &format!("{long} 1")));
        assert_ne!(stream_seed(1, &long[..24]), stream_seed(1, long));
    }
}
