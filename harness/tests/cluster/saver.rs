//! A small server that keeps sets on its disk, in one of several ways. Each way has a bug, and a
//! repair. This test program is the server and its client program. Only n1 serves; all nodes also
//! watch each other, and log how long a peer was silent before its connection ended.

#![expect(clippy::unwrap_used, reason = "a panic of the server is a finding of the run")]

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};

/// Size of a log that is allocated in advance.
const ALLOCATED: usize = 4 << 20;
/// The last byte of each record.
const COMMIT_MARK: u8 = b'!';
const HEARTBEAT: Duration = Duration::from_millis(50);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(50);

/// A key and a value.
type Element = [u64; 2];

struct Store {
    bug: String,
    is_repaired: bool,
    log: File,
    /// Addresses of a shared mapping of the log, and of one of another file.
    mappings: [usize; 2],
    /// Number of records that were saved.
    count: AtomicUsize,
    elements: Mutex<Vec<Element>>,
    /// Held during each request.
    turn: Mutex<()>,
}

fn record_size(bug: &str) -> usize {
    match bug {
        "torn-append" => 500,
        "sectors" => 2048,
        "msync-range" => 4096,
        "pages" | "fsync-retry" => 3 * 4096,
        _ => 64,
    }
}

fn checksum(bytes: &[u8]) -> [u8; 8] {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish().to_le_bytes()
}

fn encode([key, value]: Element, size: usize) -> Vec<u8> {
    let mut body = [key.to_le_bytes(), value.to_le_bytes()].concat();
    body.resize(size - 8, COMMIT_MARK);
    [&checksum(&body), &body[..]].concat()
}

/// The elements of a file, up to the first record that is not intact.
fn decode(bytes: &[u8], size: usize) -> Vec<Element> {
    let word = |bytes: &[u8]| u64::from_le_bytes(bytes[..8].try_into().unwrap());
    let intact =
        bytes.chunks_exact(size).take_while(|record| record[..8] == checksum(&record[8..]));
    intact.map(|record| [word(&record[8..]), word(&record[16..])]).collect()
}

fn sync(path: &str) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Reads all files. The bugs here take a state that a power loss may leave for corruption.
fn recover(bug: &str, is_repaired: bool) -> Vec<Element> {
    let size = record_size(bug);
    let mut elements = Vec::new();
    for entry in fs::read_dir(".").unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            continue;
        }
        let bytes = fs::read(&path).unwrap();
        let intact = decode(&bytes, size);
        let rest = &bytes[intact.len() * size..];
        let is_temporary = path.extension().is_some();
        let is_corrupt = match bug {
            "torn-append" => !rest.len().is_multiple_of(size),
            "tail" => rest.len() >= size,
            "sectors" | "pages" => rest.get(size - 1) == Some(&COMMIT_MARK),
            "half-rename" => is_temporary && path.with_extension("").exists(),
            _ => false,
        };
        assert!(is_repaired || !is_corrupt, "{} is corrupt", path.display());
        if is_temporary {
            fs::remove_file(path).unwrap();
        } else {
            elements.extend(intact);
        }
    }
    elements.sort_unstable();
    elements.dedup();
    elements
}

fn map(file: &File) -> usize {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let anywhere = std::ptr::null_mut();
    // SAFETY: the mapping is new.
    let at =
        unsafe { libc::mmap(anywhere, ALLOCATED, access, libc::MAP_SHARED, file.as_raw_fd(), 0) };
    assert_ne!(at, libc::MAP_FAILED);
    at as usize
}

fn check(result: i64) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

impl Store {
    fn open(bug: &str, is_repaired: bool) -> Store {
        let elements = recover(bug, is_repaired);
        let is_mapped = bug.starts_with("msync") || bug == "mapped-dsync";
        let open = |name: &str| {
            let flags = if bug == "mapped-dsync" && is_repaired { libc::O_DSYNC } else { 0 };
            let mut options = File::options();
            let file = options.read(true).write(true).create(true).custom_flags(flags);
            let file = file.truncate(false).open(name).unwrap();
            if is_mapped || matches!(bug, "sectors" | "pages") {
                file.set_len(file.metadata().unwrap().len().max(ALLOCATED as u64)).unwrap();
            }
            file.sync_all().unwrap();
            file
        };
        let log = open("log");
        let mappings = if is_mapped { [map(&log), map(&open("index"))] } else { [0; 2] };
        sync(".").unwrap();
        let count = AtomicUsize::new(elements.len());
        let (elements, turn) = (Mutex::new(elements), Mutex::new(()));
        Store { bug: bug.to_owned(), is_repaired, log, mappings, count, elements, turn }
    }

