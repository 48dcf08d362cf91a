//! Timeouts of clients and nodes that a busy machine does not reach.

use std::time::Duration;

use proto::client::ClientOptions;
use server::Limits;

/// For a request that should succeed. It is shorter than the deadline of `eventually`, so that a
/// request in there can be repeated.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The election timeout in ticks of 20 ms: that of the standard preset.
pub(crate) const ELECTION_TICKS: usize = 25;

/// Options of a client that waits longer than a node takes to refuse a request.
pub(crate) fn client_options() -> ClientOptions {
    ClientOptions {
        timeout: REQUEST_TIMEOUT,
        attempt_timeout: REQUEST_TIMEOUT,
        connect_timeout: REQUEST_TIMEOUT,
        ..ClientOptions::new()
    }
}

/// Like [`client_options`], for a client that never retries.
pub(crate) fn single_attempt() -> ClientOptions {
    ClientOptions { attempts_max: 1, ..client_options() }
}

/// For tests in which no request should time out at a node.
pub(crate) fn with_long_requests(limits: Limits) -> Limits {
    Limits { request_timeout: REQUEST_TIMEOUT, ..limits }
}
