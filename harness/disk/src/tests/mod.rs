//! These tests need neither FUSE nor privileges; `tests/platform` tests the mounted file system.

mod models;
mod random;
