//! Accepts the connections of a port and performs the TLS handshake. The `connection_limiter`
//! module limits their number and their time.
//!
//! Invariants:
//! - a connection over the limit that stays silent is closed at once, after a short refusal if the
//!   port is without TLS; the port keeps accepting;
//! - a connection that has sent nothing, or not finished its handshake, within
//!   [`HANDSHAKE_TIMEOUT`] is closed;
//! - TCP keep-alive finds clients that vanished without closing their connection.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_rustls::server::TlsStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::transport::server::{Connected, TcpIncoming};

use super::connection_limiter::{ConnectionHandle, ConnectionLimiter};
use super::refusal_log::RefusalLog;
use super::tls::ServerTls;
use crate::metrics::{Metrics, Refused};

/// Time limit for the first byte of a connection, and for its TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of accepted connections that wait for the server.
const READY_MAX: usize = 64;
/// The pause after the operating system refused a connection, because the next one would fail too.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Time limit for the first byte of a connection over the limit. Peers and health checks send
/// theirs at once.
const OVERFLOW_SILENCE_TIMEOUT: Duration = Duration::from_millis(100);

/// Idle time after which TCP keep-alive starts to probe a client.
const TCP_KEEP_ALIVE_TIME: Duration = Duration::from_secs(30);
/// Interval between TCP keep-alive probes.
const TCP_KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// Number of unanswered TCP keep-alive probes after which the connection is closed.
const TCP_KEEP_ALIVE_RETRIES: u32 = 3;

/// The protocol that is spoken at a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// gRPC, which is HTTP/2.
    Grpc,
    /// HTTP/1 or 2, for the gateway.
    Http,
}

impl Protocol {
    /// The refusal of a connection over the limit: for gRPC a SETTINGS frame and a GOAWAY frame
    /// with the code ENHANCE_YOUR_CALM (RFC 9113 §6.8), for HTTP a 503 response with an error of
    /// the gateway.
    fn refusal(self) -> &'static [u8] {
        match self {
            Protocol::Grpc => {
                b"\0\0\0\x04\0\0\0\0\0\
                  \0\0\x1c\x07\0\0\0\0\0\0\0\0\0\0\0\0\x0btoo many connections"
            }
            Protocol::Http => {
                b"HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\n\
                  Content-Length: 89\r\nConnection: close\r\n\r\n\
                  {\"error\":\"too many connections\",\"kind\":\"LIMIT_EXCEEDED\",\
                  \"indefinite\":false,\"leader\":null}"
            }
        }
    }
}

/// The settings of a port by which it accepts connections.
#[derive(Clone)]
pub struct Acceptor {
    /// Maximum number of open client connections.
    pub connections_max: usize,
    /// Time limit for an idle connection between two requests, if there is one.
    pub idle_max: Option<Duration>,
    /// The protocol of the port.
    pub protocol: Protocol,
    /// The TLS configuration; without one the port speaks plain TCP.
    pub tls: Option<Arc<ServerTls>>,
    /// Counts refusals.
    pub metrics: Arc<Metrics>,
    /// Logs refusals.
    pub log: Arc<RefusalLog>,
}

/// The accepted connections of a port. Dropping it closes the port.
#[derive(Debug)]
pub struct Incoming {
    ready: mpsc::Receiver<Connection>,
    address: SocketAddr,
}

/// An accepted connection, after its TLS handshake.
pub struct Connection {
    io: Io,
    remote: SocketAddr,
    handle: ConnectionHandle,
    /// Completes at the connection's deadline; none afterwards.
    deadline_passed: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

#[derive(Debug)]
enum Io {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Connection {
    fn new(io: Io, remote: SocketAddr, handle: ConnectionHandle) -> Connection {
        let deadline_passed = Some(Box::pin(handle.clone().deadline_passed()) as _);
        Connection { io, remote, handle, deadline_passed }
    }

    /// The handle by which requests see this connection.
    pub fn handle(&self) -> ConnectionHandle {
        self.handle.clone()
    }

    /// Returns an error once the connection's deadline has passed.
    fn check_deadline(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let deadline_passed = self.deadline_passed.as_mut();
        if deadline_passed.is_none_or(|it| it.as_mut().poll(context).is_ready()) {
            self.deadline_passed = None;
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(())
    }

    fn written(&self, result: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if matches!(result, Poll::Ready(Ok(1..))) {
            self.handle.response_progressed();
        }
        result
    }
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection").field("remote", &self.remote).finish_non_exhaustive()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.handle.close();
    }
}

impl Acceptor {
    /// Starts to accept connections, on the current tokio runtime.
    pub fn open(self, listener: TcpListener) -> io::Result<Incoming> {
        let address = listener.local_addr()?;
        let (sender, ready) = mpsc::channel(READY_MAX);
        tokio::spawn(self.accept(listener, sender));
        Ok(Incoming { ready, address })
    }

