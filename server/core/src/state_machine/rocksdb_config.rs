//! The settings of RocksDB that a user can change.

/// The configuration of RocksDB.
#[derive(Debug, Clone, PartialEq)]
pub struct RocksdbConfig {
    /// Blocks of the state that are kept in memory, uncompressed.
    pub block_cache_bytes: usize,
    /// Bloom filter bits per key; 0 for no filter. 10 bits avoid 99 of 100 reads of keys that a file does not have.
    pub bloom_bits: f64,
    /// Size of the write buffer (memtable), in bytes.
    pub write_buffer_bytes: usize,
}

impl RocksdbConfig {
    /// The values in production.
    pub const STANDARD: RocksdbConfig = RocksdbConfig {
        block_cache_bytes: 64 << 20,
        bloom_bits: 10.0,
        write_buffer_bytes: 32 << 20,
    };
}
