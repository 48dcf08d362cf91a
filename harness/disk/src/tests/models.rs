//! The states that each model leaves after typical sequences of operations.

use std::collections::BTreeSet;
use std::time::Duration;

use tempfile::TempDir;

use crate::DiskModel::{self, Ext4, Posix};
use crate::{NameRule, ROOT, Tree, Unsynced};

const PAGE: usize = 4096;

/// A disk whose files are in its root. It begins with a durable, empty file `log`.
struct Disk {
    tree: Tree,
    folder: TempDir,
}

impl Disk {
    fn new(model: DiskModel) -> Disk {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = Disk { tree: Tree::open(folder.path(), NameRule::Journal).unwrap(), folder };
        disk.write("log", 0, b"");
        disk.tree.set_model(model);
        disk
    }

    fn number(&mut self, name: &str) -> u64 {
        self.tree.look_up(ROOT, name.as_ref()).unwrap().number
    }

    fn write(&mut self, name: &str, offset: usize, data: &[u8]) {
        let _ = self.tree.create(ROOT, name.as_ref(), 0o600);
        let inode = self.tree.look_up(ROOT, name.as_ref()).unwrap();
        self.tree.write(&inode, &inode.open().unwrap(), offset as u64, data).unwrap();
    }

    fn sync(&mut self, name: &str) {
        let (number, moment) = (self.number(name), self.tree.now());
        self.tree.sync(number, moment);
    }

    fn fail_sync(&mut self, name: &str) {
        let number = self.number(name);
        self.tree.note_failed_sync(number);
    }

    fn rename(&mut self, from: &str, to: &str) {
        self.tree.rename((ROOT, from.as_ref()), (ROOT, to.as_ref())).unwrap();
    }

    /// The files after a power loss, as runs of equal bytes: `log=a*3,0*2`. A `?` is garbage.
    fn state_after(&mut self, unsynced: Unsynced) -> String {
        self.tree.lose_power(unsynced).unwrap();
        let files = std::fs::read_dir(self.folder.path().join("files")).unwrap();
        let files = files.map(|entry| {
            let entry = entry.unwrap();
            let bytes = std::fs::read(entry.path()).unwrap();
            let runs = bytes.chunk_by(u8::eq);
            let runs = runs.map(|run| format!("{}*{}", run[0].max(b'0') as char, run.len()));
            let is_garbage = bytes.iter().any(|byte| *byte != 0 && !byte.is_ascii_lowercase());
            let content = if is_garbage { "?".into() } else { Vec::from_iter(runs).join(",") };
            format!("{}={content}", entry.file_name().display())
        });
        Vec::from_iter(files.collect::<BTreeSet<_>>()).join(" ")
    }
}

/// The state after a power loss that keeps nothing by chance.
fn least(model: DiskModel, operations: impl Fn(&mut Disk)) -> String {
    let mut disk = Disk::new(model);
    operations(&mut disk);
    disk.state_after(Unsynced::Lost)
}

/// Checks all states of ext4, and some of those that only POSIX allows. The report of each of these
/// must say so.
#[track_caller]
fn check(operations: impl Fn(&mut Disk), of_ext4: &[&str], only_of_posix: &[&str]) {
    let states = |model, seeds| {
        let state = |seed| {
            let mut disk = Disk::new(model);
            operations(&mut disk);
            (disk.state_after(Unsynced::Torn(seed)), disk.tree.last_loss().beyond_ext4.is_empty())
        };
        (0..seeds).map(state).collect::<BTreeSet<(String, bool)>>()
    };
    let expected = of_ext4.iter().map(|state| (state.to_string(), true)).collect();
    assert_eq!(states(Ext4, 150), expected);
    let of_posix = states(Posix, 500);
    for state in only_of_posix {
        assert!(of_posix.contains(&(state.to_string(), false)), "{state} in {of_posix:?}");
    }
    for (state, is_like_ext4) in of_posix {
        assert!(!is_like_ext4 || of_ext4.contains(&state.as_str()), "{state}");
    }
}

#[test_tiers::tier(ci)]
fn an_append_leaves_zeros_or_garbage_only_under_posix() {
    let append = |disk: &mut Disk| disk.write("log", 0, &[b'a'; 600]);
    let only = ["log=0*600", "log=?", "log=a*512", "log=0*512,a*88"];
    check(append, &["log=", "log=a*600"], &only);
}

#[test_tiers::tier(ci)]
fn a_small_append_is_torn_at_a_page_border() {
    let append = |disk: &mut Disk| {
        disk.write("log", 0, &[b'a'; PAGE - 6]);
        disk.sync("log");
        disk.write("log", PAGE - 6, &[b'b'; 10]);
    };
    check(append, &["log=a*4090", "log=a*4090,b*6", "log=a*4090,b*10"], &["log=a*4090,0*6,b*4"]);
}

