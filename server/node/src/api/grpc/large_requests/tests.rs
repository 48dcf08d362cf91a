//! The schedule against a model of a machine, in virtual time; and tickets and bodies.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::Context;

use bytes::Bytes;
use http_body::{Body as _, Frame};
use tonic::body::Body;
use tonic::codegen::http;

use super::schedule::{WINDOW_BYTES_MAX, WINDOW_BYTES_MIN};
use super::*;

const MIB: usize = 1 << 20;
const PUT_BYTES: usize = MIB / 2;
const TIMEOUT: Duration = Duration::from_secs(2);
const STEP: Duration = Duration::from_millis(1);

#[derive(Debug, Clone, Copy)]
enum Client {
    Resting { until: Instant },
    Queued { id: u64, deadline: Instant },
    Served,
}

/// The counts of a run after its warm-up.
#[derive(Debug, Default)]
struct Counts {
    in_time: usize,
    late: usize,
    refused: usize,
    running_bytes_max: usize,
}

/// Clients that put in a loop, on a machine that writes one put after the other. Receiving a put
/// takes a twentieth of the time to write it, even if it is refused.
fn run(clients: usize, mib_per_second: u32) -> Counts {
    let write_time = Duration::from_secs(1) / mib_per_second / 2;
    let start = Instant::now();
    let mut schedule = Schedule::new(TIMEOUT);
    let mut clients = vec![Client::Resting { until: start }; clients];
    let mut machine: VecDeque<(usize, u64, Instant)> = VecDeque::new();
    let mut busy_until = start;
    let mut counts = Counts::default();
    for step in 0..15_000 {
        let now = start + STEP * step;
        if step == 5_000 {
            counts = Counts::default();
        }
        busy_until = busy_until.max(now - STEP);
        while busy_until <= now
            && let Some((client, id, deadline)) = machine.pop_front()
        {
            busy_until += write_time;
            schedule.leave(now, id);
            *(if now <= deadline { &mut counts.in_time } else { &mut counts.late }) += 1;
            clients[client] = Client::Resting { until: now };
        }
        for (number, client) in clients.iter_mut().enumerate() {
            let (id, deadline) = match *client {
                Client::Resting { until } if until <= now => {
                    busy_until += write_time / 20;
                    (schedule.enqueue(now, PUT_BYTES, now + TIMEOUT).ok(), now + TIMEOUT)
                }
                Client::Queued { id, deadline } => (Some(id), deadline),
                Client::Resting { .. } | Client::Served => continue,
            };
            *client = match id.map(|id| (id, schedule.poll_turn(now, id, None))) {
                Some((id, Turn::Wait)) => Client::Queued { id, deadline },
                Some((id, Turn::Start)) => {
                    machine.push_back((number, id, deadline));
                    Client::Served
                }
                Some((_, Turn::Refused)) | None => {
                    counts.refused += 1;
                    let answered = schedule.refusal_time(now, PUT_BYTES, deadline);
                    assert!(answered < deadline);
                    Client::Resting { until: answered + Duration::from_millis(100) }
                }
            };
        }
        counts.running_bytes_max = counts.running_bytes_max.max(machine.len() * PUT_BYTES);
    }
    counts
}

#[test_tiers::tier(ci)]
fn goodput_with_512_clients_is_at_least_half_of_that_with_8() {
    for speed in [20, 60, 400] {
        let few = run(8, speed);
        assert_eq!((few.refused, few.late), (0, 0), "{speed} MiB/s");
        let many = run(512, speed);
        assert!(many.in_time * 2 >= few.in_time, "{speed} MiB/s: {few:?}, {many:?}");
        assert!(many.refused > 0 && many.late == 0, "{speed} MiB/s: {many:?}");
    }
}

#[test]
fn the_window_follows_the_speed_of_the_machine() {
    assert_eq!(run(64, 4).running_bytes_max, WINDOW_BYTES_MIN);
    let moderate = run(100, 60).running_bytes_max;
    assert!((2 * WINDOW_BYTES_MIN..WINDOW_BYTES_MAX).contains(&moderate), "{moderate}");
    assert_eq!(run(100, 400).running_bytes_max, WINDOW_BYTES_MAX);
}

#[test]
fn a_request_waits_for_half_of_its_time() {
    let now = Instant::now();
    let mut schedule = Schedule::new(TIMEOUT);
    schedule.enqueue(now, WINDOW_BYTES_MIN, now + TIMEOUT).unwrap();
    let id = schedule.enqueue(now, MIB, now + TIMEOUT).unwrap();
    assert_eq!(schedule.poll_turn(now + TIMEOUT / 2 - STEP, id, None), Turn::Wait);
    assert_eq!(schedule.poll_turn(now + TIMEOUT / 2, id, None), Turn::Refused);
    assert_eq!(schedule.reserve(now, WAITING_BYTES_MAX, now + TIMEOUT), Ok(()));
}

#[test]
fn a_request_that_would_wait_too_long_is_refused_at_its_arrival() {
    let start = Instant::now();
    let mut schedule = Schedule::new(TIMEOUT);
    let slow = schedule.enqueue(start, MIB, start + TIMEOUT).unwrap();
    // The service time becomes a quarter of the timeout, so two windows may wait.
    let now = start + TIMEOUT;
    schedule.leave(now, slow);
    let queued = std::iter::from_fn(|| schedule.enqueue(now, MIB, now + TIMEOUT).ok()).count();
    assert_eq!(queued * MIB, 3 * WINDOW_BYTES_MIN + MIB);
    std::assert_matches!(schedule.reserve(now, MIB, now + TIMEOUT), Err(Full::Time { .. }));
    assert_eq!(schedule.reserve(now, MIB, now + TIMEOUT * 2), Ok(()));
}

