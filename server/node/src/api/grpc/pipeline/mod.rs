//! Pipelines: many requests on one gRPC stream.
//!
//! ```text
//! frame of requests ──> check ──> here: one batch into the core's inbox ───┐
//!                         │   └─> elsewhere: the pipeline to the leader ───┤
//!                         └─> no leader: parked for a moment               │
//! frame of replies <── all that have arrived <── Replies (one per stream) <┘
//! ```
//!
//! All work of a stream happens in the task that writes its replies; requests have no tasks, timers
//! or channels of their own. That task is not polled while the client reads nothing. Then a second
//! task times out the requests.
//!
//! Invariants:
//! - a stream has at most `pipeline-requests` requests that are pending or answered but not sent.
//!   Further requests of a frame wait, and no other frame is read meanwhile;
//! - frames are still read while a large request waits for its turn (`large_requests`), because
//!   the time that a request spends in the buffers of the connection cannot be seen;
//! - the size of replies that clients have not read is limited (`unread`);
//! - a request frees its slot when it is answered or times out, even if the client reads nothing;
//! - the requests of a stream reach the core thread in their order;
//! - a request is answered before its client's timeout: a periodic sweep times out late requests.

mod flight;
mod replies;
mod stream;
mod work;

pub(super) use stream::PipelineStream;
