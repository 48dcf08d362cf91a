//! The programs that run in the worlds. Each prints what it saw, and panics if that is wrong.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the output is compared")]

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddrV4, TcpListener, TcpStream, ToSocketAddrs};
use std::os::fd::AsRawFd;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Condvar, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use tracer::requests::{self, NodeState, Request};

use crate::{crashes, disks, durability, networks, polls, schedules, spins};

/// A program: its name, and what it does.
type Program = (&'static str, fn());

/// All programs. Each has a test of its own.
pub(crate) const PROGRAMS: &[Program] = &[
    ("clock", clock),
    ("sleep", sleep),
    ("threads", threads),
    ("waiting-for-the-clock", waiting_for_the_clock),
    ("busy-wait", busy_wait),
    ("busy-wait-with-a-lock", busy_wait_with_a_lock),
    ("busy-wait-with-vectors", busy_wait_with_vectors),
    ("polling", polls::polling),
    ("polling-with-input", polls::polling_with_input),
    ("waiting-with-exceptions", waiting_with_exceptions),
    ("long-computation", long_computation),
    ("sockets", sockets),
    ("nobody-listens", nobody_listens),
    ("children", children),
    ("signals", signals),
    ("signals-from-a-file", signals_from_a_file),
    ("random", random),
    ("files", files),
    ("host-names", host_names),
    ("nodes", nodes),
    ("cuts", cuts),
    ("datagrams-under-faults", networks::datagrams_under_faults),
    ("timeouts-of-connections", networks::timeouts_of_connections),
    ("resets-and-forgotten-connections", networks::resets_and_forgotten_connections),
    ("loss-ends-with-its-fault", networks::loss_ends_with_its_fault),
    ("silence-without-power", networks::silence_without_power),
    ("races-at-calls-that-do-not-block", schedules::races),
    ("power-loss", disks::power_loss),
    ("torn-writes", disks::torn_writes),
    ("failing-disks", disks::failing_disks),
    ("late-syncs", disks::late_syncs),
    ("mapped-files", durability::mapped_files),
    ("links-and-copies", durability::links_and_copies),
    ("failed-syncs", durability::failed_syncs),
    ("failing-aio", durability::failing_aio),
    ("syncs-take-time", durability::syncs_take_time),
    ("crash-points", crashes::crash_points),
];

pub(crate) fn run(name: &str) {
    match name.strip_prefix("node-") {
        Some(role) => node(role),
        None => {
            let (_, program) =
                PROGRAMS.iter().find(|(known, _)| *known == name).expect("a program");
            program();
        }
    }
}

fn clock() {
    // A world begins at the start of 2026.
    let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(wall.as_secs(), 1_767_225_600);
    let (first, second) = (Instant::now(), Instant::now());
    println!("reading the clock takes {:?}", second - first);
    assert!(second > first, "each read moves the clock");
    let reads = Vec::from_iter((0..100).map(|_| Instant::now()));
    let steps = BTreeSet::from_iter(reads.windows(2).map(|pair| pair[1] - pair[0]));
    assert!(steps.len() > 20, "the jitter gives entropy: {steps:?}");
}

fn sleep() {
    let began = Instant::now();
    thread::sleep(Duration::from_secs(86_400));
    let slept = began.elapsed();
    println!("slept {slept:?}");
    assert!(slept >= Duration::from_secs(86_400) && slept < Duration::from_secs(86_401));
}

fn threads() {
    let turns = Arc::new((Mutex::new(Vec::new()), Condvar::new()));
    let all: Vec<_> = (0..8)
        .map(|number| {
            let turns = turns.clone();
            thread::spawn(move || {
                for _ in 0..50 {
                    turns.0.lock().unwrap().push(number);
                    turns.1.notify_all();
                    thread::yield_now();
                }
            })
        })
        .collect();
    let mut seen = turns.0.lock().unwrap();
    while seen.len() < 400 {
        seen = turns.1.wait(seen).unwrap();
    }
    println!("{seen:?}");
    drop(seen);
    all.into_iter().for_each(|thread| thread.join().unwrap());
    let (sender, receiver) = mpsc::channel::<()>();
    let began = Instant::now();
    assert!(receiver.recv_timeout(Duration::from_secs(5)).is_err());
    assert!(began.elapsed() >= Duration::from_secs(5));
    drop(sender);
}

fn waiting_for_the_clock() {
    let done = Arc::new(AtomicBool::new(false));
    let other = {
        let done = done.clone();
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(1));
            done.store(true, Ordering::Relaxed);
        })
    };
    // No system call here: only the clock lets the other thread run.
    while !done.load(Ordering::Relaxed) {
        std::hint::black_box(Instant::now());
    }
    other.join().unwrap();
}

