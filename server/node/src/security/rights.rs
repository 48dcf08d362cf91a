//! The right that each route needs: gRPC methods, operations on a pipeline, and HTTP routes.
//!
//! A route that is not listed needs the highest right, so that a new one is closed until it is
//! added here.

use proto::kv::pipelined_request::Request;
use tonic::codegen::http::Method;

use super::tokens::Right;
use crate::operations::Operation;

const KV: &str = "breakwater.kv.v1.Kv";

/// The target of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Route<'a> {
    /// A gRPC method, by its path.
    Grpc(&'a str),
    /// An operation on a pipeline. It needs the same right as its gRPC method.
    Pipelined(&'a Request),
    /// A method and a path of the HTTP gateway.
    Http(&'a Method, &'a str),
}

/// The condition for a request to be served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    Right(Right),
    Peer,
}

impl Route<'_> {
    /// Is the route served without any credentials?
    pub(crate) fn is_public(self) -> bool {
        self.required_access() == Need::Nothing
    }

    pub(super) fn required_access(self) -> Need {
        match self {
            Route::Grpc(path) => {
                let parts = path.strip_prefix('/').and_then(|path| path.split_once('/'));
                let (service, method) = parts.unwrap_or_default();
                grpc_need(service, method)
            }
            Route::Pipelined(request) => Need::Right(Operation::of(request).right()),
            Route::Http(method, path) => http_need(method, path),
        }
    }
}

fn grpc_need(service: &str, method: &str) -> Need {
    match (service, method) {
        ("grpc.health.v1.Health", _) => Need::Nothing,
        ("breakwater.raft.v1.Peer" | "breakwater.raft.v1.Groups", _) => Need::Peer,
        ("grpc.reflection.v1.ServerReflection" | "grpc.reflection.v1alpha.ServerReflection", _)
        | (KV, "Watch" | "Pipeline")
        | ("breakwater.admin.v1.Admin", "Status" | "ListMembers" | "ListGroups") => {
            Need::Right(Right::Read)
        }
        (KV, _) => Need::Right(Operation::of_method(method).map_or(Right::Admin, Operation::right)),
        _ => Need::Right(Right::Admin),
    }
}

fn http_need(method: &Method, path: &str) -> Need {
    let is_key = path.starts_with("/v1/kv/");
    match (method.as_str(), path) {
        ("GET" | "HEAD", "/healthz" | "/readyz") => Need::Nothing,
        ("GET" | "HEAD", "/v1/kv" | "/v1/status" | "/metrics") => Need::Right(Right::Read),
        ("GET" | "HEAD", _) if is_key => Need::Right(Right::Read),
        ("PUT" | "DELETE", _) if is_key => Need::Right(Right::Write),
        _ => Need::Right(Right::Admin),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_that_is_not_listed_needs_the_role_admin() {
        for route in [
            Route::Grpc("/breakwater.kv.v1.Kv/New"),
            Route::Grpc("/breakwater.admin.v1.Admin/New"),
            Route::Grpc("/breakwater.kv.v1.Kv/Get/More"),
            Route::Grpc(""),
            Route::Http(&Method::GET, "/v1/new"),
            Route::Http(&Method::POST, "/v1/kv/key"),
            Route::Http(&Method::DELETE, "/v1/kv"),
        ] {
            assert_eq!(route.required_access(), Need::Right(Right::Admin), "{route:?}");
        }
    }
}
