//! Programs about data that Linux keeps in a power loss although no plain fsync saved it, and about
//! data that it loses although a call has succeeded.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the output is compared")]

use std::fs::{self, File};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt, symlink};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use disk::{DiskConditions, Syncs, Unsynced};

use crate::disks::{enter, lose_power, set, sync};

const PAGE: usize = 4096;

/// A durable file with two pages of dots.
fn durable(name: &str, flags: i32) -> File {
    fs::write(name, [b'.'; 2 * PAGE]).unwrap();
    sync(name);
    File::options().read(true).write(true).custom_flags(flags).open(name).unwrap()
}

/// The first byte of each page after a power loss.
fn survivors(name: &str) -> String {
    lose_power(Unsynced::Lost);
    fs::read(name).unwrap().iter().step_by(PAGE).map(|&byte| byte.max(b'-') as char).collect()
}

/// Three pages of a file in memory, which stay mapped.
struct Mapping(*mut u8);

impl Mapping {
    fn new(file: &File, access: i32) -> Mapping {
        let anywhere = std::ptr::null_mut();
        // SAFETY: the mapping is new.
        let at = unsafe {
            libc::mmap(anywhere, 3 * PAGE, access, libc::MAP_SHARED, file.as_raw_fd(), 0)
        };
        assert_ne!(at, libc::MAP_FAILED);
        Mapping(at.cast())
    }

    fn writable(file: &File) -> Mapping {
        Mapping::new(file, libc::PROT_READ | libc::PROT_WRITE)
    }

    fn store(&self, page: usize, byte: u8) {
        // SAFETY: callers name pages that the file has.
        unsafe { self.0.add(page * PAGE).write_volatile(byte) };
    }

    fn sync(&self, page: usize) {
        // SAFETY: changes no memory.
        assert_eq!(unsafe { libc::msync(self.0.add(page * PAGE).cast(), 1, libc::MS_SYNC) }, 0);
    }
}

pub(crate) fn mapped_files() {
    enter();
    let file = durable("synchronous", libc::O_SYNC);
    Mapping::writable(&file).store(0, b'm');
    file.try_clone().unwrap().write_all_at(b"w", PAGE as u64).unwrap();
    assert_eq!(survivors("synchronous"), ".w");

    let file = durable("grows", 0);
    let mapping = Mapping::writable(&file);
    file.set_len(3 * PAGE as u64).unwrap();
    mapping.store(0, b'a');
    mapping.store(2, b'c');
    mapping.sync(2);
    mapping.store(2, b'x');
    assert_eq!(survivors("grows"), "..c");

    let file = durable("shrinks", 0);
    let mapping = Mapping::writable(&file);
    file.set_len(PAGE as u64).unwrap();
    file.set_len(2 * PAGE as u64).unwrap();
    file.sync_all().unwrap();
    mapping.store(1, b'x');
    assert_eq!(survivors("shrinks"), ".-");

    for whole_machine in [false, true] {
        let file = durable("all", 0);
        let mapping = Mapping::writable(&file);
        mapping.store(0, b'a');
        if whole_machine {
            // sync(2) concerns the disk of the caller's node.
            crate::programs::start(1, "syncs");
            thread::sleep(Duration::from_secs(1));
        } else {
            nix::unistd::syncfs(&file).unwrap();
        }
        mapping.store(1, b'x');
        assert_eq!(survivors("all"), "a.");
    }

    let file = durable("unprotected", 0);
    let mapping = Mapping::new(&file, libc::PROT_READ);
    // SAFETY: concerns the new mapping only.
    assert_eq!(unsafe { libc::mprotect(mapping.0.cast(), 2 * PAGE, libc::PROT_WRITE) }, 0);
    mapping.store(0, b'a');
    mapping.store(1, b'x');
    mapping.sync(0);
    assert_eq!(survivors("unprotected"), "a.");

    let mapping = Mapping::writable(&durable("old", 0));
    mapping.store(0, b'a');
    for _ in 0..45 {
        thread::sleep(Duration::from_secs(1));
    }
    mapping.store(1, b'x');
    assert_eq!(survivors("old"), "a.");
}

