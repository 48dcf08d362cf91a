//! Middleware in front of all gRPC services of a port: checks access, measures latency and counts
//! failures.
//!
//! Requests are checked before their messages are decoded, so that no service sees bytes of an
//! unauthorized client.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use prost::Message;
use proto::kv::{ErrorDetail, ErrorKind};
use server_core::types::GroupId;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::service::Routes;
use tonic::{Code, Status};

use super::grpc::Api;
use super::status_details::DetailsForm;
use crate::metrics::{Metrics, Operation};
use crate::security::{ConnectionHandle, Denial, Guard, Port};

/// The services of one port behind the middleware.
#[derive(Debug, Clone)]
pub struct GrpcMiddleware {
    routes: Routes,
    shared: Arc<Shared>,
    api: Option<Arc<Api>>,
}

#[derive(Debug)]
struct Shared {
    port: Port,
    guard: Arc<Guard>,
    metrics: Arc<Metrics>,
    message_bytes_max: usize,
}

impl GrpcMiddleware {
    /// Wraps `routes`. `message_bytes_max` is the size limit that the services have for a message.
    pub fn new(
        routes: Routes,
        port: Port,
        guard: Arc<Guard>,
        metrics: Arc<Metrics>,
        message_bytes_max: usize,
    ) -> GrpcMiddleware {
        let shared = Shared { port, guard, metrics, message_bytes_max };
        GrpcMiddleware { routes: routes.prepare(), shared: Arc::new(shared), api: None }
    }

    /// Refuses the calls that `api` has no room for before their messages are read, and counts
    /// replies until they are sent.
    pub(crate) fn with_admission(self, api: Api) -> GrpcMiddleware {
        GrpcMiddleware { api: Some(Arc::new(api)), ..self }
    }
}

type Answer = Result<http::Response<Body>, Infallible>;

impl Service<http::Request<Body>> for GrpcMiddleware {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Answer> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<http::Request<Body>>::poll_ready(&mut self.routes, context)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let shared = &self.shared;
        let connection = request.extensions().get::<ConnectionHandle>().cloned();
        let path = request.uri().path();
        let form = DetailsForm::of_request(request.headers());
        if let Some(overflow) = connection.as_ref().filter(|it| it.is_overflow())
            && !Guard::is_served_over_limit(path)
        {
            overflow.refuse();
            return Box::pin(std::future::ready(Ok(
                form.convert(too_many_connections().into_http())
            )));
        }
        let authorization = request.headers().get(http::header::AUTHORIZATION);
        let authorization = authorization.map(http::HeaderValue::as_bytes);
        let operation = operation(path);
        let api = self.api.as_ref().filter(|_| !path.starts_with("/breakwater.raft."));
        let caller = match shared.guard.admit(shared.port, path, authorization) {
            Ok(caller) => caller,
            Err(denial) => {
                let status = denial_status(denial);
                return Box::pin(std::future::ready(Ok(form.convert(status.into_http()))));
            }
        };
        // A peer is counted as one only after its handshake, which `PeerService` checks.
        if let Some(connection) =
            connection.filter(|_| !path.starts_with("/breakwater.raft.v1.Peer/"))
        {
            connection.request_started();
        }
        if operation.is_none()
            && let Some(credential) = shared.guard.credential(caller, authorization)
        {
            request.extensions_mut().insert(credential);
        }
        request.extensions_mut().insert(caller);
        let shared = Arc::clone(shared);
        let started = Instant::now();
        let account = match api.map(|api| api.admit_call(&request)).transpose() {
            Ok(account) => account,
            Err(status) => {
                let answer = shared.answered(operation, started, status.into_http());
                return Box::pin(std::future::ready(Ok(form.convert(answer))));
            }
        };
        if let Some(api) = api {
            request = api.large_requests.guard(request);
        }
        let answer = self.routes.call(request);
        Box::pin(async move {
            let mut answer = answer.await?;
            if let Some(account) = account {
                answer = account.count(answer);
            }
            Ok(form.convert(shared.answered(operation, started, answer)))
        })
    }
}

impl Shared {
    /// Updates the metrics for a response. A message that was too large to be decoded gets the
    /// store's own error, which names the limit.
    fn answered(
        &self,
        operation: Option<Operation>,
        started: Instant,
        answer: http::Response<Body>,
    ) -> http::Response<Body> {
        // Only a response without a message has its status in the headers.
        let failure = Status::from_header_map(answer.headers()).filter(|it| it.code() != Code::Ok);
        let group = answer.extensions().get::<GroupId>().map_or(0, |group| group.0);
        if let Some(operation) = operation {
            let group = self.metrics.group(group);
            group.operation(operation, started.elapsed());
            if failure.is_some() {
                group.record_failure(operation);
            }
        }
        let Some(failure) = failure else { return answer };
        if failure.code() == Code::OutOfRange && failure.details().is_empty() {
            self.metrics.limit_hit("message-bytes");
            return self.message_too_large(&failure).into_http();
        }
        if let Ok(detail) = ErrorDetail::decode(failure.details())
            && !detail.limit.is_empty()
        {
            self.metrics.limit_hit(&detail.limit);
        }
        answer
    }

    /// tonic reports the size in its message only: "... found 5 bytes, the limit is: 4 bytes".
    fn message_too_large(&self, failure: &Status) -> Status {
        let digits = |text: &str| {
            let digits: String = text.chars().take_while(char::is_ascii_digit).collect();
            digits.parse().ok()
        };
        let asked: Option<u64> =
            failure.message().split_once("found ").and_then(|(_, rest)| digits(rest));
        let limit_max = self.message_bytes_max as u64;
        let message = match asked {
            Some(asked) => format!("a message of {asked} bytes; the limit is {limit_max} bytes"),
            None => format!("the message is too large; the limit is {limit_max} bytes"),
        };
        let detail = ErrorDetail {
            kind: ErrorKind::LimitExceeded.into(),
            limit: "message-bytes".to_owned(),
            limit_max,
            limit_asked: asked.unwrap_or(0),
            ..ErrorDetail::default()
        };
        let detail = detail.encode_to_vec().into();
        Status::with_details(Code::ResourceExhausted, message, detail)
    }
}

/// The answer on a connection over the limit. The client may try again, or use another node.
fn too_many_connections() -> Status {
    let detail = ErrorDetail { kind: ErrorKind::Busy.into(), ..ErrorDetail::default() };
    let detail = detail.encode_to_vec().into();
    Status::with_details(Code::ResourceExhausted, "too many connections", detail)
}

/// A denial as a gRPC status.
fn denial_status(denial: Denial) -> Status {
    let code = match denial.kind {
        ErrorKind::Unauthenticated => Code::Unauthenticated,
        _ => Code::PermissionDenied,
    };
    let detail = ErrorDetail { kind: denial.kind.into(), ..ErrorDetail::default() };
    Status::with_details(code, denial.message, detail.encode_to_vec().into())
}

/// The operation of a gRPC method; none for methods that answer with a stream.
fn operation(path: &str) -> Option<Operation> {
    Operation::of_method(path.strip_prefix("/breakwater.kv.v1.Kv/")?)
}