    /// Takes a step that the server with the bug leaves out.
    fn repair(&self, step: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if self.is_repaired { step() } else { Ok(()) }
    }

    /// Takes a step that only the server with this bug leaves out.
    fn unless(&self, bug: &str, step: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if self.bug == bug { self.repair(step) } else { step() }
    }

    fn save(&self, element: Element) -> io::Result<()> {
        let number = self.count.load(Ordering::SeqCst);
        let record = encode(element, record_size(&self.bug));
        let all = || {
            let older = self.elements.lock().clone().into_iter();
            Vec::from_iter(
                older.flat_map(|older| encode(older, record.len())).chain(record.clone()),
            )
        };
        let name = number.to_string();
        match self.bug.as_str() {
            "rename-first" | "half-rename" => self.save_by_rename(&name, &record)?,
            "replace-first" | "unsynced-rename" => self.save_by_rename("state", &all())?,
            "unsynced-name" => {
                fs::write(&name, &record)?;
                sync(&name)?;
                self.repair(|| sync("."))?;
            }
            "reordered-names" => {
                fs::write(&name, all())?;
                sync(&name)?;
                self.repair(|| sync("."))?;
                // The first generation has no predecessor.
                let _ = fs::remove_file(number.wrapping_sub(1).to_string());
                sync(".")?;
            }
            "msync-async" | "msync-range" | "msync-file" => self.save_in_memory(number, &record)?,
            _ => self.save_in_log(number, &record)?,
        }
        self.count.fetch_add(1, Ordering::SeqCst);
        self.elements.lock().push(element);
        Ok(())
    }

    fn save_by_rename(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let temporary = format!("{name}.new");
        fs::write(&temporary, content)?;
        self.unless("rename-first", || self.unless("replace-first", || sync(&temporary)))?;
        fs::rename(&temporary, name)?;
        self.unless("unsynced-rename", || sync("."))
    }

    fn save_in_memory(&self, number: usize, record: &[u8]) -> io::Result<()> {
        let [log, index] = self.mappings;
        let offset = number * record.len();
        assert!(offset + record.len() <= ALLOCATED);
        // SAFETY: the bytes are inside the mapping, and only this thread uses it now.
        unsafe { std::ptr::copy(record.as_ptr(), (log + offset) as *mut u8, record.len()) };
        let page = offset / 4096 * 4096;
        let (address, flags) = match self.bug.as_str() {
            _ if self.is_repaired => (log + page, libc::MS_SYNC),
            "msync-async" => (log + page, libc::MS_ASYNC),
            "msync-range" => (log, libc::MS_SYNC),
            _ => (index + page, libc::MS_SYNC),
        };
        // SAFETY: changes no memory.
        check(unsafe { libc::msync(address as *mut _, 4096, flags) }.into())
    }

    fn save_in_log(&self, number: usize, record: &[u8]) -> io::Result<()> {
        let offset = (number * record.len()) as u64;
        let write = || self.log.write_all_at(record, offset);
        let flags = if self.is_repaired { libc::RWF_DSYNC } else { 0 };
        match self.bug.as_str() {
            "mapped-dsync" | "early-answer" => write(),
            "rwf-dsync" => {
                let part = [io::IoSlice::new(record)];
                let (log, parts) = (self.log.as_raw_fd(), part.as_ptr().cast());
                // SAFETY: an `IoSlice` is an `iovec`, which the kernel only reads.
                check(unsafe { libc::pwritev2(log, parts, 1, offset as i64, flags) } as i64)
            }
            "aio" => self.write_with_aio(offset, record, flags),
            "fsync-retry" => {
                write()?;
                while self.log.sync_data().is_err() {
                    self.repair(write)?;
                }
                Ok(())
            }
            _ => write().and_then(|()| self.unless("missing-sync", || self.log.sync_data())),
        }
    }

    fn write_with_aio(&self, offset: u64, record: &[u8], flags: i32) -> io::Result<()> {
        const WRITE: u64 = 1;
        let (log, flags) = ((self.log.as_raw_fd() as u64) << 32, (flags as u64) << 32);
        let (address, length) = (record.as_ptr() as u64, record.len() as u64);
        let request = [0, flags, WRITE | log, address, length, offset, 0, 0];
        let (mut context, mut event) = (0_u64, [0_u64; 4]);
        let no_timeout = std::ptr::null::<u8>();
        // SAFETY: the request, its bytes and the event live until the request has ended.
        unsafe {
            check(libc::syscall(libc::SYS_io_setup, 1_u64, &raw mut context))?;
            check(libc::syscall(libc::SYS_io_submit, context, 1_u64, [request.as_ptr()].as_ptr()))?;
            let events = event.as_mut_ptr();
            check(libc::syscall(
                libc::SYS_io_getevents,
                context,
                1_u64,
                1_u64,
                events,
                no_timeout,
            ))?;
            check(libc::syscall(libc::SYS_io_destroy, context))?;
        }
        assert_eq!(event[2], length);
        Ok(())
    }