/// One loop only reads, as RocksDB's does when it begins a new log file. The other also writes.
fn busy_wait() {
    static IS_LOCKED: AtomicBool = AtomicBool::new(true);
    let shared = Arc::new(());
    let held = shared.clone();
    let began = Instant::now();
    let other = thread::spawn(move || {
        thread::sleep(Duration::from_millis(50));
        drop(held);
        thread::sleep(Duration::from_millis(50));
        IS_LOCKED.store(false, Ordering::Release);
    });
    while Arc::strong_count(&shared) > 1 {
        std::hint::spin_loop();
    }
    println!("alone after {:?}", began.elapsed());
    while IS_LOCKED.swap(true, Ordering::Acquire) {
        std::hint::spin_loop();
    }
    println!("locked after {:?}", began.elapsed());
    assert!((100..105).contains(&began.elapsed().as_millis()));
    other.join().unwrap();
}

/// The loop holds the lock that the other thread needs at its lowest address, as MongoDB's does when it
/// shuts down.
fn busy_wait_with_a_lock() {
    static LOCK: AtomicU32 = AtomicU32::new(0);
    static IS_DONE: AtomicU32 = AtomicU32::new(0);
    let began = Instant::now();
    let other = thread::spawn(|| {
        thread::sleep(Duration::from_millis(5));
        while LOCK.load(Ordering::Acquire) != 0 {
            thread::sleep(Duration::from_millis(1));
        }
        IS_DONE.store(1, Ordering::Release);
    });
    // SAFETY: the addresses are those of two atomic numbers.
    unsafe {
        std::arch::asm!(
            "lock or dword ptr [{lock}], 1",
            "2: lock and dword ptr [{lock}], 0",
            "lock or dword ptr [{lock}], 1",
            "cmp dword ptr [{is_done}], 0",
            "je 2b",
            lock = in(reg) LOCK.as_ptr(),
            is_done = in(reg) IS_DONE.as_ptr(),
        );
    }
    other.join().unwrap();
    println!("done after {:?}", began.elapsed());
}

/// The first loop counts in a vector register, and so does not wait. The second one waits.
fn busy_wait_with_vectors() {
    static IS_DONE: AtomicU32 = AtomicU32::new(0);
    let began = Instant::now();
    // SAFETY: it only changes registers.
    unsafe {
        std::arch::asm!(
            "movd xmm0, eax",
            "pcmpeqd xmm1, xmm1",
            "2: paddd xmm0, xmm1",
            "movd eax, xmm0",
            "test eax, eax",
            "mov eax, 0",
            "jg 2b",
            inout("eax") 400_000_000 => _,
            out("xmm0") _,
            out("xmm1") _,
        );
    }
    assert!(began.elapsed() < Duration::from_millis(1));
    let other = thread::spawn(|| {
        thread::sleep(Duration::from_millis(5));
        IS_DONE.store(1, Ordering::Release);
    });
    // SAFETY: the address is that of an atomic number.
    unsafe {
        std::arch::asm!(
            "2: pxor xmm0, xmm0",
            "cmp dword ptr [{is_done}], 0",
            "je 2b",
            is_done = in(reg) IS_DONE.as_ptr(),
            out("xmm0") _,
        );
    }
    other.join().unwrap();
    println!("done after {:?}", began.elapsed());
}

