//! Gives each client the details of errors in the form that it reads; see [`proto::status`].
//!
//! The services make a bare `ErrorDetail`. Rust programs, which include the other nodes, get it as
//! it is. All other clients get a `google.rpc.Status`.

use http_body_util::BodyExt;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Response, header};

/// With the value `standard`, this header asks for a `google.rpc.Status` whatever the user agent.
const FORM_HEADER: &str = "breakwater-status-details";

/// The contents of `grpc-status-details-bin`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DetailsForm {
    /// An `ErrorDetail`.
    Bare,
    /// A `google.rpc.Status` with an `ErrorDetail` among its details.
    Standard,
}

impl DetailsForm {
    /// The form for a request with these headers. tonic adds its name to every user agent.
    pub(super) fn of_request(headers: &HeaderMap) -> DetailsForm {
        let agent = headers.get(header::USER_AGENT).map_or(&[][..], |agent| agent.as_bytes());
        let is_tonic = agent.split(|byte| *byte == b' ').any(|word| word.starts_with(b"tonic/"));
        let wants_standard = headers.get(FORM_HEADER).is_some_and(|form| form == "standard");
        if is_tonic && !wants_standard { DetailsForm::Bare } else { DetailsForm::Standard }
    }

    /// Converts the status of a response. It is in the headers, or in the trailers of a stream.
    pub(super) fn convert(self, mut response: Response<Body>) -> Response<Body> {
        if self == DetailsForm::Bare {
            return response;
        }
        standardize(response.headers_mut());
        response.map(|body| {
            Body::new(body.map_frame(|mut frame| {
                if let Some(trailers) = frame.trailers_mut() {
                    standardize(trailers);
                }
                frame
            }))
        })
    }
}

fn standardize(headers: &mut HeaderMap) {
    let status = Status::from_header_map(headers);
    if let Some(status) = status.as_ref().and_then(proto::status::with_standard_details) {
        // This cannot fail, because the same code and message were in these headers.
        let _ = status.add_header(headers);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::stream;
    use http_body_util::{Empty, StreamBody};
    use prost::Message;
    use proto::kv::{ErrorDetail, ErrorKind};
    use tonic::Code;
    use tonic::codegen::Service;
    use tonic::codegen::http::Request;
    use tonic::service::Routes;

    use super::*;
    use crate::api::GrpcMiddleware;
    use crate::security::{Guard, Port};

    /// A `google.rpc.Status` with a short message, and a detail that has only a kind.
    fn standard(code: Code, message: &str, kind: ErrorKind) -> Vec<u8> {
        let length = u8::try_from(message.len()).unwrap();
        let any = b"\x1a\x36\x0a\x30type.googleapis.com/breakwater.kv.v1.ErrorDetail\x12\x02\x08";
        [&[0x08, code as u8, 0x12, length], message.as_bytes(), any, &[kind as u8]].concat()
    }

    async fn denial(headers: &[(&str, &str)]) -> Status {
        let guard = Arc::new(Guard::new(None, None, Arc::default(), Arc::default()));
        let mut port =
            GrpcMiddleware::new(Routes::default(), Port::Clients, guard, Arc::default(), 9);
        let mut request = Request::post("/breakwater.raft.v1.Peer/Meet");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = port.call(request.body(Body::empty()).unwrap()).await.unwrap();
        Status::from_header_map(response.headers()).unwrap()
    }

    #[tokio::test]
    async fn rust_clients_get_a_bare_detail_and_others_a_standard_status() {
        let kind = ErrorKind::PermissionDenied;
        for agent in ["tonic/0.14.9", "app/1 tonic/0.14.9"] {
            let status = denial(&[("user-agent", agent)]).await;
            assert_eq!(ErrorDetail::decode(status.details()).unwrap().kind(), kind);
        }
        for headers in [
            &[][..],
            &[("user-agent", "grpc-go/1.61.0")],
            &[("user-agent", "grpc-python/1.76.0 grpc-c/51.0.0 (linux; chttp2)")],
            &[("user-agent", "tonic/0.14.9"), (FORM_HEADER, "standard")],
        ] {
            let status = denial(headers).await;
            assert_eq!(status.code(), Code::PermissionDenied);
            assert_eq!(status.details(), standard(status.code(), status.message(), kind));
        }
    }

    #[tokio::test]
    async fn the_error_at_the_end_of_a_stream_is_converted() {
        let kind = ErrorKind::Compacted;
        let detail = ErrorDetail { kind: kind.into(), ..ErrorDetail::default() };
        let status = Status::with_details(Code::OutOfRange, "gone", detail.encode_to_vec().into());
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers).unwrap();
        let mut ending =
            Empty::<bytes::Bytes>::new().with_trailers(std::future::ready(Some(Ok(trailers))));
        let frame = ending.frame().await.unwrap();
        let response = Response::new(Body::new(StreamBody::new(stream::iter([frame]))));
        let body = DetailsForm::Standard.convert(response).into_body().collect().await.unwrap();
        let status = Status::from_header_map(body.trailers().unwrap()).unwrap();
        assert_eq!(status.details(), standard(Code::OutOfRange, "gone", kind));
    }
}
