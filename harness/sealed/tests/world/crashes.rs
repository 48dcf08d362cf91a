//! Programs about crashes at exact moments. The node answers `1`, `2` and so on, and writes the
//! number to its disk before or after that.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the output is compared")]

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use sealed::orders::{self, Crash, CrashPoint, Crashed, DiskOrder, Milestone, NodeState, Order};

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
    format!("{}/n1/disk/data", sealed::NODES)
}

pub(crate) fn create_disk() {
    let () = orders::give(&Order::Disk(1, DiskOrder::Create)).unwrap();
    fs::create_dir(data()).unwrap();
    let () = orders::give(&Order::Disk(1, DiskOrder::SyncAll)).unwrap();
}

fn connect() -> (TcpStream, u8) {
    let mut socket = loop {
        match TcpStream::connect((sealed::address(1), PORT)) {
            Ok(socket) => break socket,
            Err(_) => thread::sleep(Duration::from_millis(1)),
        }
    };
    let mut known = [0];
    socket.read_exact(&mut known).unwrap();
    (socket, known[0])
}

/// Asks ten times, with a crash at this moment. Returns the numbers that were acknowledged and that
/// the node knows afterwards.
fn count(role: &str, milestone: Milestone, number: u64, is_after: bool, crash: Crash) -> (u8, u8) {
    create_disk();
    start(1, role);
    let (mut socket, _) = connect();
    // A node without power does not close its connections.
    socket.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    let point = CrashPoint { node: 1, milestone, number, is_after, crash, nodes: vec![1] };
    let () = orders::give(&Order::AwaitCrash(point)).unwrap();
    let ask = |socket: &mut TcpStream| {
        socket.write_all(b"?").and_then(|()| socket.read_exact(&mut [0])).is_ok()
    };
    let acknowledged = (0..10).take_while(|_| ask(&mut socket)).count();
    let crashed: Crashed = orders::give(&Order::EndCrash).unwrap();
    assert_eq!(crashed.time.is_some(), acknowledged < 10, "{crashed:?}");
    let _: NodeState = orders::give(&Order::Kill(1)).unwrap();
    start(1, role);
    let (_, known) = connect();
    let _: NodeState = orders::give(&Order::Kill(1)).unwrap();
    let () = orders::give(&Order::Disk(1, DiskOrder::Remove)).unwrap();
    println!("{role}: {acknowledged} acknowledged, {known} known, {crashed:?}");
    (acknowledged as u8, known)
}

pub(crate) fn crash_points() {
    use Milestone::{Answer, Sync};
    for (is_after, milestone, expected) in [
        (false, Sync, (4, 4)),
        (true, Sync, (4, 5)),
        (false, Answer, (4, 5)),
        (true, Answer, (5, 5)),
    ] {
        let seen = count("careful", milestone, 5, is_after, Crash::PowerLoss);
        assert_eq!(seen, expected, "{milestone:?}, {is_after}");
    }
    assert_eq!(count("careful", Sync, 11, true, Crash::PowerLoss), (10, 10));
    // The defect shows at one of the moments only.
    assert_eq!(count("hasty", Sync, 5, true, Crash::PowerLoss), (5, 5));
    assert_eq!(count("hasty", Answer, 5, true, Crash::PowerLoss), (5, 4));
    assert_eq!(count("hasty", Answer, 5, true, Crash::Kill), (5, 4));
    assert_eq!(count("careful", Sync, 5, false, Crash::Kill), (4, 5));
}

pub(crate) fn crash_by_a_cut() {
    create_disk();
    start(1, "careful");
    let (mut socket, _) = connect();
    let (milestone, crash) = (Milestone::Answer, Crash::Cut(BTreeSet::from([(1, 0)])));
    let point = CrashPoint { node: 1, milestone, number: 2, is_after: false, crash, nodes: vec![] };
    let () = orders::give(&Order::AwaitCrash(point)).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    for is_first in [true, false] {
        socket.write_all(b"?").unwrap();
        assert_eq!(socket.read_exact(&mut [0]).is_ok(), is_first);
    }
    let () = orders::give(&Order::Cut([].into())).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(9))).unwrap();
    socket.read_exact(&mut [0]).unwrap();
    let crashed: Crashed = orders::give(&Order::EndCrash).unwrap();
    println!("{crashed:?}");
    assert_eq!(crashed.passed[&1], [2, 2]);
}