#[test_tiers::tier(ci)]
fn overwritten_pages_survive_in_any_order() {
    let overwrite = |disk: &mut Disk| {
        disk.write("log", 0, &[b'a'; 2 * PAGE]);
        disk.sync("log");
        disk.write("log", PAGE - 1024, &[b'b'; 1024]);
        disk.write("log", PAGE, b"c");
    };
    let of_ext4 = [
        "log=a*8192",
        "log=a*3072,b*1024,a*4096",
        "log=a*4096,c*1,a*4095",
        "log=a*3072,b*1024,c*1,a*4095",
    ];
    check(overwrite, &of_ext4, &["log=a*3584,b*512,a*4096"]);
}

#[test]
fn a_sync_of_an_unchanged_file_saves_no_name() {
    let after_sync_of = |name| {
        least(Ext4, move |disk: &mut Disk| {
            disk.write("new", 0, b"");
            disk.sync(name);
        })
    };
    assert_eq!([after_sync_of("log"), after_sync_of("new")], ["log=", "log= new="]);
}

#[test]
fn a_sync_of_overwritten_data_alone_saves_no_name() {
    let after_write_at = |offset| {
        least(Ext4, move |disk: &mut Disk| {
            disk.write("log", 0, b"o");
            disk.sync("log");
            disk.write("new", 0, b"");
            disk.write("log", offset, b"o");
            let number = disk.number("log");
            let moment = disk.tree.now();
            disk.tree.sync_data(number, moment);
        })
    };
    assert_eq!([0, 1].map(after_write_at), ["log=o*1", "log=o*2 new="]);
}

#[test]
fn a_new_file_needs_a_sync_of_its_directory_only_under_posix() {
    let create = |disk: &mut Disk| {
        disk.write("new", 0, b"a");
        disk.sync("new");
    };
    check(create, &["log= new=a*1"], &["log="]);
    let carefully = |disk: &mut Disk| {
        create(disk);
        disk.sync(".");
    };
    assert_eq!(least(Posix, carefully), "log= new=a*1");
}

#[test_tiers::tier(ci)]
fn names_keep_their_order_only_on_ext4() {
    let replace = |disk: &mut Disk| {
        disk.write("new", 0, b"");
        disk.tree.remove(ROOT, "log".as_ref()).unwrap();
    };
    check(replace, &["log=", "log= new=", "new="], &[""]);
}

#[test_tiers::tier(ci)]
fn ext4_writes_a_file_before_it_replaces_another() {
    let replace = |disk: &mut Disk| {
        disk.write("log", 0, b"o");
        disk.sync("log");
        disk.write("new", 0, b"n");
        disk.rename("new", "log");
    };
    let of_ext4 = ["log=o*1", "log=o*1 new=", "log=o*1 new=n*1", "log=n*1"];
    check(replace, &of_ext4, &["log=", "log=n*1 new=n*1"]);
    let without_replacing = |disk: &mut Disk| {
        disk.write("new", 0, b"n");
        disk.rename("new", "other");
        disk.sync(".");
    };
    assert_eq!(least(Ext4, without_replacing), "log= other=");
}

#[test]
fn ext4_writes_a_truncated_file_after_it_is_closed() {
    for (is_closed, expected) in [(false, "log= other="), (true, "log=n*1 other=")] {
        let rewrite = |disk: &mut Disk| {
            disk.write("log", 0, b"oo");
            disk.sync("log");
            let inode = disk.tree.look_up(ROOT, "log".as_ref()).unwrap();
            disk.tree.truncate(&inode, 0).unwrap();
            disk.write("log", 0, b"n");
            if is_closed {
                disk.tree.note_closed(inode.number);
            }
            disk.write("other", 0, b"");
            disk.sync(".");
        };
        assert_eq!(least(Ext4, rewrite), expected);
        assert_eq!(least(Posix, rewrite), "log=o*2 other=");
    }
}

#[test_tiers::tier(ci)]
fn ext4_writes_names_and_data_with_age() {
    let after = |seconds| {
        move |disk: &mut Disk| {
            disk.write("new", 0, b"a");
            disk.tree.advance(Duration::from_secs(seconds));
            disk.write("new", 1, b"b");
        }
    };
    assert_eq!(least(Ext4, after(4)), "log=");
    assert_eq!(least(Ext4, after(34)), "log= new=");
    assert_eq!(least(Ext4, after(35)), "log= new=a*1");
    check(after(35), &["log= new=a*1", "log= new=a*1,b*1"], &["log=", "log= new="]);
}

#[test_tiers::tier(ci)]
fn the_retry_of_a_failed_sync_saves_nothing() {
    let retry = |disk: &mut Disk| {
        disk.write("log", 0, &[b'a'; PAGE + 2]);
        disk.fail_sync("log");
        disk.sync("log");
    };
    check(retry, &["log=0*4098"], &[]);
    let append = |disk: &mut Disk| {
        retry(disk);
        disk.write("log", PAGE + 2, b"b");
        disk.sync("log");
    };
    check(append, &["log=0*4096,a*2,b*1"], &["log=0*4098,b*1"]);
    let write_again = |disk: &mut Disk| {
        retry(disk);
        disk.write("log", 0, &[b'a'; PAGE + 2]);
        disk.sync("log");
    };
    assert_eq!(least(Posix, write_again), "log=a*4098");
}

