//! Admits the body of a gRPC call by its announced size, before the message is read.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use http_body::Frame;
use tokio::time::Sleep;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;

use super::super::deadline::{Arrival, deadline_of};
use super::{LargeRequests, Reservation};

/// Size of a gRPC message's prefix: a one-byte flag and a four-byte length.
const PREFIX_BYTES: usize = 5;

/// A body that ends with an error after its prefix if there is no room for its message.
struct AdmittedBody {
    requests: LargeRequests,
    deadline: Instant,
    body: Body,
    state: State,
}

enum State {
    Prefix {
        bytes: [u8; PREFIX_BYTES],
        length: usize,
    },
    Reserved {
        _reservation: Reservation,
        expiry: Pin<Box<Sleep>>,
    },
    Refused(Pin<Box<dyn Future<Output = Status> + Send>>),
    /// The message is small, or has no reservation any more.
    Uncounted,
}

impl LargeRequests {
    /// Puts the body of a call under admission control, if its method takes values.
    pub(in crate::api) fn guard(&self, mut call: http::Request<Body>) -> http::Request<Body> {
        let method = call.uri().path().strip_prefix("/breakwater.kv.v1.Kv/");
        if !matches!(method, Some("Put" | "CompareAndSet" | "Append" | "Txn")) {
            return call;
        }
        let now = Instant::now();
        call.extensions_mut().insert(Arrival(now));
        let timeout = call.headers().get("grpc-timeout").and_then(|value| value.to_str().ok());
        let deadline = deadline_of(timeout, now, now + self.request_timeout);
        let state = State::Prefix { bytes: [0; PREFIX_BYTES], length: 0 };
        call.map(|body| Body::new(AdmittedBody { requests: self.clone(), deadline, body, state }))
    }
}

impl AdmittedBody {
    /// Collects the prefix, and decides when it is complete.
    fn inspect(&mut self, data: &[u8]) {
        let State::Prefix { bytes, length } = &mut self.state else { return };
        let count = data.len().min(PREFIX_BYTES - *length);
        bytes[*length..*length + count].copy_from_slice(&data[..count]);
        *length += count;
        if *length < PREFIX_BYTES {
            return;
        }
        let [_compressed, size @ ..] = *bytes;
        self.state = match self.requests.reserve(u32::from_be_bytes(size) as usize, self.deadline) {
            Ok(None) => State::Uncounted,
            Ok(Some(reservation)) => {
                let expiry = Box::pin(tokio::time::sleep_until(self.deadline.into()));
                State::Reserved { _reservation: reservation, expiry }
            }
            Err(overload) => {
                // From now on HTTP/2 discards the bytes of this stream.
                self.body = Body::empty();
                State::Refused(Box::pin(overload.into_status()))
            }
        };
    }
}

impl http_body::Body for AdmittedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        loop {
            if let State::Refused(refusal) = &mut this.state {
                let status = ready!(refusal.as_mut().poll(context));
                this.state = State::Uncounted;
                return Poll::Ready(Some(Err(status)));
            }
            let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(context) else {
                if let State::Reserved { expiry, .. } = &mut this.state
                    && expiry.as_mut().poll(context).is_ready()
                {
                    this.state = State::Uncounted;
                }
                return Poll::Pending;
            };
            if let Some(Ok(frame)) = &frame
                && let Some(data) = frame.data_ref()
            {
                this.inspect(data);
            }
            if !matches!(this.state, State::Refused(_)) {
                return Poll::Ready(frame);
            }
        }
    }
}
