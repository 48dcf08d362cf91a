//! Programs about crashes at exact moments. The node answers `1`, `2` and so on, and writes the
//! number to its disk before or after that.

#![expect(clippy::unwrap_used, reason = "the output is compared")]

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use tracer::requests::{self, DiskRequest, NodeState, Request};
use tracer::triggers::{Effect, Strike};

use crate::programs::{PORT, start};

/// The main program of a node: counts what it was asked, durably.
pub(crate) fn node(answers_first: bool) {
    std::env::set_current_dir(data()).unwrap();
    let known = fs::read_to_string("count").map_or(0, |text| text.lines().count());
    let mut file = File::options().create(true).append(true).open("count").unwrap();
    let listener = TcpListener::bind(("0.0.0.0", PORT)).unwrap();
    let mut client = listener.accept().unwrap().0;
    client.write_all(&[known as u8]).unwrap();
    while let Ok(()) = client.read_exact(&mut [0]) {
        if answers_first {
            client.write_all(b"y").unwrap();
        }
        file.write_all(b"counted\n").unwrap();
        file.sync_data().unwrap();
        if !answers_first {
            client.write_all(b"y").unwrap();
        }
    }
}

pub(crate) fn data() -> String {
    format!("{}/n1/disk/data", tracer::NODES)
}

pub(crate) fn create_disk() {
    let () = requests::send(&Request::Disk(1, DiskRequest::Create)).unwrap();
    fs::create_dir(data()).unwrap();
    let () = requests::send(&Request::Disk(1, DiskRequest::SyncAll)).unwrap();
}

fn connect() -> (TcpStream, u8) {
    let mut socket = loop {
        match TcpStream::connect((tracer::address(1), PORT)) {
            Ok(socket) => break socket,
            Err(_) => thread::sleep(Duration::from_millis(1)),
        }
    };
    let mut known = [0];
    socket.read_exact(&mut known).unwrap();
    (socket, known[0])
}

/// A node's role, a crash, and the numbers that were acknowledged and that the node knows afterwards.
const CRASHES: [(&str, &str, Effect, (u8, u8)); 9] = [
    ("careful", "one, before sync 5", Effect::PowerLoss, (4, 4)),
    ("careful", "one, after sync 5", Effect::PowerLoss, (4, 5)),
    ("careful", "one, before answer 5", Effect::PowerLoss, (4, 5)),
    ("careful", "one, after answer 5", Effect::PowerLoss, (5, 5)),
    ("careful", "one, after sync 11", Effect::PowerLoss, (10, 10)),
    // The defect shows at one of the moments only.
    ("hasty", "one, after sync 5", Effect::PowerLoss, (5, 5)),
    ("hasty", "one, after answer 5", Effect::PowerLoss, (5, 4)),
    ("hasty", "one, after answer 5", Effect::Kill, (5, 4)),
    ("careful", "one, before sync 5", Effect::Kill, (4, 5)),
];

pub(crate) fn strike(trigger: &str, effect: Effect) -> Strike {
    let trigger = trigger.parse().unwrap();
    // From zero on, the events before the beginning of the run would count too.
    Strike { trigger, effect, from: Duration::from_nanos(1), length: Duration::ZERO, seed: 0 }
}

/// The triggered faults of the program with this name. Each waits until [`arm`] names its index.
pub(crate) fn strikes(program: &str) -> Vec<Strike> {
    match program {
        "crash-points" => CRASHES.map(|(_, trigger, effect, _)| strike(trigger, effect)).into(),
        _ => Vec::new(),
    }
}

pub(crate) fn arm(index: usize) {
    let () = requests::send(&Request::Begin).unwrap();
    let () = requests::send(&Request::ArmStrike { index, node: None }).unwrap();
}

/// Ends the wait for a triggered fault. Returns whether its event has come.
pub(crate) fn has_fired(index: usize) -> bool {
    !requests::send::<bool>(&Request::GiveUpStrike { index, reason: None }).unwrap()
}

/// Asks ten times, with each crash in turn.
pub(crate) fn crash_points() {
    for (index, (role, trigger, effect, expected)) in CRASHES.into_iter().enumerate() {
        create_disk();
        start(1, role);
        let (mut socket, _) = connect();
        // A node without power does not close its connections.
        socket.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        arm(index);
        let ask = |socket: &mut TcpStream| {
            socket.write_all(b"?").and_then(|()| socket.read_exact(&mut [0])).is_ok()
        };
        let acknowledged = (0..10).take_while(|_| ask(&mut socket)).count() as u8;
        assert_eq!(has_fired(index), acknowledged < 10, "{trigger}");
        let _: NodeState = requests::send(&Request::Kill(1)).unwrap();
        start(1, role);
        let (_, known) = connect();
        let _: NodeState = requests::send(&Request::Kill(1)).unwrap();
        let () = requests::send(&Request::Disk(1, DiskRequest::Remove)).unwrap();
        assert_eq!((acknowledged, known), expected, "{role}, {effect:?} {trigger}");
    }
}
