//! The APIs for clients and operators: gRPC, HTTP and health checks.
//!
//! The API forwards a request to the leader itself. raft-rs could forward the proposal, but then no
//! node would know its outcome, while the answer to a forwarded gRPC request says whether the
//! request may have had an effect.

mod grpc;
mod grpc_middleware;
mod http;
mod readiness;
mod status_details;

pub(crate) use grpc::BackupService;
#[cfg(any(test, fuzzing))]
pub use grpc::fuzz as grpc_fuzz;
pub use grpc::{
    AdminService, Api, ApiConfig, Attempt, KvService, PAUSE, Refusal, RetryBudget, Router,
};
pub use grpc_middleware::GrpcMiddleware;
#[cfg(any(test, fuzzing))]
pub use http::fuzz as http_fuzz;
pub use http::{Gateway, GatewayConfig};
pub use readiness::Readiness;