    fn read(&self, key: u64) -> Vec<u64> {
        let elements = match self.bug.as_str() {
            "race" => decode(&fs::read("log").unwrap(), record_size("race")),
            _ => self.elements.lock().clone(),
        };
        elements.into_iter().filter(|element| element[0] == key).map(|[_, value]| value).collect()
    }

    fn serve(&self, mut client: &TcpStream, is_first_node: bool) -> io::Result<()> {
        for line in BufReader::new(client).lines() {
            let request: Value = serde_json::from_str(&line?)?;
            if request["op"] == "watch" {
                loop {
                    client.write_all(b".")?;
                    thread::sleep(HEARTBEAT);
                }
            }
            let _turn = (self.bug != "race" || self.is_repaired).then(|| self.turn.lock());
            let key = request["key"].as_u64().unwrap_or(0);
            let mut reply = json!({ "type": "ok", "value": request["value"] });
            match request["f"].as_str() {
                None => reply = json!({ "type": "ok", "leads": is_first_node }),
                Some(_) if !is_first_node => reply = json!({ "type": "fail", "error": "not n1" }),
                Some("read") => reply["value"] = self.read(key).into(),
                Some(_) => self.save([key, request["value"].as_u64().unwrap()]).unwrap(),
            }
            let syncs_here = self.bug == "early-answer";
            if syncs_here && self.is_repaired {
                self.log.sync_data().unwrap();
            }
            client.write_all(format!("{reply}\n").as_bytes())?;
            if syncs_here && !self.is_repaired {
                self.log.sync_data().unwrap();
            }
        }
        Ok(())
    }
}

/// Listens to the heartbeats of a peer until the connection ends.
fn watch(peer: &str) {
    let mut connection = loop {
        match TcpStream::connect(peer) {
            Ok(connection) => break connection,
            Err(_) => thread::sleep(HEARTBEAT),
        }
    };
    connection.write_all(b"{\"op\":\"watch\"}\n").unwrap();
    let mut silence = Duration::ZERO;
    let mut heard = Instant::now();
    let mut is_open = true;
    while is_open {
        // Writes find out that the peer has started again.
        connection.set_read_timeout(Some(HEARTBEAT * 4)).unwrap();
        let read = connection.read(&mut [0; 64]);
        silence = silence.max(heard.elapsed());
        is_open = match read {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                connection.write_all(b" ").is_ok()
            }
            other => {
                heard = Instant::now();
                other.is_ok_and(|length| length > 0)
            }
        };
    }
    eprintln!("{peer} was silent for {} ms", silence.as_millis());
}

pub(crate) fn node(bug: &str, state: &str, data: &str, address: &str, peers: &[&str]) {
    std::env::set_current_dir(data).unwrap();
    let store = Store::open(bug, state == "repaired");
    let listener = TcpListener::bind(address).unwrap();
    let is_first_node = peers[0] == address;
    thread::scope(|scope| {
        for peer in peers.iter().filter(|peer| **peer != address) {
            scope.spawn(|| watch(peer));
        }
        for client in listener.incoming().flatten() {
            let store = &store;
            scope.spawn(move || store.serve(&client, is_first_node));
        }
    });
}

/// Passes the requests of the harness on to the node, and its replies back.
pub(crate) fn client() {
    let mut lines = io::stdin().lock().lines().map_while(Result::ok);
    let open: Value = serde_json::from_str(&lines.next().unwrap_or_default()).unwrap();
    let address: SocketAddr = open["address"].as_str().unwrap().parse().unwrap();
    let mut connection = None;
    let mut reply = "{\"type\":\"ok\"}\n".to_owned();
    while io::stdout().write_all(reply.as_bytes()).is_ok()
        && let Some(line) = lines.next()
    {
        connection =
            connection.or_else(|| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).ok());
        reply.clear();
        if let Some(mut node) = connection.as_ref() {
            let sent = node.write_all(format!("{line}\n").as_bytes());
            if sent.and_then(|()| BufReader::new(node).read_line(&mut reply)).unwrap_or(0) > 0 {
                continue;
            }
        }
        let kind = if connection.take().is_some() { "info" } else { "fail" };
        reply = format!("{}\n", json!({ "type": kind, "error": "no answer" }));
    }
}
