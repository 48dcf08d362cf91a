//! Ends response streams when their client's token is revoked.

use std::pin::Pin;
use std::task::{Context, Poll};

use proto::kv::ErrorKind;
use tokio_stream::Stream;
use tonic::Status;
use tonic::codegen::BoxStream;

use super::refusal::Refusal;
use crate::security::{Credential, Right};

/// A stream that ends when its client loses a right.
struct Revocable<S> {
    /// The wrapped stream; `None` once it has ended.
    stream: Option<S>,
    revoked: Pin<Box<dyn Future<Output = ()> + Send>>,
}

/// Ends `stream` when the client's token loses `right`. Without a credential the stream is
/// unchanged.
pub(super) fn revocable<T, S>(
    stream: S,
    credential: Option<Credential>,
    right: Right,
) -> BoxStream<T>
where
    S: Stream<Item = Result<T, Status>> + Unpin + Send + 'static,
    T: 'static,
{
    match credential {
        None => Box::pin(stream),
        Some(credential) => {
            let revoked = Box::pin(credential.wait_until_revoked(right));
            Box::pin(Revocable { stream: Some(stream), revoked })
        }
    }
}

impl<T, S: Stream<Item = Result<T, Status>> + Unpin> Stream for Revocable<S> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        let Some(stream) = &mut this.stream else { return Poll::Ready(None) };
        if this.revoked.as_mut().poll(cx).is_pending() {
            return Pin::new(stream).poll_next(cx);
        }
        this.stream = None;
        let message = "the token has lost the right to this stream";
        let refusal = Refusal::definite(ErrorKind::Unauthenticated, message);
        Poll::Ready(Some(Err(refusal.into_status(None))))
    }
}