/// A panic of Rust has the unwinder of C++. The loop counts, and makes no system call.
fn waiting_with_exceptions() {
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    let other = thread::spawn(|| {
        thread::sleep(Duration::from_millis(50));
        IS_DONE.store(true, Ordering::Release);
    });
    let mut caught = 0;
    while !IS_DONE.load(Ordering::Acquire) {
        let thrown = std::panic::catch_unwind(|| std::panic::resume_unwind(Box::new(())));
        caught += u32::from(thrown.is_err());
    }
    other.join().unwrap();
    println!("{caught} exceptions");
}

/// The registers of this loop repeat, but its counter in memory does not. It runs long enough to be
/// interrupted, and no virtual time may pass.
fn long_computation() {
    static LEFT: AtomicU32 = AtomicU32::new(400_000_000);
    let began = Instant::now();
    while LEFT.fetch_sub(1, Ordering::Relaxed) != 1 {}
    assert!(began.elapsed() < Duration::from_millis(1));
}

fn sockets() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = thread::spawn(move || {
        let (mut socket, peer) = listener.accept().unwrap();
        assert_eq!(socket.peer_addr().unwrap(), peer);
        let mut text = Vec::new();
        socket.read_to_end(&mut text).unwrap();
        socket.write_all(&text).unwrap();
        text.len()
    });
    let began = Instant::now();
    let mut socket = TcpStream::connect(address).unwrap();
    assert_eq!(socket.peer_addr().unwrap(), address);
    let text = vec![7; 3 << 20];
    // More than the buffers hold, so both sides have to wait.
    socket.write_all(&text).unwrap();
    socket.shutdown(std::net::Shutdown::Write).unwrap();
    let mut echo = Vec::new();
    socket.read_to_end(&mut echo).unwrap();
    assert_eq!(server.join().unwrap(), text.len());
    assert!(echo == text, "{} bytes came back", echo.len());
    println!("echoed after {:?}", began.elapsed());
    socket.set_read_timeout(Some(Duration::from_secs(3))).unwrap();
}

fn nobody_listens() {
    let refused = TcpStream::connect("127.0.0.1:9").unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused, "{refused}");
    let address = "127.0.0.1:9".parse().unwrap();
    let refused = TcpStream::connect_timeout(&address, Duration::from_secs(1)).unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused, "{refused}");
    // The machine's services are out of reach.
    assert!(TcpStream::connect("192.0.2.1:80").is_err());
    let socket = std::net::UdpSocket::bind("0.0.0.0:0").unwrap();
    assert!(socket.send_to(b"x", "192.0.2.1:53").is_err());
}

fn children() {
    let output = Command::new("/bin/sh")
        .args(["-c", "echo $$; sleep 2; echo done; exit 7"])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    println!("{}", String::from_utf8(output.stdout).unwrap());
    assert_eq!(output.status.code(), Some(7));
    let mut sleeper = Command::new("/bin/sleep").arg("1000").spawn().unwrap();
    assert_eq!(sleeper.try_wait().unwrap(), None);
    sleeper.kill().unwrap();
    assert!(!sleeper.wait().unwrap().success());
}

fn signals() {
    static CAUGHT: AtomicU32 = AtomicU32::new(0);
    extern "C" fn count(_: i32) {
        CAUGHT.fetch_add(1, Ordering::Relaxed);
    }
    // SAFETY: the handler only counts.
    unsafe { libc::signal(libc::SIGALRM, count as extern "C" fn(i32) as libc::sighandler_t) };
    let began = Instant::now();
    // SAFETY: no pointers.
    unsafe {
        libc::alarm(30);
        libc::pause();
    }
    assert_eq!(CAUGHT.load(Ordering::Relaxed), 1);
    println!("the alarm came after {:?}", began.elapsed());
    assert!(
        began.elapsed() >= Duration::from_secs(30) && began.elapsed() < Duration::from_secs(31)
    );
    // SAFETY: no pointers.
    unsafe { libc::kill(libc::getpid(), libc::SIGALRM) };
    assert_eq!(CAUGHT.load(Ordering::Relaxed), 2);
}

