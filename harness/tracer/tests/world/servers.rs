//! Unchanged servers on a disk that loses its power right after an acknowledgement. Those that sync
//! first keep everything, and the others do not.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the output is compared")]

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use test_runner::Requirement;
use tracer::requests::{self, DiskRequest, NodeState, Request};
use tracer::triggers::{Effect, Strike};

use crate::crashes::{arm, create_disk, data, has_fired, strike};
use crate::programs::PORT;

/// A test of a server.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) server: Requirement,
    /// Runs inside the world, with the path of the server.
    run: fn(&str),
}

pub(crate) const CASES: &[Case] = &[
    Case { name: "redis-power-loss", server: Requirement::Redis, run: redis_power_loss },
    Case { name: "nats-power-loss", server: Requirement::Nats, run: nats_power_loss },
    Case { name: "etcd-power-loss", server: Requirement::Etcd, run: etcd_power_loss },
];

pub(crate) fn run(name: &str, path: &str) {
    let case = CASES.iter().find(|case| case.name == name).expect("a case");
    (case.run)(path);
}

/// Number of the answer after which the power fails.
const LAST: u64 = 60;

/// A request, and the words before the number in its answer.
type Question = (String, &'static str);

/// A server, and the requests that it understands.
struct Server {
    line: String,
    prepare: Question,
    add: fn(u64) -> Question,
    count: Question,
}

fn start(line: &str) {
    let order = Request::Start {
        node: 1,
        program: line.split(' ').next().unwrap().into(),
        arguments: line.split(' ').map(str::to_owned).collect(),
        log: format!("{}/server.log", tracer::NODES).into(),
    };
    std::assert_matches!(requests::send(&order).unwrap(), NodeState::Running { .. });
}

/// Sends a request on a connection of its own. Returns the number in the answer; none if the server
/// does not answer like that.
fn ask((request, before): &Question) -> Option<u64> {
    let mut socket = TcpStream::connect((tracer::address(1), PORT)).ok()?;
    socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    socket.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    loop {
        let mut part = [0; 4096];
        let length = socket.read(&mut part).ok().filter(|length| *length > 0)?;
        answer.push_str(&String::from_utf8_lossy(&part[..length]));
        if let Some((_, number)) = answer.split_once(before)
            && let Some(end) = number.find(|letter: char| !letter.is_ascii_digit())
        {
            return number[..end].parse().ok();
        }
    }
}

/// Asks until the server has read its files.
fn insist(request: &Question) -> u64 {
    for _ in 0..300 {
        if let Some(answer) = ask(request) {
            return answer;
        }
        thread::sleep(Duration::from_millis(50));
    }
    panic!("{}", fs::read_to_string(format!("{}/server.log", tracer::NODES)).unwrap());
}

/// A power loss for each of the two servers that a case may start.
pub(crate) fn strikes() -> Vec<Strike> {
    vec![strike(&format!("one, after answer {LAST}"), Effect::PowerLoss); 2]
}

/// Returns the number of acknowledged additions, and of those that are left.
fn count(index: usize, server: &Server) -> (u64, u64) {
    create_disk();
    start(&server.line);
    insist(&server.prepare);
    arm(index);
    let mut acknowledged = 0;
    while ask(&(server.add)(acknowledged)).is_some() {
        acknowledged += 1;
        thread::sleep(Duration::from_millis(70));
    }
    assert!(has_fired(index));
    start(&server.line);
    let left = insist(&server.count);
    let _: NodeState = requests::send(&Request::Kill(1)).unwrap();
    let () = requests::send(&Request::Disk(1, DiskRequest::Remove)).unwrap();
    println!("{}: {acknowledged} acknowledged, {left} left", server.line);
    (acknowledged, left)
}

fn redis(path: &str, sync: &str) -> Server {
    let folder = data();
    let line = format!(
        "{path} --port {PORT} --protected-mode no --dir {folder} --appendonly yes --appendfsync {sync}"
    );
    let add = |_| ("INCR counter\r\n".to_owned(), ":");
    let count = ("INCRBY counter 0\r\n".to_owned(), ":");
    Server { line, prepare: count.clone(), add, count }
}

fn redis_power_loss(path: &str) {
    assert_eq!(count(0, &redis(path, "always")), (LAST, LAST));
    let (acknowledged, left) = count(1, &redis(path, "everysec"));
    assert!(acknowledged == LAST && (1..LAST).contains(&left), "{left} of {acknowledged} are left");
}

/// A message to the server, which answers to the subject `a`.
fn publish(subject: &str, message: &str) -> String {
    let length = message.len();
    format!("CONNECT {{}}\r\nSUB a 1\r\nPUB {subject} a {length}\r\n{message}\r\n")
}

fn nats_power_loss(path: &str) {
    let stream = r#"{"name":"s","subjects":["s"],"storage":"file","num_replicas":1}"#;
    // Answered with the number of messages, also if there is such a stream already.
    let create = (publish("$JS.API.STREAM.CREATE.s", stream), r#""messages":"#);
    let (acknowledged, left) = count(
        0,
        &Server {
            line: format!("{path} -js -sd {} -p {PORT}", data()),
            prepare: create.clone(),
            add: |_| (publish("s", "text"), r#""seq":"#),
            count: create,
        },
    );
    assert!(acknowledged > 10 && left < acknowledged, "{left} of {acknowledged} are left");
}

fn post(path: &str, body: &str) -> String {
    let length = body.len();
    format!("POST /v3/kv/{path} HTTP/1.1\r\nHost: n1\r\nContent-Length: {length}\r\n\r\n{body}")
}

fn etcd_power_loss(path: &str) {
    let own = format!("http://{}:{PORT}", tracer::address(1));
    let all = post("range", r#"{"key":"AA==","range_end":"AA==","count_only":true}"#);
    let (acknowledged, left) = count(
        0,
        &Server {
            line: format!(
                "{path} --data-dir {} --listen-client-urls {own} --advertise-client-urls {own}",
                data()
            ),
            prepare: (post("put", r#"{"key":"AAAA"}"#), r#""revision":""#),
            // Four digits are the text of three bytes.
            add: |number| {
                (post("put", &format!(r#"{{"key":"{:04}"}}"#, 1000 + number)), r#""revision":""#)
            },
            count: (all, r#""count":""#),
        },
    );
    assert!(acknowledged > 10 && left > acknowledged, "{left} of {acknowledged} are left");
}
