//! Addresses for nodes that bind their ports themselves, or again after a restart.
//!
//! The operating system may give a port that it chose to anybody, as soon as its listener is
//! closed. These addresses are never given away: the host belongs to this process, and the port
//! lies below the ephemeral range and is handed out once.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU16, Ordering};

use tokio::net::TcpSocket;

/// 127.64.0.0/10 has a host for every process id of Linux.
const FIRST_HOST: Ipv4Addr = Ipv4Addr::new(127, 64, 0, 0);
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

static NEXT_PORT: AtomicU16 = AtomicU16::new(20_000);

/// An address at which nothing listens, unless the caller does.
pub(crate) fn own_address() -> SocketAddr {
    let host = Ipv4Addr::from_bits(FIRST_HOST.to_bits() + std::process::id());
    loop {
        let port = NEXT_PORT.fetch_add(1, Ordering::Relaxed);
        assert!(port < FIRST_EPHEMERAL_PORT, "no port of {host} can be bound");
        let address = SocketAddr::from((host, port));
        // A service may have the port on all hosts. The probe does not listen, so it is in nobody's
        // way if a child of another test inherits it until its `exec`.
        let probe = TcpSocket::new_v4().unwrap();
        probe.set_reuseaddr(true).unwrap();
        if probe.bind(address).is_ok() {
            return address;
        }
    }
}

/// So many of [`own_address`], as text.
#[cfg(feature = "rocksdb")]
pub(crate) fn own_addresses(count: usize) -> Vec<String> {
    (0..count).map(|_| own_address().to_string()).collect()
}

/// A listener whose address stays the caller's after it is closed.
pub(crate) fn own_listener() -> TcpListener {
    TcpListener::bind(own_address()).unwrap()
}
