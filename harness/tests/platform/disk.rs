//! Mounted disks with injected faults, and a node process that writes to them.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt, symlink};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use platform::disk::{BitRot, Disk, DiskConditions, NameRule, Syncs, Unsynced};
use platform::{NodeCommand, NodeId, Platform, ProcessState};

use crate::common::witness::eventually;

/// Length of a record of the writer.
const RECORD: usize = 1000;
/// A synchronisation that takes longer than this counts as hanging.
const HANGS: Duration = Duration::from_millis(200);
const ENDS: Duration = Duration::from_secs(30);
const ROUNDS: u64 = 10;

/// The node process: writes a record, calls fsync, and adds a line to the log; then writes bytes
/// without fsync.
pub(crate) fn write_for_ever(path: &str) -> ! {
    let file = File::options().write(true).create(true).truncate(false).open(path).expect("opens");
    for number in 1..u64::MAX {
        let record = record(number);
        let offset = (number - 1) * RECORD as u64;
        file.write_all_at(&record, offset).expect("writes");
        file.sync_data().expect("synchronises");
        eprintln!("synced {number}");
        file.write_all_at(&[0xff; 3 * RECORD], offset + RECORD as u64).expect("writes");
    }
    unreachable!("there is always another number")
}

fn record(number: u64) -> [u8; RECORD] {
    let mut record = [b'.'; RECORD];
    record[..8].copy_from_slice(&number.to_le_bytes());
    record
}

/// A disk and the writer on it.
pub(crate) struct DiskScenario<'a> {
    pub(crate) platform: &'a dyn Platform,
    pub(crate) folder: &'a Path,
    pub(crate) token: String,
}