    async fn accept(self, listener: TcpListener, ready: mpsc::Sender<Connection>) {
        let Acceptor { connections_max, idle_max, metrics, log, .. } = &self;
        let limiter = ConnectionLimiter::new(
            *connections_max,
            *idle_max,
            Arc::clone(metrics),
            Arc::clone(log),
        );
        let mut listener = TcpIncoming::from(listener)
            .with_nodelay(Some(true))
            .with_keepalive(Some(TCP_KEEP_ALIVE_TIME))
            .with_keepalive_interval(Some(TCP_KEEP_ALIVE_INTERVAL))
            .with_keepalive_retries(Some(TCP_KEEP_ALIVE_RETRIES));
        loop {
            let (room, accepted) = tokio::select! {
                () = ready.closed() => return,
                next = async { (limiter.wait_for_room().await, listener.next().await) } => next,
            };
            let stream = match accepted {
                Some(Ok(stream)) => stream,
                Some(Err(error)) => {
                    // Most likely out of file descriptors. Connections that end free some.
                    self.log.warn("connection", &format!("accept: {error}"));
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
                None => return,
            };
            let handle = limiter.admit(room);
            let (acceptor, ready) = (self.clone(), ready.clone());
            // There are at most as many of these tasks as open connections.
            tokio::spawn(async move {
                let received = tokio::select! {
                    received = acceptor.receive(stream, &handle) => received,
                    () = handle.clone().deadline_passed() => None,
                };
                match received {
                    // If the server is gone, the connection is dropped.
                    Some((io, remote)) => {
                        drop(ready.send(Connection::new(io, remote, handle)).await);
                    }
                    None => handle.close(),
                }
            });
        }
    }

    /// Waits for the first byte of a connection, or for its TLS handshake. None if neither comes in
    /// time.
    async fn receive(
        &self,
        stream: TcpStream,
        handle: &ConnectionHandle,
    ) -> Option<(Io, SocketAddr)> {
        let remote = stream.peer_addr().ok()?;
        let spoken = match &self.tls {
            Some(tls) => {
                let handshake = tls.acceptor().accept(stream);
                let handshake = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await;
                if let Ok(Ok(stream)) = &handshake
                    && tls.has_ca()
                    && stream.get_ref().1.peer_certificates().is_none()
                {
                    handle.note_missing_certificate();
                }
                handshake.map(|spoken| spoken.map(|stream| Io::Tls(Box::new(stream))))
            }
            None => {
                let is_overflow = handle.is_overflow();
                let timeout =
                    if is_overflow { OVERFLOW_SILENCE_TIMEOUT } else { HANDSHAKE_TIMEOUT };
                // Leaves the byte in the socket. The server notices if the connection ends here.
                let spoken = tokio::time::timeout(timeout, stream.peek(&mut [0])).await;
                if is_overflow && spoken.is_err() {
                    handle.refuse();
                    send_and_close(stream, self.protocol.refusal()).await;
                    return None;
                }
                spoken.map(|spoken| spoken.map(|_| Io::Plain(stream)))
            }
        };
        match spoken.unwrap_or_else(|_| Err(io::Error::other("silent for too long"))) {
            Ok(io) => Some((io, remote)),
            Err(error) => {
                self.metrics.refused(Refused::Handshake);
                self.log.warn("handshake", &error.to_string());
                None
            }
        }
    }
}

/// Sends a refusal and waits until the other side closes: closing a connection with unread bytes
/// would reset it and lose the refusal. The caller limits the time.
async fn send_and_close(mut stream: TcpStream, message: &[u8]) {
    let exchange = async {
        stream.write_all(message).await?;
        stream.shutdown().await?;
        let mut rest = [0; 1_024];
        while stream.read(&mut rest).await? > 0 {}
        Ok::<(), io::Error>(())
    };
    // An error does not matter, because the connection is refused anyway.
    let _ = exchange.await;
}

impl Stream for Incoming {
    type Item = io::Result<Connection>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.ready.poll_recv(context).map(|connection| connection.map(Ok))
    }
}

impl axum::serve::Listener for Incoming {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        match self.ready.recv().await {
            Some(connection) => {
                let remote = connection.remote;
                (connection, remote)
            }
            // The acceptor ends only after this listener, so no connection will come.
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

impl Connected for Connection {
    type ConnectInfo = ConnectionHandle;

    fn connect_info(&self) -> ConnectionHandle {
        self.handle()
    }
}

impl axum::extract::connect_info::Connected<axum::serve::IncomingStream<'_, Incoming>>
    for ConnectionHandle
{
    fn connect_info(stream: axum::serve::IncomingStream<'_, Incoming>) -> ConnectionHandle {
        stream.io().handle()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_deadline(context)?;
        match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_read(context, buffer),
            Io::Tls(io) => Pin::new(io).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_deadline(context)?;
        let written = match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_write(context, bytes),
            Io::Tls(io) => Pin::new(io).poll_write(context, bytes),
        };
        self.written(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_flush(context),
            Io::Tls(io) => Pin::new(io).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_shutdown(context),
            Io::Tls(io) => Pin::new(io).poll_shutdown(context),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check_deadline(context)?;
        let written = match &mut self.io {
            Io::Plain(io) => Pin::new(io).poll_write_vectored(context, slices),
            Io::Tls(io) => Pin::new(io).poll_write_vectored(context, slices),
        };
        self.written(written)
    }

    fn is_write_vectored(&self) -> bool {
        match &self.io {
            Io::Plain(io) => io.is_write_vectored(),
            Io::Tls(io) => io.is_write_vectored(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_well_formed() {
        let words = b"too many connections";
        let goaway = &Protocol::Grpc.refusal()[9..];
        assert_eq!(usize::from(goaway[2]), goaway.len() - 9, "the frame's length");
        assert_eq!((goaway[3], &goaway[13..17]), (7, &[0, 0, 0, 11][..]));
        assert_eq!(&goaway[17..], words);
        let answer = String::from_utf8(Protocol::Http.refusal().to_vec()).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert!(head.contains(&format!("Content-Length: {}\r\n", body.len())), "{answer}");
        let body: serde_json::Value = serde_json::from_str(body).unwrap();
        assert_eq!((&body["kind"], &body["indefinite"]), (&"LIMIT_EXCEEDED".into(), &false.into()));
    }
}
