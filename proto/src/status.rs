//! The details of a gRPC status, in the header `grpc-status-details-bin`.
//!
//! gRPC libraries expect a `google.rpc.Status` there. Rust programs decode the same bytes as a bare
//! [`ErrorDetail`]. No encoding is both, because fields 2 and 3 have other wire types in the two
//! messages. For the same reason neither can be mistaken for the other.

use bytes::Bytes;
use prost::Message;
use tonic::Status;

use crate::kv::ErrorDetail;

/// The header in which a call may name the cluster that it expects, by the `cluster_id` of a status.
pub const CLUSTER_HEADER: &str = "breakwater-cluster";
/// The beginning of the message with which a node of another cluster refuses such a call.
pub const DIFFERENT_CLUSTERS: &str = "the endpoints belong to different clusters";

const TYPE_URL: &str = "type.googleapis.com/breakwater.kv.v1.ErrorDetail";

/// `google.rpc.Status`.
#[derive(Message)]
struct RpcStatus {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`.
#[derive(Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// The store's own error in a status, whether it is bare or inside a `google.rpc.Status`.
pub fn error_detail(status: &Status) -> Option<ErrorDetail> {
    let details = status.details();
    if details.is_empty() {
        return None;
    }
    ErrorDetail::decode(details).ok().or_else(|| {
        let mut all = RpcStatus::decode(details).ok()?.details.into_iter();
        ErrorDetail::decode(all.find(|any| any.type_url == TYPE_URL)?.value).ok()
    })
}

/// The same status with its [`ErrorDetail`] inside a `google.rpc.Status`. None if it has none.
pub fn with_standard_details(status: &Status) -> Option<Status> {
    let value = error_detail(status)?.encode_to_vec().into();
    let details = RpcStatus {
        code: status.code().into(),
        message: status.message().to_owned(),
        details: vec![Any { type_url: TYPE_URL.to_owned(), value }],
    };
    Some(Status::with_details(status.code(), status.message(), details.encode_to_vec().into()))
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;
    use crate::kv::ErrorKind;

    #[test]
    fn both_forms_give_the_same_detail() {
        let detail = ErrorDetail {
            kind: ErrorKind::Uncertain.into(),
            indefinite: true,
            leader_node: 3,
            ..ErrorDetail::default()
        };
        for message in ["", "lost"] {
            let bare = Status::with_details(Code::Unknown, message, detail.encode_to_vec().into());
            let standard = with_standard_details(&bare).expect("it has a detail");
            assert_eq!(error_detail(&bare).as_ref(), Some(&detail));
            assert_eq!(error_detail(&standard).as_ref(), Some(&detail));
            assert!(ErrorDetail::decode(standard.details()).is_err());
        }
        assert!(with_standard_details(&Status::internal("no detail")).is_none());
    }
}
