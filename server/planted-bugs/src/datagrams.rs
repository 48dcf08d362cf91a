//! Puts and appends that go to the leader as datagrams, without one of the guarantees of TCP.
//!
//! ```text
//! asked node ── id, pieces of the request ──> leader: puts them together, performs the request
//!            <── id, reply ─────────────────
//! ```
//!
//! | bug | what it ignores |
//! |---|---|
//! | `datagram-again` | a late answer is not lost, and the same write is sent again as a new one |
//! | `datagram-cumulative` | a datagram may be lost between two that arrive |
//! | `datagram-twice` | a datagram may arrive twice |
//! | `datagram-order` | datagrams may overtake each other |
//! | `datagram-cut` | a datagram may be late or lost |
//!
//! Each bug shows under the fault that breaks this guarantee. A loss alone does no harm, because the
//! outcome of a write without an answer is unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use nix::sys::socket::{MsgFlags, SockaddrStorage, sendto};
use prost::Message;
use proto::client::{Pipeline, PipelineCut, PipelineSink};
use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use proto::kv::{PipelinedRequest, PipelinedResponse};
use server::ServerConfig;
use server::layers::Forwarded;
use server::types::NodeId;
use tokio::runtime::{Builder, Runtime};
use tonic::transport::{Channel, Endpoint};

use crate::Bug;
use crate::requests::without_session;

/// A larger value is cut into pieces of this size (bytes). It is a prime, so that no pattern in a value
/// looks the same with its pieces in another order.
const PIECE_BYTES: usize = 509;
/// Size in bytes above which a value is forwarded as usual, not as datagrams.
const VALUE_BYTES_MAX: usize = 40 << 10;
/// The size of the largest datagram (bytes).
const BUFFER_BYTES: usize = 64 << 10;
/// Time limit of a write.
const TIMEOUT: Duration = Duration::from_millis(700);
/// Time after which `datagram-again` repeats a write, and `datagram-cut` performs one without the
/// missing pieces.
const SOON: Duration = Duration::from_millis(150);
/// Maximum number of incomplete writes, and of performed writes, that are remembered.
const REMEMBERED_MAX: usize = 4_096;

/// A piece of a request, or a reply.
#[derive(Clone, PartialEq, Message)]
struct Datagram {
    /// The write's id at the node that the client asked.
    #[prost(uint64, tag = "1")]
    id: u64,
    /// The number of the piece; the first one has the request.
    #[prost(uint32, tag = "2")]
    number: u32,
    /// The number of pieces; 0 in a reply.
    #[prost(uint32, tag = "3")]
    count: u32,
    /// A piece of the value, except in the first one.
    #[prost(bytes = "bytes", tag = "4")]
    piece: Bytes,
    /// The request; only in the first piece.
    #[prost(message, optional, tag = "5")]
    request: Option<PipelinedRequest>,
    /// The response; only in a reply.
    #[prost(message, optional, tag = "6")]
    reply: Option<PipelinedResponse>,
}

/// The socket of this node, and the writes that are under way on it.
#[derive(Debug)]
pub(crate) struct Datagrams {
    bug: Bug,
    socket: UdpSocket,
    peers: BTreeMap<NodeId, SocketAddr>,
    /// This node, which performs the writes that arrive.
    own: Channel,
    runtime: Runtime,
    state: Mutex<State>,
}

/// Identifies a write: the node that the client asked, and the write's id there.
type Name = (SocketAddr, u64);

#[derive(Default)]
struct State {
    last_id: u64,
    waiting: BTreeMap<Name, Waiting>,
    incomplete: BTreeMap<Name, Vec<Datagram>>,
    performed: BTreeSet<Name>,
    pipeline: Option<Pipeline>,
}

struct Waiting {
    sink: Arc<dyn PipelineSink>,
    tag: u64,
}

