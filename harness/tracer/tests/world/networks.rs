//! Programs about faults of the network. Node 1 echoes what it gets, over TCP and UDP.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the output is compared")]

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt};
use tracer::requests::{
    self, LinkConditions, NodeState, PacketCounters, PacketFaults, Request, link_key,
};

use crate::programs::{PORT, start};

const SECOND: Duration = Duration::from_secs(1);

/// The main program of the node. Its sockets take IPv4 and IPv6.
pub(crate) fn echo() {
    let datagrams = UdpSocket::bind(("::", PORT)).unwrap();
    thread::spawn(move || {
        let mut data = [0];
        while let Ok((_, sender)) = datagrams.recv_from(&mut data) {
            datagrams.send_to(&data, sender).unwrap();
        }
    });
    for socket in TcpListener::bind(("::", PORT)).unwrap().incoming().flatten() {
        thread::spawn(move || io::copy(&mut &socket, &mut &socket));
    }
}

fn start_echo() {
    start(1, "echo");
    thread::sleep(SECOND);
}

fn connect() -> TcpStream {
    let socket = TcpStream::connect((tracer::address(1), PORT)).unwrap();
    socket.set_read_timeout(Some(100 * SECOND)).unwrap();
    ask(&socket).unwrap();
    socket
}

fn ask(mut socket: &TcpStream) -> Result<(), ErrorKind> {
    socket.write_all(b"?").map_err(|error| error.kind())?;
    listen(socket)
}

fn listen(mut socket: &TcpStream) -> Result<(), ErrorKind> {
    socket.read_exact(&mut [0]).map_err(|error| error.kind())
}

/// Changes the link to the node.
fn shape(change: impl FnOnce(&mut LinkConditions, &mut PacketFaults)) {
    let mut link = (LinkConditions::default(), PacketFaults::default());
    change(&mut link.0, &mut link.1);
    let () =
        requests::send(&Request::ShapePackets(BTreeMap::from([(link_key((0, 1)), link)]))).unwrap();
}

fn cut(links: &[(u16, u16)]) {
    let () = requests::send(&Request::Cut(links.iter().copied().collect())).unwrap();
}

/// Sends the numbers up to 100, and returns those that come back.
fn echoed(host: &str) -> Vec<u8> {
    let socket = UdpSocket::bind("[::]:0").unwrap();
    socket.connect((host, PORT)).unwrap();
    socket.set_read_timeout(Some(SECOND)).unwrap();
    for number in 0..100 {
        socket.send(&[number]).unwrap();
        thread::sleep(Duration::from_millis(2));
    }
    let mut data = [0];
    std::iter::from_fn(|| socket.recv(&mut data).ok().map(|_| data[0])).collect()
}

pub(crate) fn datagrams_under_faults() {
    start_echo();
    assert_eq!((echoed("10.77.0.1").len(), echoed("fd77::1").len()), (100, 100));
    shape(|conditions, _| conditions.loss = 0.5);
    assert!((25..75).contains(&echoed("10.77.0.1").len()));
    shape(|_, faults| faults.corruption = 0.5);
    assert!((25..75).contains(&echoed("10.77.0.1").len()));
    shape(|_, faults| faults.duplication = 0.5);
    assert!((125..175).contains(&echoed("10.77.0.1").len()));
    shape(|_, faults| faults.reordering = 0.5);
    let numbers = echoed("10.77.0.1");
    assert!(numbers.len() == 100 && numbers.windows(2).any(|pair| pair[0] > pair[1] + 5));
    cut(&[(1, 0)]);
    assert!(echoed("10.77.0.1").is_empty());
    let counters: PacketCounters = requests::send(&Request::PacketCounters).unwrap();
    println!("{counters:?}");
    assert!(counters.corrupted > 25 && counters.duplicated > 25 && counters.reordered > 25);
}

fn probe_after_idle_seconds(socket: &TcpStream, idle: u32) {
    setsockopt(socket, sockopt::KeepAlive, &true).unwrap();
    setsockopt(socket, sockopt::TcpKeepIdle, &idle).unwrap();
    setsockopt(socket, sockopt::TcpKeepInterval, &2).unwrap();
    setsockopt(socket, sockopt::TcpKeepCount, &3).unwrap();
}

pub(crate) fn timeouts_of_connections() {
    start_echo();
    let [limited, probing, plain] = [(); 3].map(|()| connect());
    setsockopt(&limited, sockopt::TcpUserTimeout, &3_000).unwrap();
    probe_after_idle_seconds(&probing, 10);
    thread::sleep(100 * SECOND);
    assert_eq!(ask(&probing), Ok(()), "answered probes end nothing");
    cut(&[(0, 1), (1, 0)]);
    let began = Instant::now();
    assert_eq!((ask(&limited), began.elapsed().as_secs()), (Err(ErrorKind::TimedOut), 3));
    assert_eq!(listen(&probing), Err(ErrorKind::TimedOut));
    assert_eq!(began.elapsed().as_secs_f64().round(), 16.0);
    assert_eq!(ask(&plain), Err(ErrorKind::WouldBlock), "only the timeout of the read is over");
    cut(&[]);
    assert_eq!(listen(&plain), Ok(()));
}

pub(crate) fn resets_and_forgotten_connections() {
    start_echo();
    let old = connect();
    shape(|_, faults| faults.forgets_connections = true);
    let new = connect();
    assert_eq!(ask(&old), Err(ErrorKind::WouldBlock));
    shape(|_, faults| faults.resets = 1.0);
    assert_eq!(ask(&new), Err(ErrorKind::ConnectionReset));
    assert_eq!(ask(&new), Err(ErrorKind::BrokenPipe));
    assert_eq!(listen(&old), Ok(()));
}

pub(crate) fn loss_ends_with_its_fault() {
    start_echo();
    let mut socket = connect();
    shape(|conditions, _| conditions.loss = 1.0);
    socket.write_all(b"?").unwrap();
    thread::sleep(SECOND);
    let () = requests::send(&Request::ShapePackets(BTreeMap::new())).unwrap();
    let healed = Instant::now();
    assert_eq!(listen(&socket), Ok(()));
    assert!(healed.elapsed() < 4 * SECOND);
}

pub(crate) fn silence_without_power() {
    start_echo();
    let killed = connect();
    let _: NodeState = requests::send(&Request::Kill(1)).unwrap();
    assert_eq!(listen(&killed), Err(ErrorKind::UnexpectedEof), "the kernel closes it");
    start_echo();
    let [idle, writing, probing] = [(); 3].map(|()| connect());
    probe_after_idle_seconds(&probing, 150);
    let _: NodeState = requests::send(&Request::PowerOff(1)).unwrap();
    let refused = TcpStream::connect_timeout(&(tracer::address(1), PORT).into(), 5 * SECOND);
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::TimedOut);
    assert_eq!(ask(&writing), Err(ErrorKind::WouldBlock));
    start_echo();
    assert_eq!(listen(&writing), Err(ErrorKind::ConnectionReset));
    assert_eq!(listen(&probing), Err(ErrorKind::ConnectionReset));
    assert_eq!(listen(&idle), Err(ErrorKind::WouldBlock), "it never learns of it");
    assert_eq!(ask(&idle), Err(ErrorKind::ConnectionReset));
}
