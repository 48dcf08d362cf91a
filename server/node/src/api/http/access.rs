//! Checks the access of each request before its handler runs.

use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderValue, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use proto::admin::admin_server::Admin;
use proto::kv::ErrorKind;
use proto::kv::kv_server::Kv;

use super::gateway::{Gateway, Shared};
use super::host::foreign_host;
use super::reply::Failure;
use crate::metrics::Refused;
use crate::security::{Caller, ConnectionHandle, Port, Route};

/// Middleware of all routes. Adds the [`Caller`] to a request, or refuses it.
pub(super) async fn check<K: Kv, A: Admin>(
    State(gateway): Shared<K, A>,
    mut request: Request,
    next: Next,
) -> Response {
    let admitted = admit(&gateway, &request);
    match admitted {
        Ok(caller) => {
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(failure) => failure.into_response(),
    }
}

fn admit<K, A>(gateway: &Gateway<K, A>, request: &Request) -> Result<Caller, Failure> {
    let config = &gateway.config;
    let headers = request.headers();
    let route = Route::Http(request.method(), request.uri().path());
    let connection = request.extensions().get::<ConnectInfo<ConnectionHandle>>();
    if connection.is_some_and(|connection| connection.lacks_certificate()) && !route.is_public() {
        config.metrics.refused(Refused::Handshake);
        let message = "this request needs a client certificate".to_owned();
        return Err(Failure::of_kind(ErrorKind::Unauthenticated, message));
    }
    let own = || [config.directory.http_address(config.node), config.directory.client(config.node)];
    if !config.has_tls
        && !config.guard.has_tokens()
        && !route.is_public()
        && let Some(host) = foreign_host(headers, own().into_iter().flatten())
    {
        config.metrics.refused(Refused::Permission);
        let message = format!(
            "`{host}` is no name of this node\n\
             hint: use an address, or set http.advertise to that name, or use tokens or TLS"
        );
        return Err(Failure::of_kind(ErrorKind::PermissionDenied, message));
    }
    let authorization = headers.get(header::AUTHORIZATION).map(HeaderValue::as_bytes);
    let admitted = config.guard.admit_route(Port::Clients, route, authorization);
    admitted.map_err(|denial| Failure::of_kind(denial.kind, denial.message))
}