impl Datagrams {
    /// Takes datagrams from now on, if this is one of the bugs. Without a socket the bug does not show.
    pub(crate) fn open(bug: Bug, config: &ServerConfig) -> Option<&'static Datagrams> {
        let all = [
            Bug::DatagramAgain,
            Bug::DatagramCumulative,
            Bug::DatagramTwice,
            Bug::DatagramOrder,
            Bug::DatagramCut,
        ];
        if !all.contains(&bug) {
            return None;
        }
        let peers = config.peers.iter().filter_map(|(node, at)| Some((*node, at.parse().ok()?)));
        let peers: BTreeMap<NodeId, SocketAddr> = peers.collect();
        let socket = UdpSocket::bind(peers.get(&config.node)?).ok()?;
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().ok()?;
        let own = {
            let _guard = runtime.enter();
            Endpoint::from_shared(format!("http://{}", config.listen)).ok()?.connect_lazy()
        };
        // The leader remembers the ids of this node's earlier processes, and would drop them.
        let last_id = u64::from(std::process::id()) << 32;
        let state = Mutex::new(State { last_id, ..State::default() });
        // It lives as long as the process.
        let datagrams: &'static Datagrams =
            Box::leak(Box::new(Datagrams { bug, socket, peers, own, runtime, state }));
        std::thread::spawn(move || datagrams.receive());
        Some(datagrams)
    }

    /// Sends a write to the leader, if it is one that goes as datagrams; otherwise returns it.
    pub(crate) fn send(&'static self, mut forwarded: Forwarded) -> Option<Forwarded> {
        let to = self.peers.get(&forwarded.leader).copied();
        let size = value_of(&mut forwarded.request).map(|value| value.len());
        let (Some(to), Some(..=VALUE_BYTES_MAX)) = (to, size) else { return Some(forwarded) };
        let Forwarded { mut request, sink, tag, .. } = forwarded;
        if self.bug == Bug::DatagramTwice {
            request = without_session(request);
        }
        let id = self.put_request(request.clone(), to, Some(Waiting { sink, tag }));
        self.runtime.spawn(async move {
            if self.bug == Bug::DatagramAgain {
                tokio::time::sleep(SOON).await;
                if self.lock().waiting.contains_key(&(to, id)) {
                    self.put_request(without_session(request), to, None);
                }
            }
            tokio::time::sleep(TIMEOUT).await;
            let late = self.lock().waiting.remove(&(to, id));
            if let Some(Waiting { sink, tag }) = late {
                sink.answer(tag, Err(PipelineCut::Lost("no answer in time".to_owned())));
            }
        });
        None
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Cuts a request into pieces and sends them. Returns its id.
    fn put_request(&self, mut request: Request, to: SocketAddr, waiting: Option<Waiting>) -> u64 {
        let value = match value_of(&mut request) {
            Some(value) if value.len() > PIECE_BYTES => mem::take(value),
            Some(_) | None => Bytes::new(),
        };
        let pieces = value.chunks(PIECE_BYTES).map(|piece| value.slice_ref(piece));
        let count = 1 + pieces.len() as u32;
        let request = PipelinedRequest { request: Some(request), ..PipelinedRequest::default() };
        // Under the lock, so that the writes leave in the order of their ids.
        let mut state = self.lock();
        state.last_id += 1;
        let id = state.last_id;
        state.waiting.extend(waiting.map(|waiting| ((to, id), waiting)));
        self.put(&Datagram { id, count, request: Some(request), ..Datagram::default() }, to);
        for (number, piece) in (1..).zip(pieces) {
            self.put(&Datagram { id, number, count, piece, ..Datagram::default() }, to);
        }
        id
    }

    /// Sends a datagram, or loses it.
    fn put(&self, datagram: &Datagram, to: SocketAddr) {
        let to = SockaddrStorage::from(to);
        let bytes = datagram.encode_to_vec();
        // A full socket loses it.
        let _ = sendto(self.socket.as_raw_fd(), &bytes, &to, MsgFlags::MSG_DONTWAIT);
    }

    fn receive(&'static self) {
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            // An error is that of an earlier datagram, whose receiver was down.
            let Ok((size, from)) = self.socket.recv_from(&mut buffer) else { continue };
            let Ok(datagram) = Datagram::decode(&buffer[..size]) else { continue };
            if datagram.count == 0 {
                self.take_reply(from, datagram);
            } else {
                self.take_piece(from, datagram);
            }
        }
    }

    fn take_reply(&self, from: SocketAddr, datagram: Datagram) {
        let reply = datagram.reply.and_then(|reply| reply.response);
        let Some(reply) = reply else { return };
        let first = match self.bug {
            Bug::DatagramCumulative if !matches!(reply, Response::Error(_)) => 0,
            _ => datagram.id,
        };
        let names = (from, first)..=(from, datagram.id);
        let answered: Vec<_> = self.lock().waiting.extract_if(names, |_, _| true).collect();
        for (_, Waiting { sink, tag }) in answered {
            sink.answer(tag, Ok(reply.clone()));
        }
    }

    fn take_piece(&'static self, from: SocketAddr, datagram: Datagram) {
        let (name, count) = ((from, datagram.id), datagram.count as usize);
        let is_complete = {
            let mut state = self.lock();
            if state.performed.contains(&name) {
                return;
            }
            let pieces = state.incomplete.entry(name).or_default();
            if pieces.is_empty() && self.bug == Bug::DatagramCut {
                self.runtime.spawn(async move {
                    tokio::time::sleep(SOON).await;
                    self.perform(name);
                });
            }
            if pieces.iter().all(|piece| piece.number != datagram.number) {
                pieces.push(datagram);
            }
            let is_complete = pieces.len() == count;
            if state.incomplete.len() > REMEMBERED_MAX {
                state.incomplete.pop_first();
            }
            is_complete
        };
        if is_complete {
            self.perform(name);
        }
    }

    /// Performs a write from the pieces that are there, if the request is among them.
    fn perform(&'static self, name: Name) {
        let Some(request) = self.assemble(name) else { return };
        let pipeline = {
            let mut state = self.lock();
            state.pipeline.take_if(|pipeline| pipeline.is_cut());
            let _guard = self.runtime.enter();
            state.pipeline.get_or_insert_with(|| Pipeline::open(self.own.clone(), None)).clone()
        };
        // A write that is not performed gets no answer.
        let _ = pipeline.send(request, TIMEOUT, Arc::new(Reply { datagrams: self, name }), 0);
    }

    fn assemble(&self, name: Name) -> Option<Request> {
        let mut state = self.lock();
        let mut pieces = state.incomplete.remove(&name)?;
        if self.bug != Bug::DatagramTwice {
            state.performed.insert(name);
            if state.performed.len() > REMEMBERED_MAX {
                state.performed.pop_first();
            }
        }
        if self.bug != Bug::DatagramOrder {
            pieces.sort_by_key(|piece| piece.number);
        }
        let first = pieces.iter_mut().find(|piece| piece.number == 0)?;
        let mut request = first.request.take()?.request?;
        let value: Vec<u8> = pieces.iter().flat_map(|it| it.piece.iter().copied()).collect();
        if !value.is_empty() {
            *value_of(&mut request)? = value.into();
        }
        Some(request)
    }
}

/// Sends the answer to a write back.
struct Reply {
    datagrams: &'static Datagrams,
    name: Name,
}

impl PipelineSink for Reply {
    fn answer(&self, _tag: u64, answer: Result<Response, PipelineCut>) {
        let (to, id) = self.name;
        if let Ok(response) = answer {
            let reply = Some(PipelinedResponse { id, response: Some(response) });
            self.datagrams.put(&Datagram { id, reply, ..Datagram::default() }, to);
        }
    }
}

/// The value of a write that goes as datagrams.
fn value_of(request: &mut Request) -> Option<&mut Bytes> {
    match request {
        Request::Put(put) => Some(&mut put.value),
        Request::Append(append) => Some(&mut append.suffix),
        _ => None,
    }
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("State").field("waiting", &self.waiting.len()).finish_non_exhaustive()
    }
}
