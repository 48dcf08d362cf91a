//! The bodies of gRPC responses, whose frames count as unread until they are sent (`unread`).

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::{BufMut as _, Bytes};
use futures_util::{StreamExt as _, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use prost::Message;
use tokio::time::Sleep;
use tonic::body::Body;
use tonic::codegen::{BoxStream, http};
use tonic::{Response, Status};

use super::unread::{Account, Charge, PAUSE_MAX};

/// A response extension with the body that replaces tonic's.
#[derive(Clone)]
struct OwnBody(Arc<Mutex<Option<Body>>>);

struct CountedBody {
    body: Body,
    account: Account,
    /// The charge for a unary call's answer, held until it is encoded. Its memory is granted, so the body never pauses.
    answer: Option<Arc<Charge>>,
    is_stream: bool,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Account {
    /// The response with this stream. On a connection each message gets a buffer of its own, because
    /// tonic would keep that of the largest message for as long as the stream is open.
    pub(super) fn stream_response<T: Message + 'static>(
        &self,
        messages: BoxStream<T>,
    ) -> Response<BoxStream<T>> {
        if self.connection.is_none() {
            return Response::new(messages);
        }
        let frames = stream::unfold(Some(messages), |messages| async move {
            let mut messages = messages?;
            match messages.next().await.unwrap_or_else(|| Err(Status::ok(""))) {
                Ok(message) => Some((Ok(Frame::data(encode(&message))), Some(messages))),
                Err(end) => {
                    let mut trailers = http::HeaderMap::new();
                    Some((end.add_header(&mut trailers).map(|()| Frame::trailers(trailers)), None))
                }
            }
        });
        let body = Body::new(StreamBody::new(frames));
        let mut response = Response::new(Box::pin(stream::empty()) as BoxStream<T>);
        response.extensions_mut().insert(OwnBody(Arc::new(Mutex::new(Some(body)))));
        response
    }

    /// Counts the frames of a response.
    pub(in crate::api) fn count(self, response: http::Response<Body>) -> http::Response<Body> {
        let (mut head, body) = response.into_parts();
        let own = head.extensions.remove::<OwnBody>().and_then(|own| own.0.lock().ok()?.take());
        let answer = head.extensions.remove::<Arc<Charge>>();
        let (body, is_stream) = (own.unwrap_or(body), answer.is_none());
        let body = CountedBody { body, account: self, answer, is_stream, pause: None };
        http::Response::from_parts(head, Body::new(body))
    }
}

/// Encodes a gRPC message with its prefix: a compression flag and the length.
fn encode(message: &impl Message) -> Bytes {
    let size = message.encoded_len();
    let mut bytes = Vec::with_capacity(5 + size);
    bytes.put_u8(0);
    bytes.put_u32(size as u32);
    message.encode(&mut bytes).expect("a vector has room");
    bytes.into()
}

impl http_body::Body for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        while self.is_stream && !self.account.may_send() {
            let pause = self.pause.get_or_insert_with(|| Box::pin(tokio::time::sleep(PAUSE_MAX)));
            ready!(pause.as_mut().poll(context));
            self.pause = None;
        }
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        drop(self.answer.take());
        Poll::Ready(frame.map(|frame| Ok(frame?.map_data(|data| self.account.send(data)))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
