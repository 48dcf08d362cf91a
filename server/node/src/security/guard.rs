//! Authorization: whether the sender of a request has the right that its route needs (`rights`).

use std::sync::Arc;

use proto::kv::ErrorKind;
use proto::kv::pipelined_request::Request;

use super::refusal_log::RefusalLog;
use super::rights::{Need, Route};
use super::tokens::{Credential, Right, Secret, Tokens};
use crate::metrics::{Metrics, Refused};

/// A port of the server, by the sides that may connect to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// Clients and peers, if peers have no port of their own.
    Shared,
    /// Clients only.
    Clients,
    /// Peers only. If TLS is set up, the handshake has proven that they are peers.
    Peers,
}

/// The sender of a request, which travels in the request's extensions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller {
    /// A client with this right.
    Client(Right),
    /// A node of the cluster, for itself or for one of its clients.
    Peer,
}

impl Caller {
    /// Does the sender have this right?
    pub fn has_right(self, right: Right) -> bool {
        match self {
            Caller::Client(own) => own >= right,
            Caller::Peer => true,
        }
    }

    /// Checks whether the sender of a pipeline may perform this operation.
    pub(crate) fn admit_operation(self, request: &Request) -> Result<(), Denial> {
        match (self, Route::Pipelined(request).required_access()) {
            (Caller::Peer, _) | (Caller::Client(_), Need::Nothing) => Ok(()),
            (Caller::Client(own), Need::Right(right)) => check_role(own, right),
            (Caller::Client(_), Need::Peer) => {
                let message = "only peers may do this".to_owned();
                Err(Denial { kind: ErrorKind::PermissionDenied, message })
            }
        }
    }
}

/// The reason why a request is refused. The request has had no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Denial {
    /// `Unauthenticated` or `PermissionDenied`.
    pub kind: ErrorKind,
    /// The message for the client.
    pub message: String,
}

/// Checks the rights of requests.
#[derive(Debug)]
pub struct Guard {
    tokens: Option<Arc<Tokens>>,
    cluster_token: Option<Secret>,
    admits_peers: bool,
    metrics: Arc<Metrics>,
    log: Arc<RefusalLog>,
}

impl Guard {
    /// A guard with these tokens. Without tokens for clients every client may do everything.
    pub fn new(
        tokens: Option<Arc<Tokens>>,
        cluster_token: Option<Secret>,
        metrics: Arc<Metrics>,
        log: Arc<RefusalLog>,
    ) -> Guard {
        Guard { tokens, cluster_token, admits_peers: true, metrics, log }
    }

    /// Refuses all peers, for a node that cannot tell them from strangers.
    pub(crate) fn without_peers(self) -> Guard {
        Guard { admits_peers: false, ..self }
    }

    /// Do clients need a token?
    pub(crate) fn has_tokens(&self) -> bool {
        self.tokens.is_some()
    }

    /// Checks whether this gRPC method may be called. `authorization` is the header of that name.
    pub fn admit(
        &self,
        port: Port,
        path: &str,
        authorization: Option<&[u8]>,
    ) -> Result<Caller, Denial> {
        self.admit_route(port, Route::Grpc(path), authorization)
    }

    /// Checks whether a request may use this route.
    pub(crate) fn admit_route(
        &self,
        port: Port,
        route: Route<'_>,
        authorization: Option<&[u8]>,
    ) -> Result<Caller, Denial> {
        match route.required_access() {
            Need::Nothing => Ok(Caller::Client(Right::Read)),
            Need::Right(right) => self.admit_right(port, right, authorization),
            Need::Peer => self.admit_peer(port, authorization),
        }
    }

    /// Is this gRPC method served on a connection over the limit?
    pub(crate) fn is_served_over_limit(path: &str) -> bool {
        matches!(Route::Grpc(path).required_access(), Need::Nothing | Need::Peer)
    }

    /// Checks whether a client has this right.
    pub(crate) fn admit_right(
        &self,
        port: Port,
        right: Right,
        authorization: Option<&[u8]>,
    ) -> Result<Caller, Denial> {
        let token = authorization.and_then(bearer);
        match port {
            Port::Peers => return self.admit_peer(port, authorization),
            Port::Shared if self.shows_cluster_token(token.as_ref()) => return Ok(Caller::Peer),
            Port::Shared | Port::Clients => {}
        }
        let Some(tokens) = &self.tokens else { return Ok(Caller::Client(Right::Admin)) };
        let Some(token) = token else {
            return Err(self.unauthenticated("no token; send it as `authorization: Bearer TOKEN`"));
        };
        let Some(own) = tokens.right(&token) else {
            return Err(self.unauthenticated("the token is unknown"));
        };
        check_role(own, right).inspect_err(|denial| {
            self.metrics.refused(Refused::Permission);
            self.log.warn("request", &denial.message);
        })?;
        Ok(Caller::Client(own))
    }

    /// The token with which a client was admitted, if tokens are in use.
    pub(crate) fn credential(
        &self,
        caller: Caller,
        authorization: Option<&[u8]>,
    ) -> Option<Credential> {
        let tokens = self.tokens.as_ref().filter(|_| caller != Caller::Peer)?;
        Some(Credential { tokens: Arc::clone(tokens), token: authorization.and_then(bearer)? })
    }

