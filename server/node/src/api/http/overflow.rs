//! Refuses requests on connections over the limit, except for health checks and metrics.

use axum::extract::{ConnectInfo, Request};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::reply::Failure;
use crate::security::ConnectionHandle;

/// Paths that are served even on connections over the limit.
const PROBES: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

/// Middleware of all routes. Refuses the request if its connection is over the limit.
pub(super) async fn refuse_overflow(request: Request, next: Next) -> Response {
    let connection =
        request.extensions().get::<ConnectInfo<ConnectionHandle>>().map(|it| it.0.clone());
    let overflow = connection.as_ref().filter(|it| it.is_overflow());
    let is_probe = PROBES.contains(&request.uri().path());
    if let Some(overflow) = overflow.filter(|_| !is_probe) {
        overflow.refuse();
        let status = StatusCode::SERVICE_UNAVAILABLE;
        return with_connection_close(Failure::of_http(
            status,
            "LIMIT_EXCEEDED",
            "too many connections",
        ));
    }
    if let Some(connection) = &connection {
        connection.request_started();
    }
    let is_last =
        overflow.is_some() || connection.as_ref().is_some_and(ConnectionHandle::lacks_certificate);
    let answer = next.run(request).await;
    if is_last { with_connection_close(answer) } else { answer }
}

/// Adds a header that closes the connection after this response.
fn with_connection_close(answer: impl IntoResponse) -> Response {
    let mut answer = answer.into_response();
    answer.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    answer
}