fn signals_from_a_file() {
    use nix::sys::signal::{SigSet, Signal, kill};
    let set = SigSet::from(Signal::SIGURG);
    set.thread_block().unwrap();
    let file = nix::sys::signalfd::SignalFd::new(&set).unwrap();
    let began = Instant::now();
    thread::spawn(|| {
        thread::sleep(Duration::from_secs(7));
        kill(nix::unistd::getpid(), Signal::SIGURG).unwrap();
    });
    let signal = file.read_signal().unwrap().unwrap();
    assert_eq!((signal.ssi_signo, signal.ssi_pid), (Signal::SIGURG as u32, std::process::id()));
    assert_eq!(began.elapsed().as_secs(), 7);
}

fn random() {
    let mut bytes = [0_u8; 16];
    // SAFETY: the pointer and the length are those of the array.
    let got = unsafe { libc::getrandom(bytes.as_mut_ptr().cast(), bytes.len(), 0) };
    assert_eq!(got, 16);
    let mut more = [0; 16];
    println!("{bytes:?}");
    let mut device = std::fs::File::open("/dev/urandom").unwrap();
    device.read_exact(&mut more).unwrap();
    std::os::unix::fs::FileExt::read_exact_at(&device, &mut bytes, 1 << 20).unwrap();
    let copied =
        Command::new("/bin/sh").args(["-c", "head -c 100000 | cksum"]).stdin(device).output();
    println!("{:?}", copied.unwrap().stdout);
    let uuid = std::fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap();
    println!("{bytes:?} {more:?} {uuid}");
    assert_ne!(bytes, more);
    if std::arch::is_x86_feature_detected!("rdrand") {
        println!("the processor's: {}", processor_random());
    }
    // SAFETY: every x86-64 processor has this counter.
    println!("its counter: {}", unsafe { std::arch::x86_64::_rdtsc() });
}

fn processor_random() -> u64 {
    let number: u64;
    // SAFETY: the caller has checked that the processor knows this instruction.
    unsafe { std::arch::asm!("rdrand {}", out(reg) number) };
    number
}

fn files() {
    std::fs::write("nodes/a", "text").unwrap();
    let file = std::fs::File::open("nodes/a").unwrap();
    println!("{:?} {:?}", file.metadata().unwrap(), thread::available_parallelism());
    for name in ["self/maps", "self/stat", "self/status", "meminfo", "stat", "loadavg", "uptime"] {
        println!("{}", std::fs::read_to_string(format!("/proc/{name}")).unwrap());
    }
    for name in ["1/stat", "1/cmdline", "self/schedstat", "interrupts", "sys/fs/file-nr"] {
        println!("{:?}", std::fs::read_to_string(format!("/proc/{name}")).ok());
    }
    let names = std::fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().file_name());
    println!("{:?}", names.collect::<BTreeSet<_>>());
    let file = std::fs::File::options().append(true).open("nodes/a").unwrap();
    // SAFETY: the descriptor is open.
    assert_eq!(unsafe { libc::posix_fallocate(file.as_raw_fd(), 0, 1 << 40) }, 0);
    assert_eq!(file.metadata().unwrap().len(), 1 << 40);
    std::fs::remove_file("nodes/a").unwrap();
}

fn host_names() {
    let resolve = |name: &str| Some((name, 0).to_socket_addrs().ok()?.next()?.ip());
    assert_eq!(resolve("n2"), Some(tracer::address(2).into()));
    let own = nix::unistd::gethostname().unwrap();
    assert_eq!(resolve(own.to_str().unwrap()), Some(tracer::address(0).into()));
    let began = Instant::now();
    assert_eq!(resolve("name.invalid"), None);
    assert!(began.elapsed() < Duration::from_millis(100));
    // Each seed gives other bytes.
    println!("{}", std::fs::read_to_string("/proc/sys/kernel/random/uuid").unwrap());
}

