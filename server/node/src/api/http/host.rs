//! Protects a store without tokens and TLS from web pages.
//!
//! A web site can let its name resolve to the store's address, such as 127.0.0.1 or one of a private
//! network (DNS rebinding). The browser then treats the store as a part of that site, and lets its
//! pages read and write keys. The `Host` header still contains the name.

use std::net::IpAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, header};

/// Domains in which no public name can be registered: those of this machine, of private networks and Docker, and of
/// services in Kubernetes.
const PRIVATE_DOMAINS: [&str; 4] = [".localhost", ".internal", ".svc", ".cluster.local"];

/// The `Host` header, if it contains the name of a web site: a public name with a dot that is in
/// none of the node's `own` addresses.
pub(super) fn foreign_host(
    headers: &HeaderMap,
    mut own: impl Iterator<Item = String>,
) -> Option<&str> {
    let host = headers.get(header::HOST)?.to_str().unwrap_or("not text.");
    let authority = host.parse::<Authority>().ok();
    let name = authority.as_ref().map_or(host, Authority::host).to_ascii_lowercase();
    let is_address = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let is_own = PRIVATE_DOMAINS.iter().any(|domain| name.ends_with(domain))
        || own.any(|own| {
            own.rsplit_once(':').is_some_and(|(own, _)| own.eq_ignore_ascii_case(&name))
        });
    (name.contains('.') && !is_address && !is_own).then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_names_of_this_machine_are_not_foreign() {
        let is_foreign = |host: &str| {
            let headers = HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]);
            foreign_host(&headers, ["store.lan:8080".to_owned()].into_iter()).is_some()
        };
        for host in [
            "127.0.0.1",
            "127.0.0.1:80",
            "[::1]:80",
            "localhost:1",
            "a.localhost",
            "Store.lan:9",
            "node1:9001",
            "host.docker.internal:9001",
            "kv-0.kv.default.svc.cluster.local",
            "",
        ] {
            assert!(!is_foreign(host), "{host}");
        }
        for host in
            ["evil.example", "evil.example:80", "127.0.0.1.evil.example", "a b.c", "a.svc.example"]
        {
            assert!(is_foreign(host), "{host}");
        }
        assert_eq!(
            foreign_host(&HeaderMap::new(), std::iter::empty()),
            None,
            "HTTP/1.0 and HTTP/2 need none"
        );
    }
}