#[test]
fn a_read_past_the_cache_misses_what_a_failed_sync_has_dropped() {
    let mut disk = Disk::new(Ext4);
    disk.write("log", 0, &[b'a'; 3 * PAGE]);
    disk.sync("log");
    disk.write("log", 0, &[b'b'; 3 * PAGE]);
    disk.fail_sync("log");
    disk.write("log", 2 * PAGE, b"c");
    let (log, path) = (disk.number("log"), disk.folder.path().join("files/log"));
    let mut direct = *b"bbcb";
    disk.tree.bypass_cache(log, 2 * PAGE as u64 - 2, &mut direct);
    assert_eq!(&direct, b"aacb");

    let mut evict = |offset, length| {
        let pages = crate::advised_pages(offset, length, 3 * PAGE as u64);
        for page in disk.tree.dropped_pages(log, pages) {
            disk.tree.evict(log, page).unwrap();
        }
        Vec::from_iter(std::fs::read(&path).unwrap().into_iter().step_by(PAGE))
    };
    assert_eq!(evict(1, PAGE as u64), b"bbc", "no page lies wholly in the range");
    assert_eq!(evict(1, 0), b"bac");
    assert_eq!(evict(0, 0), b"aac");
    disk.sync("log");
    assert_eq!(disk.state_after(Unsynced::Lost), "log=a*8192,c*1,b*4095");
}

#[test]
fn a_sync_of_a_range_saves_its_pages_only() {
    let sync_middle = |disk: &mut Disk| {
        disk.write("log", 0, &[b'a'; 3 * PAGE]);
        let (number, moment) = (disk.number("log"), disk.tree.now());
        disk.tree.sync_range(number, 5000..5001, moment);
    };
    assert_eq!(least(Ext4, sync_middle), "log=0*4096,a*4096");
}

#[test]
fn a_late_sync_covers_only_what_came_before_it() {
    let late = |disk: &mut Disk| {
        disk.write("log", 0, b"a");
        let (number, moment) = (disk.number("log"), disk.tree.now());
        disk.write("log", 1, b"b");
        disk.tree.sync(number, moment);
    };
    assert_eq!(least(Ext4, late), "log=a*1");
}

#[test]
fn the_report_names_files_and_bytes_within_its_limits() {
    let mut disk = Disk::new(Posix);
    disk.write("log", 0, b"durable");
    disk.sync("log");
    disk.write("log", 7, b"dropped");
    disk.fail_sync("log");
    disk.sync("log");
    disk.write("log", 14, b"lost");
    for number in 0..30 {
        disk.write(&format!("{number:0>200}"), 0, b"a");
    }
    disk.state_after(Unsynced::Lost);
    let report = disk.tree.last_loss();
    let log = &report.files[0];
    assert_eq!((log.path.as_str(), log.size_before, log.size_after), ("log", 18, 14));
    assert_eq!((log.dropped.bytes, &log.dropped.ranges[..]), (7, &[(7, 14)][..]));
    assert_eq!((log.unsynced.bytes, &log.unsynced.ranges[..]), (4, &[(14, 18)][..]));
    assert_eq!((report.files.len(), report.more_files), (12, 19));
    assert_eq!((report.names.len(), report.more_names), (12, 18));
    assert_eq!(report.names[0], format!("the creation of …{:0>120} (size 0)", 29));
}

#[test]
fn memory_is_limited_and_the_oldest_changes_become_durable_first() {
    let mut disk = Disk::new(Posix);
    for round in 1..=200_u8 {
        disk.write("log", 0, &vec![round; 1 << 20]);
    }
    assert!(disk.tree.written_back > 0);
    disk.tree.lose_power(Unsynced::Lost).unwrap();
    let survivor = std::fs::read(disk.folder.path().join("files/log")).unwrap()[0];
    assert!((2..200).contains(&survivor), "{survivor}");
}

#[test]
fn a_lost_truncation_or_hole_gives_back_the_bytes_and_the_holes() {
    let punch = nix::libc::FALLOC_FL_PUNCH_HOLE | nix::libc::FALLOC_FL_KEEP_SIZE;
    let cut = |disk: &mut Disk| {
        disk.write("log", 0, b"aaa");
        disk.write("log", 300_000, &[b'b'; 300_000]);
        disk.write("log", 999_999, b"c");
        let inode = disk.tree.look_up(ROOT, "log".as_ref()).unwrap();
        disk.tree.truncate(&inode, 2_000_000).unwrap();
        disk.sync("log");
        disk.tree.allocate(&inode, &inode.open().unwrap(), (2, 400_000), punch).unwrap();
        disk.write("log", 100_000, b"x");
        disk.tree.truncate(&inode, 1).unwrap();
        disk.write("log", 800_000, b"y");
    };
    for model in [Ext4, Posix] {
        assert_eq!(least(model, cut), "log=a*3,0*299997,b*300000,0*399999,c*1,0*1000000");
    }
}
