//! The options of a client.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// The options of a client. Start with [`ClientOptions::new`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientOptions {
    /// Time limit for an operation with all its attempts.
    pub timeout: Duration,
    /// Time limit for one attempt.
    pub attempt_timeout: Duration,
    /// Time limit for connecting.
    pub connect_timeout: Duration,
    /// Maximum number of attempts of an operation; 1 disables retries.
    pub attempts_max: u32,
    /// The pause before the second attempt. It doubles with each attempt. The actual pause is a
    /// random time between half of it and all of it, so that clients that failed together do not
    /// retry together.
    pub backoff_min: Duration,
    /// The longest pause between attempts.
    pub backoff_max: Duration,
    /// Connect to the leader that a node names, instead of letting the nodes forward requests.
    /// Clients with shared connections share the leader's address.
    pub follow_leader: bool,
    /// The transport of requests.
    pub travel: Travel,
    /// TLS and the client's credentials.
    pub security: Security,
    /// Seed of the backoff jitter.
    pub seed: u64,
}

/// The transport of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Travel {
    /// All requests to a node are sent on one stream, several in a frame.
    Pipelined,
    /// Each request is a unary gRPC call.
    Unary,
}

/// TLS and the client's credentials.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Security {
    /// The TLS configuration, if the nodes use TLS.
    pub tls: Option<ClientTls>,
    /// The client's token, if the nodes require one.
    pub token: Option<Token>,
}

/// TLS files in the PEM format. They are read for each new connection, so that they can be
/// replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientTls {
    /// The CA that must have signed the nodes' certificates.
    pub ca: PathBuf,
    /// The client's certificate and key, if the nodes require them.
    pub identity: Option<ClientIdentity>,
    /// The name in the nodes' certificates; by default the host in each address.
    pub domain: Option<String>,
}

/// A certificate and its key, both PEM files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The certificate.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

/// A bearer token. Debug output does not contain it.
#[derive(Clone, PartialEq, Eq)]
pub enum Token {
    /// The token itself.
    Text(String),
    /// A file with the token, read for each new connection.
    File(PathBuf),
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Token::Text(_) => f.write_str("Token::Text(...)"),
            Token::File(path) => f.debug_tuple("Token::File").field(path).finish(),
        }
    }
}

impl ClientOptions {
    /// Options with which operations outlast an election.
    pub fn new() -> ClientOptions {
        ClientOptions {
            timeout: Duration::from_secs(5),
            attempt_timeout: Duration::from_millis(2_500),
            connect_timeout: Duration::from_millis(500),
            attempts_max: 100,
            backoff_min: Duration::from_millis(10),
            backoff_max: Duration::from_millis(500),
            follow_leader: false,
            travel: Travel::Pipelined,
            security: Security::default(),
            seed: 0,
        }
    }

    /// Options for a single attempt within this time, for callers that need the result of each
    /// attempt.
    pub fn single_attempt(timeout: Duration) -> ClientOptions {
        let options = ClientOptions::new();
        ClientOptions { timeout, attempt_timeout: timeout, attempts_max: 1, ..options }
    }
}

impl Default for ClientOptions {
    fn default() -> ClientOptions {
        ClientOptions::new()
    }
}