pub(crate) fn links_and_copies() {
    enter();
    let source = durable("source", 0);
    symlink("source", "kept").unwrap();
    sync(".");
    symlink("source", "fleeting").unwrap();
    fs::write("kept", "through the link").unwrap();
    fs::remove_file("kept").unwrap();
    assert_eq!(survivors("kept"), "..");
    assert!(!Path::new("fleeting").is_symlink());

    let target = durable("target", 0);
    source.write_all_at(b"copy", 0).unwrap();
    assert_eq!(std::io::copy(&mut &source, &mut &target).unwrap(), 2 * PAGE as u64);
    assert_eq!(survivors("target"), "..");

    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(b"pipe").unwrap();
    let (from, to, none) = (reader.as_raw_fd(), target.as_raw_fd(), std::ptr::null_mut());
    // SAFETY: the kernel reads and writes one offset.
    assert_eq!(unsafe { libc::splice(from, none, to, &mut 0, 100, 0) }, 4);
    assert_eq!(survivors("target"), "..");

    for (name, is_synced, expected) in [("synced", true, "t"), ("unsynced", false, "")] {
        let file = File::options().write(true).custom_flags(libc::O_TMPFILE).open(".").unwrap();
        file.write_all_at(b"t", 0).unwrap();
        if is_synced {
            file.sync_all().unwrap();
        }
        let (here, path) = (nix::fcntl::AT_FDCWD, format!("/proc/self/fd/{}", file.as_raw_fd()));
        let follows = nix::fcntl::AtFlags::AT_SYMLINK_FOLLOW;
        nix::unistd::linkat(here, path.as_str(), here, name, follows).unwrap();
        sync(".");
        assert_eq!(survivors(name), expected);
    }
}

pub(crate) fn failed_syncs() {
    enter();
    let file = durable("log", 0);
    let other = File::open("log").unwrap();
    file.write_all_at(b"x", 0).unwrap();
    set(DiskConditions { sync_errors: 1.0, ..DiskConditions::NONE });
    assert!(file.sync_all().is_err());
    set(DiskConditions::NONE);
    // Only a descriptor that was open at the time reports the error, and only once.
    sync("log");
    assert!(other.sync_all().is_err() && other.sync_all().is_ok());
    file.write_all_at(b"b", PAGE as u64).unwrap();
    file.sync_all().unwrap();
    assert_eq!(fs::read("log").unwrap()[0], b'x');
    assert_eq!(survivors("log"), ".b");
}

/// Submits a write with RWF_DSYNC. Returns a function that waits for its result for a second.
fn submit(file: &File, byte: &'static [u8; 1]) -> impl Fn() -> Option<i64> + use<> {
    let (flags, write) = ((libc::RWF_DSYNC as u64) << 32, 1 | (file.as_raw_fd() as u64) << 32);
    let request = [0, flags, write, byte.as_ptr() as u64, 1, 0, 0, 0];
    let mut context = 0_u64;
    // SAFETY: the kernel copies the request, and its byte is static.
    unsafe {
        assert_eq!(libc::syscall(libc::SYS_io_setup, 1_u64, &raw mut context), 0);
        let list = [request.as_ptr()];
        assert_eq!(libc::syscall(libc::SYS_io_submit, context, 1_u64, list.as_ptr()), 1);
    }
    move || {
        let (mut event, second) = ([0_i64; 4], [1_u64, 0]);
        let (events, timeout) = (event.as_mut_ptr(), second.as_ptr());
        // SAFETY: the kernel writes one event.
        let count = unsafe {
            libc::syscall(libc::SYS_io_getevents, context, 1_u64, 1_u64, events, timeout)
        };
        (count == 1).then_some(event[2])
    }
}

pub(crate) fn failing_aio() {
    enter();
    let file = durable("log", 0);
    set(DiskConditions { write_errors: 1.0, ..DiskConditions::NONE });
    assert_eq!(submit(&file, b"x")(), Some(-i64::from(libc::EIO)));
    set(DiskConditions { syncs: Syncs::Stuck, ..DiskConditions::NONE });
    let result = submit(&file, b"a");
    assert_eq!(result(), None);
    set(DiskConditions::NONE);
    assert_eq!(result(), Some(1));
    set(DiskConditions { syncs: Syncs::Stuck, ..DiskConditions::NONE });
    assert_eq!(submit(&file, b"x")(), None);
    assert_eq!(survivors("log"), "a.");
}

/// No disk that can fail is needed for this.
pub(crate) fn syncs_take_time() {
    let name = format!("{}/file", tracer::TEMPORARY);
    let (file, synchronous) = (durable(&name, 0), durable(&name, libc::O_DSYNC));
    let mapping = Mapping::writable(&file);
    let syncs: [&dyn Fn(); 6] = [
        &|| file.sync_data().unwrap(),
        &|| nix::unistd::syncfs(&file).unwrap(),
        &nix::unistd::sync,
        &|| mapping.sync(0),
        &|| synchronous.write_all_at(b"a", 0).unwrap(),
        &|| assert_eq!(submit(&file, b"a")(), Some(1)),
    ];
    for sync in syncs {
        let began = Instant::now();
        sync();
        println!("{:?}", began.elapsed());
        assert!(began.elapsed() > Duration::from_micros(20));
    }
}
