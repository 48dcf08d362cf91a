//! The routes of the HTTP gateway, and the code that all requests share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::{ConnectInfo, Extension, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Json, Response};
use axum::routing::get;
use bytes::Bytes;
use futures_util::StreamExt as _;
use proto::admin::admin_server::Admin;
use proto::admin::{StatusRequest, StatusResponse};
use proto::kv::kv_server::Kv;
use proto::kv::{ErrorKind, RequestContext};
use serde_json::{Value, json};
use server_core::types::NodeId;

use super::query::{Query, decode};
use super::reply::Failure;
use super::{access, kv, overflow};
use crate::api::grpc::{Api, LargeRequests, Unread};
use crate::api::readiness::Readiness;
use crate::metrics::{Metrics, Operation, classic_text, render_metrics};
use crate::security::{Caller, ConnectionHandle, Guard};
use crate::transport::Directory;

/// Time for the body to arrive, in addition to the request timeout.
const BODY_PATIENCE: Duration = Duration::from_secs(1);

/// The configuration of the gateway.
#[derive(Debug)]
pub struct GatewayConfig {
    /// This node.
    pub node: NodeId,
    /// Maximum size of a request body.
    pub body_bytes_max: usize,
    /// Time limit for a request.
    pub request_timeout: Duration,
    /// Redirect to the leader instead of forwarding, unless the request says otherwise?
    pub redirect: bool,
    /// Does the port speak HTTPS?
    pub has_tls: bool,
    /// Checks the rights of requests.
    pub guard: Arc<Guard>,
    /// Metrics of the server.
    pub metrics: Arc<Metrics>,
    /// Readiness of the node.
    pub readiness: Readiness,
    /// The nodes' addresses for clients.
    pub directory: Directory,
}

/// The HTTP gateway to the store's services.
#[derive(Debug)]
pub struct Gateway<K, A> {
    pub(super) kv: K,
    admin: A,
    pub(super) config: GatewayConfig,
    large_requests: Option<LargeRequests>,
    unread: Unread,
}

impl<K: Kv, A: Admin> Gateway<K, A> {
    /// A gateway to these services.
    pub fn new(kv: K, admin: A, config: GatewayConfig) -> Gateway<K, A> {
        Gateway { kv, admin, config, large_requests: None, unread: Unread::default() }
    }

    /// Shares the limits of `api` for large bodies and unread replies.
    pub(crate) fn with_admission(self, api: &Api) -> Gateway<K, A> {
        let (large_requests, unread) = (Some(api.large_requests.clone()), api.unread.clone());
        Gateway { large_requests, unread, ..self }
    }

    /// The routes.
    pub(crate) fn into_router(self) -> Router {
        let key = get(kv::get::<K, A>).put(kv::put::<K, A>).delete(kv::delete::<K, A>);
        let unread = axum::middleware::from_fn_with_state(self.unread.clone(), count_reply);
        let gateway = Arc::new(self);
        let access =
            axum::middleware::from_fn_with_state(Arc::clone(&gateway), access::check::<K, A>);
        Router::new()
            .route("/v1/kv", get(kv::list::<K, A>))
            .route("/v1/kv/", key.clone())
            .route("/v1/kv/{*key}", key)
            .route("/v1/status", get(status::<K, A>))
            .route("/healthz", get(async || "ok\n"))
            .route("/readyz", get(ready::<K, A>))
            .route("/metrics", get(metrics::<K, A>))
            .route_layer(unread)
            .route_layer(access)
            .fallback(async || {
                Failure::of_http(StatusCode::NOT_FOUND, "NO_SUCH_PATH", "no such path")
            })
            .method_not_allowed_fallback(async || {
                let status = StatusCode::METHOD_NOT_ALLOWED;
                Failure::of_http(status, "NO_SUCH_METHOD", "the path has no such method")
            })
            .layer(axum::middleware::from_fn(overflow::refuse_overflow))
            .with_state(gateway)
    }

    /// Performs a client's operation, and updates its metrics.
    pub(super) async fn run_operation(
        &self,
        operation: Operation,
        uri: &Uri,
        work: impl Future<Output = Result<Response, Failure>>,
    ) -> Response {
        let started = Instant::now();
        let patience = self.config.request_timeout + BODY_PATIENCE;
        let result = match tokio::time::timeout(patience, work).await {
            Ok(result) => result,
            // The store's own timeout is shorter, so the body was slow.
            Err(_) => Err(Failure::of_kind(
                ErrorKind::Timeout,
                "the request did not arrive in time".to_owned(),
            )),
        };
        let measured = self.config.metrics.group(0);
        measured.operation(operation, started.elapsed());
        result.unwrap_or_else(|failure| {
            measured.record_failure(operation);
            if let Some(limit) = failure.exceeded_limit() {
                self.config.metrics.limit_hit(limit);
            }
            self.redirect(&failure, uri).unwrap_or_else(|| failure.into_response())
        })
    }

    /// A redirect to the leader, if the request needs one and the leader's HTTP address is known. A
    /// forwarded request never fails for that reason.
    fn redirect(&self, failure: &Failure, uri: &Uri) -> Option<Response> {
        let query = Query::parse(uri.query().unwrap_or("")).ok()?;
        if !self.wants_redirect(&query) {
            return None;
        }
        let address = self.config.directory.http_address(NodeId(failure.leader()?))?;
        let scheme = if self.config.has_tls { "https" } else { "http" };
        let location = HeaderValue::from_str(&format!("{scheme}://{address}{uri}")).ok()?;
        let headers = [(header::LOCATION, location)];
        Some((StatusCode::TEMPORARY_REDIRECT, headers).into_response())
    }