    fn admit_peer(&self, port: Port, authorization: Option<&[u8]>) -> Result<Caller, Denial> {
        let is_peer = self.cluster_token.is_none()
            || self.shows_cluster_token(authorization.and_then(bearer).as_ref());
        match port {
            Port::Clients => Err(self.not_a_peer("this port is for clients")),
            Port::Shared | Port::Peers if !self.admits_peers => {
                Err(self.not_a_peer("this node has neither a cluster token nor TLS for peers"))
            }
            Port::Shared | Port::Peers if is_peer => Ok(Caller::Peer),
            Port::Shared | Port::Peers => Err(self.not_a_peer("no token of this cluster")),
        }
    }

    fn shows_cluster_token(&self, token: Option<&Secret>) -> bool {
        match (&self.cluster_token, token) {
            (Some(own), Some(token)) => own.is(token),
            (Some(_), None) | (None, _) => false,
        }
    }

    fn not_a_peer(&self, reason: &str) -> Denial {
        self.metrics.refused(Refused::Peer);
        self.log.warn("peer", reason);
        let message = format!("not a peer: {reason}");
        Denial { kind: ErrorKind::PermissionDenied, message }
    }

    fn unauthenticated(&self, reason: &str) -> Denial {
        self.metrics.refused(Refused::Token);
        self.log.warn("request", reason);
        Denial { kind: ErrorKind::Unauthenticated, message: reason.to_owned() }
    }
}

fn check_role(own: Right, needed: Right) -> Result<(), Denial> {
    if own >= needed {
        return Ok(());
    }
    let message = format!("the token's role is {}, and this needs {}", own.name(), needed.name());
    Err(Denial { kind: ErrorKind::PermissionDenied, message })
}

/// The token in `Bearer TOKEN`.
fn bearer(header: &[u8]) -> Option<Secret> {
    let (scheme, token) = header.split_at_checked(7)?;
    if !scheme.eq_ignore_ascii_case(b"bearer ") {
        return None;
    }
    Secret::new(token.trim_ascii())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const GET: &str = "/breakwater.kv.v1.Kv/Get";
    const PUT: &str = "/breakwater.kv.v1.Kv/Put";
    const STREAM: &str = "/breakwater.raft.v1.Peer/Stream";

    fn guard(has_tokens: bool, has_cluster_token: bool) -> Guard {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        fs::write(&path, "reader-token read\nwriter-token write\nboss-token admin\n").unwrap();
        let tokens = has_tokens.then(|| Arc::new(Tokens::load(&path).unwrap()));
        let cluster = has_cluster_token.then(|| Secret::new(b"cluster-token").unwrap());
        Guard::new(tokens, cluster, Arc::default(), Arc::default())
    }

    #[track_caller]
    fn denied(result: Result<Caller, Denial>, kind: ErrorKind) {
        assert_eq!(result.unwrap_err().kind, kind);
    }

    #[test]
    fn without_tokens_clients_have_all_rights() {
        let guard = guard(false, false);
        assert_eq!(guard.admit(Port::Shared, PUT, None), Ok(Caller::Client(Right::Admin)));
        assert_eq!(guard.admit(Port::Shared, STREAM, None), Ok(Caller::Peer));
        denied(guard.admit(Port::Clients, STREAM, None), ErrorKind::PermissionDenied);
    }

    #[test]
    fn roles_limit_the_allowed_methods() {
        let guard = guard(true, true);
        let with = |path: &str, token: &str| {
            guard.admit(Port::Shared, path, Some(format!("Bearer {token}").as_bytes()))
        };
        assert_eq!(with(GET, "reader-token"), Ok(Caller::Client(Right::Read)));
        denied(with(PUT, "reader-token"), ErrorKind::PermissionDenied);
        assert_eq!(with(PUT, "writer-token"), Ok(Caller::Client(Right::Write)));
        let change = "/breakwater.admin.v1.Admin/ChangeMembers";
        denied(with(change, "writer-token"), ErrorKind::PermissionDenied);
        assert_eq!(with(change, "boss-token"), Ok(Caller::Client(Right::Admin)));
        denied(with("/some.new.Service/Method", "writer-token"), ErrorKind::PermissionDenied);
        denied(with(GET, "nobodys-token"), ErrorKind::Unauthenticated);
        denied(guard.admit(Port::Shared, GET, None), ErrorKind::Unauthenticated);
        let basic = Some(&b"Basic reader-token"[..]);
        denied(guard.admit(Port::Shared, GET, basic), ErrorKind::Unauthenticated);
        guard.admit(Port::Shared, "/grpc.health.v1.Health/Check", None).unwrap();
        assert_eq!(guard.metrics.refusals(Refused::Token), 3);
        assert_eq!(guard.metrics.refusals(Refused::Permission), 3);
    }

    #[test]
    fn peers_are_peers_and_no_client_is_one() {
        let guard = guard(true, true);
        let with = |port, path: &str, token: &str| {
            guard.admit(port, path, Some(format!("Bearer {token}").as_bytes()))
        };
        for port in [Port::Shared, Port::Peers] {
            assert_eq!(with(port, STREAM, "cluster-token"), Ok(Caller::Peer));
            assert_eq!(with(port, PUT, "cluster-token"), Ok(Caller::Peer));
            denied(with(port, STREAM, "boss-token"), ErrorKind::PermissionDenied);
        }
        denied(with(Port::Peers, GET, "boss-token"), ErrorKind::PermissionDenied);
        denied(with(Port::Clients, STREAM, "cluster-token"), ErrorKind::PermissionDenied);
        denied(with(Port::Clients, GET, "cluster-token"), ErrorKind::Unauthenticated);
        assert_eq!(guard.metrics.refusals(Refused::Peer), 4);
    }
}