pub(crate) const PORT: u16 = 4000;

pub(crate) fn start(node: u16, role: &str) {
    let order = Request::Start {
        node,
        program: std::env::current_exe().unwrap(),
        arguments: vec!["node".into(), "program".into(), format!("node-{role}")],
        log: format!("{}/{node}.log", tracer::NODES).into(),
    };
    std::assert_matches!(requests::send(&order).unwrap(), NodeState::Running { .. });
}

/// The program of a node.
fn node(role: &str) {
    match role {
        "counter" => counter(),
        "echo" => networks::echo(),
        "racing" => schedules::racing(),
        "counting" => spins::counting(),
        "waiting" => spins::waiting(),
        "yielding" => spins::yielding(),
        "syncs" => nix::unistd::sync(),
        "careful" => crashes::node(false),
        "hasty" => crashes::node(true),
        _ => panic!("there is no node {role}"),
    }
}

fn counter() {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).unwrap();
    for count in 0..u32::MAX {
        let (mut socket, _) = listener.accept().unwrap();
        let _ = socket.write_all(&count.to_le_bytes());
    }
}

/// Asks a node for its counter.
fn ask(node: u16, patience: Duration) -> std::io::Result<u32> {
    let address = SocketAddrV4::new(tracer::address(node), PORT).into();
    let mut socket = TcpStream::connect_timeout(&address, patience)?;
    socket.set_read_timeout(Some(patience))?;
    let mut count = [0; 4];
    socket.read_exact(&mut count)?;
    Ok(u32::from_le_bytes(count))
}

fn nodes() {
    start(1, "counter");
    thread::sleep(Duration::from_millis(100));
    assert_eq!(ask(1, Duration::from_secs(1)).unwrap(), 0);
    let paused: NodeState = requests::send(&Request::Pause(1)).unwrap();
    std::assert_matches!(paused, NodeState::Paused { .. });
    assert!(ask(1, Duration::from_secs(1)).is_err(), "a paused node does not answer");
    let _: NodeState = requests::send(&Request::Resume(1)).unwrap();
    assert_eq!(ask(1, Duration::from_secs(1)).unwrap(), 2, "the pause only delayed an answer");
    let killed: NodeState = requests::send(&Request::Kill(1)).unwrap();
    assert_eq!(killed, NodeState::Gone { status: Some(137) });
    assert!(ask(1, Duration::from_secs(1)).is_err(), "a killed node does not answer");
    start(1, "counter");
    thread::sleep(Duration::from_millis(100));
    assert_eq!(ask(1, Duration::from_secs(1)).unwrap(), 0, "it is another process");
    let _: NodeState = requests::send(&Request::Terminate(1)).unwrap();
    // Longer than any stall.
    thread::sleep(Duration::from_millis(100));
    let state: NodeState = requests::send(&Request::State(1)).unwrap();
    assert_eq!(state, NodeState::Gone { status: Some(143) });
}

fn cuts() {
    // The first program is node 0 here, whose links can be cut like others.
    start(1, "counter");
    thread::sleep(Duration::from_millis(100));
    assert_eq!(ask(1, Duration::from_secs(1)).unwrap(), 0);
    let () = requests::send(&Request::Cut([(0, 1)].into())).unwrap();
    let began = Instant::now();
    let late = ask(1, Duration::from_secs(2)).unwrap_err();
    assert_eq!(late.kind(), std::io::ErrorKind::TimedOut, "{late}");
    assert!(began.elapsed() >= Duration::from_secs(2));
    let () = requests::send(&Request::Cut([].into())).unwrap();
    assert_eq!(ask(1, Duration::from_secs(9)).unwrap(), 1);
    let counters: requests::Counters = requests::send(&Request::Counters).unwrap();
    println!("{counters:?}");
    assert!(counters.cut > 0);
}
