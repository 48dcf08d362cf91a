//! Connections between the nodes. Each node connects to each other one, and sends on its own
//! connection only.
//!
//! A message is its length and its checksum, four bytes each, and the message itself. The first one is the number of the
//! node that connects. Messages may be lost with a connection; both nodes are told of each new one,
//! and OmniPaxos then brings them up to date.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{SyncSender, TrySendError};
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use serde::Serialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::replica::{Envelope, Input};

/// Maximum number of messages queued for a connection; more are dropped.
const QUEUE: usize = 4_096;
/// Largest message. A snapshot has all keys.
const BYTES_MAX: usize = 1 << 30;
const CONNECT_LIMIT: Duration = Duration::from_millis(500);
/// Pause between two attempts to connect.
const PAUSE: Duration = Duration::from_millis(100);
/// A connection is closed if the other node acknowledges or sends nothing for this long. Connected nodes exchange
/// heartbeats twice a second.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// The outgoing connections of a node.
pub(crate) struct Peers {
    queues: BTreeMap<u64, mpsc::Sender<Vec<u8>>>,
}

impl Peers {
    /// Connects to the other nodes, and reconnects whenever a connection ends.
    pub(crate) fn connect(
        node: u64,
        addresses: &BTreeMap<u64, SocketAddr>,
        inputs: &SyncSender<Input>,
    ) -> Peers {
        let others = addresses.iter().filter(|(peer, _)| **peer != node);
        let queues = others.map(|(&peer, &address)| {
            let (queue, messages) = mpsc::channel(QUEUE);
            tokio::spawn(keep_connected(node, peer, address, messages, inputs.clone()));
            (peer, queue)
        });
        Peers { queues: queues.collect() }
    }

    /// Peers without a network, whose messages a test takes from these queues.
    #[cfg(test)]
    pub(crate) fn simulated(queues: BTreeMap<u64, mpsc::Sender<Vec<u8>>>) -> Peers {
        Peers { queues }
    }

    /// Sends a message, or drops it if the queue is full. The protocol resends the messages that matter.
    pub(crate) fn send(&self, receiver: u64, message: &Envelope) {
        if let (Some(queue), Some(bytes)) = (self.queues.get(&receiver), framed(message)) {
            let _ = queue.try_send(bytes);
        }
    }
}

fn framed(message: &impl Serialize) -> Option<Vec<u8>> {
    let bytes = postcard::to_vec(message).ok().filter(|bytes| bytes.len() <= BYTES_MAX)?;
    let (length, sum) = (bytes.len() as u32, crc32c::crc32c(&bytes));
    Some([&length.to_le_bytes()[..], &sum.to_le_bytes(), &bytes].concat())
}

async fn keep_connected(
    node: u64,
    peer: u64,
    address: SocketAddr,
    mut messages: mpsc::Receiver<Vec<u8>>,
    inputs: SyncSender<Input>,
) {
    while !messages.is_closed() {
        if let Ok(Ok(mut stream)) = timeout(CONNECT_LIMIT, TcpStream::connect(address)).await {
            // They are older than the connection.
            while messages.try_recv().is_ok() {}
            if inputs.try_send(Input::Connected(peer)).is_ok() {
                let error = send_all(&mut stream, node, &mut messages).await.err();
                tracing::debug!("the connection to node {peer} ended: {error:?}");
            }
        }
        sleep(PAUSE).await;
    }
}

async fn send_all(
    stream: &mut TcpStream,
    node: u64,
    messages: &mut mpsc::Receiver<Vec<u8>>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    setsockopt(stream, sockopt::TcpUserTimeout, &(SILENCE_MAX.as_millis() as u32))?;
    stream.write_all(&framed(&node).unwrap_or_default()).await?;
    while let Some(message) = messages.recv().await {
        stream.write_all(&message).await?;
    }
    Ok(())
}

/// Takes the connections of the other nodes, and passes their messages on.
pub(crate) async fn listen(listener: TcpListener, inputs: SyncSender<Input>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let inputs = inputs.clone();
                tokio::spawn(async move {
                    if let Err(error) = receive(stream, &inputs).await {
                        tracing::debug!("a connection from another node ended: {error}");
                    }
                });
            }
            Err(error) => {
                tracing::warn!("accept a connection: {error}");
                sleep(PAUSE).await;
            }
        }
    }
}

async fn receive(mut stream: TcpStream, inputs: &SyncSender<Input>) -> io::Result<()> {
    let mut input = Input::Connected(decode(&read(&mut stream).await?)?);
    loop {
        match inputs.try_send(input) {
            Ok(()) => {}
            // The node is overloaded. The other one connects again, and sends again what matters.
            Err(TrySendError::Full(_)) => return Err(io::ErrorKind::ResourceBusy.into()),
            Err(TrySendError::Disconnected(_)) => return Ok(()),
        }
        input = Input::Message(decode(&read(&mut stream).await?)?);
    }
}

async fn read(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = timeout(SILENCE_MAX, stream.read_u32_le()).await?? as usize;
    if length > BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a message is too long"));
    }
    let sum = stream.read_u32_le().await?;
    // It grows with the bytes that arrive, whatever the length says.
    let mut bytes = Vec::new();
    stream.take(length as u64).read_to_end(&mut bytes).await?;
    if bytes.len() < length {
        Err(io::ErrorKind::UnexpectedEof.into())
    } else if crc32c::crc32c(&bytes) != sum {
        Err(io::Error::new(io::ErrorKind::InvalidData, "a message was damaged on its way"))
    } else {
        Ok(bytes)
    }
}

fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    postcard::from_bytes(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
