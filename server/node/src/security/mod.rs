//! Access control: connections, TLS, tokens, and the rights of clients and peers.
//!
//! ```text
//! TCP ──Acceptor──> TLS handshake ──> Connection ──Guard──> service
//!       │ too many      │ no TLS, no or a wrong certificate │ token, role, port
//!       └───────────────┴──────── refused, counted, logged ─┘
//! ```
//!
//! Threat model: an attacker can reach the ports, and can read and change the traffic, but has no
//! key, token or certificate of this cluster. Therefore:
//!
//! - clients authenticate with a certificate (`client-tls.ca`), a token (`token-file`), or both; a
//!   token without TLS can be overheard, and is meant for loopback;
//! - peers authenticate with a certificate of a CA of their own (`peer-tls.ca`), or with the
//!   cluster's token; the peers' port accepts no certificate or token of a client;
//! - if clients must authenticate and peers have no means to, the node admits no peer on any port;
//! - one table (`rights`) has the right that each route needs, over gRPC, on a pipeline and over
//!   HTTP;
//! - a request that a node forwards for a client carries the node's credentials: the node that
//!   received it has checked the client's right, and clients cannot reach the peers' port;
//! - unauthenticated traffic is limited in connections, bytes and time, and leaves room for peers
//!   and health checks.
//!
//! Tokens and certificates are reloaded when their files change. Pipelines and watches end when
//! their token loses its right; open connections stay.
//!
//! Out of scope: a node of the cluster that lies (Raft trusts its members), and an attacker who can
//! read the data directory or the key files.
//!
//! Without certificates and tokens a server listens on loopback only, unless `--insecure-bind` is
//! set.

mod acceptor;
mod connection_limiter;
mod guard;
mod refusal_log;
mod reload;
mod rights;
mod tls;
mod tokens;

pub use acceptor::{Acceptor, Connection, Incoming, Protocol};
pub use connection_limiter::ConnectionHandle;
pub(crate) use connection_limiter::OVERFLOW_SOCKETS_MAX;
pub use guard::{Caller, Denial, Guard, Port};
pub use refusal_log::RefusalLog;
pub use reload::Reload;
pub(crate) use reload::follow_files;
pub(crate) use rights::Route;
pub(crate) use tls::Anonymous;
pub use tls::{PeerTls, ServerTls, TlsError};
#[cfg(any(test, fuzzing))]
pub use tokens::fuzz as tokens_fuzz;
pub use tokens::{Credential, Right, Secret, TokenError, Tokens};
