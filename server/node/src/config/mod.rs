//! The configuration of a server. It is resolved once, at the start.
//!
//! ```text
//! defaults < --config FILE < --set KEY=VALUE < flags ──> Settings ──resolve──> ServerConfig
//!                                                           ^                      │
//!                                                           └── --print-config ────┘
//! ```
//!
//! [`Settings`] is what users write, and [`ServerConfig`] is complete and checked; each can be
//! converted to the other. All defaults are in `settings.rs`. `sample.toml` documents them for
//! users, and a test compares the two.

mod args;
mod check;
mod duration;
#[cfg(any(test, fuzzing))]
mod fuzz;
mod server_config;
mod settings;
#[cfg(test)]
mod tests;

pub use args::parse_peers;
pub use args::{Peers, ServeArgs, StorageKind, UsageError};
pub use check::ConfigError;
pub use duration::parse as parse_duration;
#[cfg(any(test, fuzzing))]
pub use fuzz::settings as fuzz;
pub use server_config::{
    HttpConfig, Limits, Mode, SecurityConfig, ServerConfig, SnapshotConfig, Storage, TlsFiles,
};
pub use server_core::state_machine::RocksdbConfig;
pub use settings::{SAMPLE, Settings, SettingsError, Timing};
