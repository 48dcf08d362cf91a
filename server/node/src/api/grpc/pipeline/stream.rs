//! The stream of replies to one client.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use proto::kv::{PipelineRequest, PipelineResponse};
use tokio::sync::Notify;
use tokio::time::{Interval, MissedTickBehavior};
use tokio_stream::Stream;
use tonic::{Status, Streaming};

use super::super::router::Api;
use super::super::routing::PAUSE;
use super::super::unread::Account;
use super::work::Work;
use crate::security::Caller;

/// Maximum number of request frames that are read before replies are sent again.
const FRAMES_AT_ONCE: usize = 16;
/// Time without a poll after which the task `check_unpolled` checks the stream.
const UNPOLLED_INTERVAL: Duration = Duration::from_millis(100);

/// The replies to one client's pipeline. Polling it reads requests, performs them and sends
/// replies. It is not polled while the client reads nothing; then [`check_unpolled`] times out late
/// requests.
pub(in super::super) struct PipelineStream {
    shared: Arc<Shared>,
    /// The client's request stream; `None` after its last request.
    requests: Option<Streaming<PipelineRequest>>,
    /// Triggers the search for late requests.
    sweep: Interval,
    closing: Pin<Box<dyn Future<Output = ()> + Send>>,
    is_closing: bool,
}

struct Shared {
    state: Mutex<State>,
    /// Notified when the stream has work again, or has ended.
    has_work: Arc<Notify>,
}

struct State {
    work: Work,
    polled: Instant,
    /// Whether the task `check_unpolled` has stopped checking the stream, because it had no work.
    is_unchecked: bool,
}

impl PipelineStream {
    pub(in super::super) fn new(
        api: Api,
        caller: Caller,
        account: Account,
        requests: Streaming<PipelineRequest>,
    ) -> Self {
        let mut sweep = tokio::time::interval(PAUSE);
        sweep.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let closes = api.clone();
        let work = Work::new(api, caller, account);
        let state = Mutex::new(State { work, polled: Instant::now(), is_unchecked: false });
        let shared = Arc::new(Shared { state, has_work: Arc::default() });
        tokio::spawn(check_unpolled(Arc::downgrade(&shared), Arc::clone(&shared.has_work)));
        PipelineStream {
            shared,
            requests: Some(requests),
            sweep,
            closing: Box::pin(async move { closes.streams_close().await }),
            is_closing: false,
        }
    }

    /// Reads frames while there is room for their requests. An error ends the stream.
    fn read(
        requests: &mut Option<Streaming<PipelineRequest>>,
        work: &mut Work,
        cx: &mut Context<'_>,
    ) -> Result<(), Status> {
        for _ in 0..FRAMES_AT_ONCE {
            let Some(stream) = requests else { return Ok(()) };
            if !work.has_room() {
                return Ok(());
            }
            match Pin::new(stream).poll_next(cx) {
                Poll::Pending => return Ok(()),
                Poll::Ready(None) => {
                    *requests = None;
                    return Ok(());
                }
                Poll::Ready(Some(frame)) => work.take_frame(frame?, cx.waker()),
            }
        }
        // There may be more frames, but other tasks come first.
        cx.waker().wake_by_ref();
        Ok(())
    }
}

impl Stream for PipelineStream {
    type Item = Result<PipelineResponse, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        let state = &mut *this.shared.lock();
        state.polled = Instant::now();
        let work = &mut state.work;
        if !this.is_closing && this.closing.as_mut().poll(cx).is_ready() {
            this.is_closing = true;
        }
        work.take_answers(Some(cx));
        work.start_waiting_requests(cx.waker());
        if !this.is_closing
            && let Err(status) = Self::read(&mut this.requests, work, cx)
        {
            this.requests = None;
            return Poll::Ready(Some(Err(status)));
        }
        while work.is_under_way() && this.sweep.poll_tick(cx).is_ready() {
            let now = Instant::now();
            work.expire_late(now);
            work.try_again(now);
            work.start_waiting_requests(cx.waker());
        }
        let frame = work.next_frame();
        let is_under_way = work.is_under_way();
        if state.is_unchecked && is_under_way {
            state.is_unchecked = false;
            this.shared.has_work.notify_one();
        }
        if let Some(frame) = frame {
            return Poll::Ready(Some(Ok(frame)));
        }
        let nothing_comes = this.requests.is_none() || this.is_closing;
        if nothing_comes && !is_under_way { Poll::Ready(None) } else { Poll::Pending }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        // A panic ends the stream, so its state is not used afterwards.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Times out late requests if the stream was not polled lately. Returns true if there is no
    /// work.
    fn check(&mut self, now: Instant) -> bool {
        let unpolled = now.saturating_duration_since(self.polled);
        if unpolled >= UNPOLLED_INTERVAL {
            self.work.take_answers(None);
            self.work.expire_late(now);
        }
        self.is_unchecked = !self.work.is_under_way();
        self.is_unchecked
    }
}

/// Times out the requests of a stream whose client reads nothing, so that they free their slots and
/// memory. Ends with the stream.
async fn check_unpolled(stream: Weak<Shared>, has_work: Arc<Notify>) {
    loop {
        tokio::time::sleep(UNPOLLED_INTERVAL).await;
        let Some(stream) = stream.upgrade() else { return };
        let is_unchecked = stream.lock().check(Instant::now());
        drop(stream);
        if is_unchecked {
            has_work.notified().await;
        }
    }
}

impl Drop for PipelineStream {
    fn drop(&mut self) {
        // Lets [`check_unpolled`] find that the stream is gone.
        self.shared.has_work.notify_one();
    }
}

impl fmt::Debug for PipelineStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PipelineStream").finish_non_exhaustive()
    }
}