    fn wants_redirect(&self, query: &Query) -> bool {
        query.redirect.unwrap_or(self.config.redirect)
    }

    /// Makes a request of the gRPC API.
    pub(super) fn grpc_request<T>(
        &self,
        message: T,
        caller: Caller,
        query: &Query,
    ) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request.extensions_mut().insert(caller);
        // A longer timeout than the server's has no effect, and gRPC cannot encode very long ones.
        if let Some(timeout) = query.timeout.filter(|it| *it < self.config.request_timeout) {
            request.set_timeout(timeout);
        }
        request
    }

    pub(super) fn context(&self, query: &Query) -> Option<RequestContext> {
        Some(RequestContext {
            session: query.session,
            sequence: query.sequence,
            no_forward: self.wants_redirect(query),
        })
    }

    async fn status(&self, caller: Caller, group: u32) -> Result<StatusResponse, Failure> {
        let mut request = tonic::Request::new(StatusRequest { group });
        request.extensions_mut().insert(caller);
        let status = self.admin.status(request).await;
        status.map(tonic::Response::into_inner).map_err(|status| Failure::from_status(&status))
    }

    /// Reads the body, up to the limit.
    pub(super) async fn read_body(&self, body: Body) -> Result<Bytes, Failure> {
        let limit = self.config.body_bytes_max;
        let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        let deadline = Instant::now() + self.config.request_timeout;
        let reserved = self.large_requests.as_ref().map(|large| large.reserve(announced, deadline));
        let _reservation = match reserved.transpose() {
            Ok(reservation) => reservation,
            Err(overload) => {
                // A client that is still sending would see a broken connection, not the answer.
                let mut chunks = body.into_data_stream();
                while let Some(Ok(_)) = chunks.next().await {}
                return Err(Failure::from_status(&overload.into_status().await));
            }
        };
        axum::body::to_bytes(body, limit).await.map_err(|_| Failure::body_too_large(limit))
    }
}

/// Middleware of all routes. Counts a reply until it is sent, or drops it if there is no room.
async fn count_reply(State(unread): State<Unread>, request: Request, next: Next) -> Response {
    let connection = request.extensions().get::<ConnectInfo<ConnectionHandle>>();
    let account = unread.account(connection.map(|it| it.0.clone()));
    let is_write = !request.method().is_safe();
    let (head, body) = next.run(request).await.into_parts();
    // The handlers make their bodies in one piece, so this neither waits nor fails.
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default();
    match account.send_if_room(is_write, body) {
        Ok(body) => Response::from_parts(head, body.into()),
        Err(status) => Failure::from_status(&status).into_response(),
    }
}

/// The state of the handlers.
pub(super) type Shared<K, A> = State<Arc<Gateway<K, A>>>;

/// The key in the path.
pub(super) fn key_from_path(uri: &Uri) -> Result<Bytes, Failure> {
    decode(uri.path().strip_prefix("/v1/kv/").unwrap_or(""))
}

async fn status<K: Kv, A: Admin>(
    State(gateway): Shared<K, A>,
    Extension(caller): Extension<Caller>,
) -> Result<Response, Failure> {
    // Without a replica of the group, the status of the node is reported.
    let node = gateway.status(caller, 0).await?;
    let mut groups = Vec::new();
    for group in &node.groups {
        groups.push(group_json(&gateway.status(caller, *group).await?));
    }
    let body = json!({
        "node": node.node,
        "cluster": node.cluster,
        "cluster_id": node.cluster_id,
        "awaits_init": node.awaits_init,
        "version": node.version,
        "command_version": node.command_version,
        "storage": node.storage,
        "mode": node.mode,
        "groups": groups,
    });
    Ok(Json(body).into_response())
}

fn group_json(status: &StatusResponse) -> Value {
    json!({
        "group": status.group,
        "role": status.role,
        "term": status.term,
        "leader": status.leader,
        "committed": status.committed,
        "applied": status.applied,
        "persisted": status.persisted,
        "first_index": status.first_index,
        "last_index": status.last_index,
        "snapshot_index": status.snapshot_index,
        "voters": status.voters,
        "learners": status.learners,
        "removed": status.removed_from.contains(&status.group),
        "repair": status.repairs.get(&status.group),
    })
}

async fn ready<K: Kv, A: Admin>(State(gateway): Shared<K, A>) -> Response {
    if gateway.config.readiness.is_ready() {
        "ready\n".into_response()
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready\n").into_response()
    }
}

async fn metrics<K: Kv, A: Admin>(
    State(gateway): Shared<K, A>,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let config = &gateway.config;
    let mut accepted = headers.get_all(header::ACCEPT).iter().flat_map(HeaderValue::to_str);
    let wants_open_metrics = accepted.any(|kinds| kinds.contains("application/openmetrics-text"));
    match render_metrics(config.node, &config.metrics, config.readiness.groups()) {
        Ok(text) if !wants_open_metrics => {
            let kind = "text/plain; version=0.0.4; charset=utf-8";
            Ok(([(header::CONTENT_TYPE, kind)], classic_text(&text)).into_response())
        }
        Ok(text) => {
            let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            Ok(([(header::CONTENT_TYPE, kind)], text).into_response())
        }
        Err(error) => Err(Failure::of_kind(ErrorKind::Unspecified, error.to_string())),
    }
}