#[test]
fn a_request_that_cannot_meet_its_deadline_does_not_start() {
    let start = Instant::now();
    let mut schedule = Schedule::new(TIMEOUT);
    let slow = schedule.enqueue(start, MIB, start + TIMEOUT).unwrap();
    let other = schedule.enqueue(start, MIB, start + TIMEOUT).unwrap();
    let now = start + TIMEOUT;
    schedule.leave(now, slow);
    let turn = |schedule: &mut Schedule, time: Duration| {
        let id = schedule.enqueue(now, MIB, now + time).unwrap();
        let turn = schedule.poll_turn(now, id, None);
        schedule.step_aside(now, id);
        turn
    };
    assert_eq!(turn(&mut schedule, TIMEOUT / 10), Turn::Refused);
    assert_eq!(turn(&mut schedule, TIMEOUT), Turn::Start);
    schedule.leave(now, other);
    assert_eq!(turn(&mut schedule, TIMEOUT / 10), Turn::Start, "an idle node tries");
    assert_eq!(turn(&mut schedule, Duration::ZERO), Turn::Refused);
}

#[test]
fn a_few_refusals_are_answered_at_once() {
    let now = Instant::now();
    let mut schedule = Schedule::new(TIMEOUT);
    assert!(schedule.refusal_time(now, PUT_BYTES, now + TIMEOUT) < now + STEP * 10);
    for _ in 0..10_000 {
        assert!(schedule.refusal_time(now, PUT_BYTES, now + TIMEOUT) < now + TIMEOUT);
    }
    let later = now + TIMEOUT;
    assert!(schedule.refusal_time(later, PUT_BYTES, later + TIMEOUT) < later + STEP * 10);
}

fn far() -> Instant {
    Instant::now() + Duration::from_secs(3_600)
}

fn fill(requests: &LargeRequests) -> Vec<Reservation> {
    std::iter::from_fn(|| requests.reserve(MIB, far()).ok().flatten()).collect()
}

#[test]
fn small_requests_pass_a_full_queue() {
    let requests = LargeRequests::new(&Limits::STANDARD);
    let reservations = fill(&requests);
    assert_eq!(reservations.len() * MIB, WAITING_BYTES_MAX);
    assert!(requests.enqueue(SMALL_BYTES_MAX, far()).unwrap().is_none());
    let refusal = requests.enqueue(SMALL_BYTES_MAX + 1, far()).unwrap_err().refusal;
    assert_eq!((refusal.kind, refusal.indefinite), (ErrorKind::Busy, false));
    drop(reservations);
    assert!(requests.enqueue(MIB, far()).unwrap().is_some());
}

#[test]
fn a_request_without_a_leader_leaves_the_window_to_others() {
    let requests = LargeRequests::new(&Limits::STANDARD);
    let mut first = requests.enqueue(WINDOW_BYTES_MIN, far()).unwrap().unwrap();
    let second = requests.enqueue(MIB, far()).unwrap().unwrap();
    assert!(second.poll(Instant::now(), None).is_pending());
    first.step_aside();
    std::assert_matches!(second.poll(Instant::now(), None), Poll::Ready(Ok(())));
    assert_eq!(fill(&requests).len() * MIB, WAITING_BYTES_MAX - WINDOW_BYTES_MIN);
    drop((first, second));
    assert_eq!(fill(&requests).len() * MIB, WAITING_BYTES_MAX);
}

/// A body that stalls after these chunks.
struct Stalling(VecDeque<Bytes>);

impl http_body::Body for Stalling {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.0.pop_front().map_or(Poll::Pending, |chunk| Poll::Ready(Some(Ok(Frame::data(chunk)))))
    }
}

/// Reads a put that announces 1 MiB in two chunks, and sends nothing more.
async fn read_stalling_put(requests: LargeRequests) -> Status {
    let chunks = [Bytes::from_static(&[0, 0]), Bytes::from_static(&[0x10, 0, 0])];
    let call = http::Request::post("/breakwater.kv.v1.Kv/Put").header("grpc-timeout", "200m");
    let call = call.body(Body::new(Stalling(chunks.into()))).unwrap();
    let mut body = requests.guard(call).into_body();
    loop {
        if let Err(status) =
            poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await.unwrap()
        {
            return status;
        }
    }
}

#[tokio::test]
async fn a_call_is_refused_before_its_message_has_arrived() {
    let requests = LargeRequests::new(&Limits::STANDARD);
    let _reservations = fill(&requests);
    let status = tokio::time::timeout(TIMEOUT * 10, read_stalling_put(requests)).await.unwrap();
    assert_eq!(status.code(), tonic::Code::ResourceExhausted);
}

#[tokio::test]
async fn the_reservation_of_a_stalled_call_ends_at_its_deadline() {
    let requests = LargeRequests::new(&Limits::STANDARD);
    let reading = tokio::spawn(read_stalling_put(requests.clone()));
    let room_becomes = async |bytes: usize| {
        while fill(&requests).len() * MIB != bytes {
            tokio::task::yield_now().await;
        }
    };
    let both = async {
        room_becomes(WAITING_BYTES_MAX - MIB).await;
        room_becomes(WAITING_BYTES_MAX).await;
    };
    tokio::time::timeout(TIMEOUT * 10, both).await.unwrap();
    assert!(!reading.is_finished(), "a slow client may still finish its call");
}
