//! Platform `namespaces`: every node has its own network and pid namespace, joined by a bridge.
//!
//! ```text
//! main ── enter() ──> Namespaces::new() ── topology (bridge, cables, addresses)
//!                                       ── fabric   (nftables on the bridge, or iptables)
//!                                          └─ switch  (carries the packets of shaped links)
//!                                       ── process  (stub = pid 1 of each node)
//! ```
//!
//! Invariants: needs neither root nor a helper program (except `iptables`, on request). Everything
//! lives in namespaces of the harness, so nothing is left when it ends, however it ends. The
//! network carries packets before a run begins.

pub mod enter;
mod hosts;
mod iptables;
mod netlink;
mod nftables;
mod platform;
mod prober;
mod switch;
mod topology;

pub use enter::{EnterError, EnterOptions, Entered, UserNamespace, enter};
pub use platform::Namespaces;

pub(crate) use iptables::{find_iptables, try_iptables};
pub(crate) use netlink::{Route, VethPair};
pub(crate) use nftables::install as install_nftables;