impl DiskScenario<'_> {
    fn disk(&self) -> Disk {
        Disk::new(&self.folder.join("n1"), NameRule::Journal).expect("mounts")
    }

    fn log(&self) -> PathBuf {
        self.folder.join("writer.log")
    }

    /// The last number that the writer logged as synchronised.
    fn synced(&self) -> u64 {
        let log = fs::read_to_string(self.log()).unwrap_or_default();
        let complete = log.rsplit_once('\n').map_or("", |(complete, _)| complete);
        let last = complete.lines().filter_map(|line| line.strip_prefix("synced ")).next_back();
        last.map_or(0, |number| number.parse().expect("a number"))
    }

    fn start_writer(&self, file: &Path) {
        File::create(self.log()).expect("creates");
        let role = format!("writer-{}", file.display());
        let argv = ["/proc/self/exe", "node", &role, &self.token];
        let command = NodeCommand { argv: argv.map(Into::into).to_vec(), log: self.log() };
        let state = self.platform.process().start(NodeId(1), &command).expect("starts");
        std::assert_matches!(state, ProcessState::Running { .. });
    }

    fn kill_writer(&self) {
        self.platform.process().kill(NodeId(1)).expect("kills");
    }

    /// After a power loss, synchronised data is there, and other data only if it may survive by
    /// chance.
    pub(crate) fn power_is_lost(&self) {
        let disk = self.disk();
        for round in 0..ROUNDS {
            let file = disk.data().join(format!("file-{round}"));
            self.start_writer(&file);
            eventually("the writer gets on", || self.synced() > 20);
            self.kill_writer();
            let synced = self.synced();
            let is_torn = round % 2 == 1;
            let unsynced = if is_torn { Unsynced::Torn(round) } else { Unsynced::Lost };
            let loss = disk.lose_power(unsynced).expect("loses power");
            let content = fs::read(&file).expect("its name was synchronised with it");
            for number in 1..=synced {
                let at = (number as usize - 1) * RECORD;
                assert_eq!(content[at..at + RECORD], record(number), "round {round}: {number}");
            }
            // Each record was synchronised together with the bytes after the previous one. Only the
            // log may lack the last record.
            let durable = |last: u64| (last as usize + 2) * RECORD == content.len();
            assert!(is_torn || durable(synced) || durable(synced + 1), "round {round}: {loss:?}");
        }
        assert_eq!(disk.counters().power_losses, ROUNDS);
    }

    /// Symbolic links and special files work, and a power loss takes those that were not synced.
    pub(crate) fn special_files_come_and_go(&self) {
        let disk = self.disk();
        let path = |name: &str| disk.data().join(name);
        symlink("file", path("link")).expect("a link");
        fs::write(path("link"), "text").expect("writes through the link");
        let long_ago = std::time::UNIX_EPOCH + std::time::Duration::from_hours(1);
        let times = fs::FileTimes::new().set_modified(long_ago);
        fs::set_times_nofollow(path("link"), times).expect("sets the time of a link");
        let modified = |name| path(name).symlink_metadata().and_then(|it| it.modified()).ok();
        assert!(modified("link") == Some(long_ago) && modified("file") > Some(long_ago));
        fs::set_times(path("file"), times).expect("sets the time of a file");
        assert_eq!(modified("file"), Some(long_ago));
        File::open(path("file")).and_then(|file| file.sync_all()).expect("syncs");
        fs::remove_file(path("link")).expect("removes");
        nix::unistd::mkfifo(&path("fifo"), nix::sys::stat::Mode::S_IRWXU).expect("a FIFO");
        {
            // The whole path may be too long for a socket.
            let folder = File::open(disk.data()).expect("opens");
            let socket = format!("/proc/self/fd/{}/socket", folder.as_raw_fd());
            let _listener = UnixListener::bind(&socket).expect("a socket");
            UnixStream::connect(&socket).expect("connects");
            let mut direct = File::options();
            let direct = direct.write(true).custom_flags(libc::O_DIRECT).open(path("file"));
            let unaligned = direct.expect("opens").write(b"x");
            assert_eq!(unaligned.expect_err("fails").kind(), ErrorKind::InvalidInput);
        }
        disk.lose_power(Unsynced::Lost).expect("loses power");
        assert_eq!(fs::read_to_string(path("link")).expect("the link is back"), "text");
        let lost = [
            "the creation of data/socket",
            "the creation of data/fifo",
            "the removal of data/link",
        ];
        assert_eq!(disk.last_loss().expect("a report").names, lost);
        assert!(!path("fifo").exists());
    }

    /// The harness performs a node's sync(2) on a thread that can outlive the node. That thread must
    /// not save what is written after the node's death, such as the probe of the power loss.
    pub(crate) fn a_dead_node_syncs_nothing(&self) {
        let disk = self.disk();
        for (name, is_alive) in [("alive", true), ("dead", false)] {
            fs::write(disk.data().join(name), "text").expect("writes");
            disk.sync_file_system(&|| is_alive);
            disk.lose_power(Unsynced::Lost).expect("loses power");
            assert_eq!(disk.data().join(name).exists(), is_alive, "{name}");
        }
    }

    /// A damage mounts the disk again, so the kernel has to look every name up.
    pub(crate) fn a_stuck_disk_can_lose_power(&self) {
        let disk = self.disk();
        disk.undo_rot(&BitRot::default()).expect("mounts again");
        disk.set_conditions(DiskConditions { syncs: Syncs::Stuck, ..DiskConditions::NONE }, 1);
        let stuck = disk.probe_sync().expect("starts");
        assert!(stuck.wait(HANGS).is_none());
        let loss = std::thread::spawn(move || disk.lose_power(Unsynced::Lost));
        assert!(stuck.wait(ENDS).is_some());
        loss.join().expect("does not panic").expect("loses power");
    }

    /// The disk has the configured space, errors and delays, and works as before afterwards.
    pub(crate) fn conditions_come_and_go(&self) {
        let disk = self.disk();
        let sync = || disk.probe_sync().expect("starts").wait(ENDS).expect("ends");
        let old = disk.data().join("old");
        fs::write(&old, "0123456789").expect("a sound disk");

        disk.set_conditions(DiskConditions { full: true, ..DiskConditions::NONE }, 1);
        assert_eq!(disk.probe_room().expect_err("full").kind(), ErrorKind::StorageFull);
        let mut file = File::options().append(true).open(&old).expect("opens");
        assert_eq!(file.write(b"x").expect_err("full").kind(), ErrorKind::StorageFull);
        let file = File::options().write(true).open(&old).expect("opens");
        file.write_all_at(b"abc", 0).expect("it has its place");

        disk.set_conditions(DiskConditions { write_errors: 1.0, ..DiskConditions::NONE }, 1);
        assert_eq!(disk.probe_write().expect_err("fails").raw_os_error(), Some(libc::EIO));
        disk.set_conditions(DiskConditions { sync_errors: 1.0, ..DiskConditions::NONE }, 1);
        assert_eq!(sync().0.expect_err("fails").raw_os_error(), Some(libc::EIO));

        let syncs = Syncs::Slow(Duration::from_millis(50), Duration::from_millis(60));
        disk.set_conditions(DiskConditions { syncs, ..DiskConditions::NONE }, 1);
        let (slow, took) = sync();
        assert!(slow.is_ok() && took >= Duration::from_millis(50), "{took:?}");

        disk.set_conditions(DiskConditions { syncs: Syncs::Stuck, ..DiskConditions::NONE }, 1);
        let stuck = disk.probe_sync().expect("starts");
        assert!(stuck.wait(HANGS).is_none());
        fs::write(disk.data().join("new"), "while it hangs").expect("the rest goes on");
        disk.set_conditions(DiskConditions::NONE, 1);
        assert!(stuck.wait(ENDS).expect("ends").0.is_ok());

        disk.set_conditions(DiskConditions { syncs: Syncs::Ignored, ..DiskConditions::NONE }, 1);
        assert!(sync().0.is_ok());
        disk.set_conditions(DiskConditions::NONE, 1);
        disk.probe_room().expect("there is room");
        assert_eq!(fs::read_to_string(&old).expect("reads"), "abc3456789");
        let done = disk.counters();
        assert!(done.refused_full >= 2 && done.failed_writes == 1 && done.failed_syncs == 1);
        assert!(done.late_syncs == 2 && done.ignored_syncs == 1, "{done:?}");
    }

    /// Processes that wait for a hanging disk continue when the disk does, and when it is removed.
    pub(crate) fn nobody_waits_for_ever(&self) {
        let disk = self.disk();
        let file = disk.data().join("file");
        disk.set_conditions(DiskConditions { syncs: Syncs::Stuck, ..DiskConditions::NONE }, 1);
        self.start_writer(&file);
        eventually("the writer hangs", || disk.counters().late_syncs == 1);
        assert_eq!(self.synced(), 0);
        disk.set_conditions(DiskConditions::NONE, 1);
        eventually("the writer gets on", || self.synced() > 3);
        disk.set_conditions(DiskConditions { syncs: Syncs::Stuck, ..DiskConditions::NONE }, 1);
        eventually("the writer hangs again", || disk.counters().late_syncs == 2);
        disk.remove().expect("unmounts");
        let process = self.platform.process();
        let ended = || matches!(process.state(NodeId(1)), ProcessState::Gone { .. });
        eventually("the writer has got an error", ended);
        assert!(self.folder.join("n1/data/file").exists(), "the data is where it belongs");
    }
}
