//! Calls about files: what differs from machine to machine, or from run to run, is replaced.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use libc::*;

use super::{answer, perform};
use crate::clock::{SECOND, WALL_START};
use crate::log::hash;
use crate::places::ROOT;
use crate::tables::Id;
use crate::tracee::Tracee;
use crate::world::{Action, Trouble, World};

/// Longest path that is looked at.
const PATH_MAX_SEEN: usize = 512;
/// The area below the stack pointer that a function may use (System V ABI).
const RED_ZONE: u64 = 128;
/// Random bytes in a file that stands for /dev/urandom.
const RANDOM_FILE: usize = 64 << 10;
/// Size of a block.
const BLOCK: u64 = 4096;

/// Files of /proc with facts about the machine, and their content in every world.
const MACHINE: [(&str, &str); 9] = [
    (
        "meminfo",
        "MemTotal:        8388608 kB\nMemFree:         4194304 kB\nMemAvailable:    6291456 kB\n\
         Buffers:           10000 kB\nCached:          1000000 kB\nSwapCached:            0 kB\n\
         SwapTotal:             0 kB\nSwapFree:              0 kB\nHugePages_Total:       0\n\
         HugePages_Free:        0\nHugepagesize:       2048 kB\n",
    ),
    (
        "stat",
        "cpu  100 0 100 10000 0 0 0 0 0 0\ncpu0 100 0 100 10000 0 0 0 0 0 0\nctxt 1000\n\
         btime 1767225600\nprocesses 100\nprocs_running 1\nprocs_blocked 0\n",
    ),
    ("loadavg", "0.00 0.00 0.00 1/10 10\n"),
    ("uptime", "1000.00 1000.00\n"),
    ("vmstat", "nr_free_pages 1000000\n"),
    ("diskstats", ""),
    ("cgroups", "#subsys_name\thierarchy\tnum_cgroups\tenabled\n"),
    (
        "cpuinfo",
        "processor\t: 0\nvendor_id\t: Sealed\nmodel name\t: one processor\ncpu MHz\t\t: 1000.000\n\
         cpu cores\t: 1\nflags\t\t: fpu tsc sse sse2\n\n",
    ),
    ("mounts", "none / tmpfs rw 0 0\n"),
];

impl World {
    /// open(2) and its relatives: some files are replaced by others.
    pub(super) fn open(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, mut arguments) = self.call_of(id)?;
        let place = usize::from(matches!(number, SYS_openat | SYS_readlinkat));
        let path = tracee.read_string(arguments[place], PATH_MAX_SEEN)?;
        self.saw(id, &path);
        if matches!(number, SYS_readlink | SYS_readlinkat) {
            return perform();
        }
        let Some(content) = self.stand_in(id, &path)? else { return perform() };
        let mut file = PathBuf::from(ROOT).join("stand-in").into_os_string().into_encoded_bytes();
        fs::write(std::ffi::OsStr::from_bytes(&file), &content)?;
        self.saw(id, &content);
        file.push(0);
        // The path is lent to the program below its stack until the end of the call.
        let at = self.caller(id)?.call.rsp - RED_ZONE - file.len() as u64;
        let mut before = vec![0; file.len()];
        tracee.read(at, &mut before)?;
        tracee.write(at, &file)?;
        arguments[place] = at;
        self.rewrite(id, number, arguments)?;
        if let Some(thread) = self.threads.get_mut(&id) {
            thread.borrowed = Some((at, before));
        }
        perform()
    }

    /// Removes the file that stood for another one. The program keeps it open.
    pub(super) fn end_open(&mut self, id: Id) {
        if self.caller(id).is_ok_and(|thread| matches!(thread.number, SYS_open | SYS_openat)) {
            // There is one only if this call was redirected.
            let _ = fs::remove_file(PathBuf::from(ROOT).join("stand-in"));
        }
    }

    /// The content that a program sees instead of that of a file; none for most files.
    fn stand_in(&mut self, id: Id, path: &[u8]) -> Result<Option<Vec<u8>>, Trouble> {
        let Ok(path) = std::str::from_utf8(path) else { return Ok(None) };
        let node = self.node_of(id);
        if matches!(path, "/dev/urandom" | "/dev/random") {
            return Ok(Some(self.random_bytes(node, RANDOM_FILE)));
        }
        let Some(below) = path.strip_prefix("/proc/") else { return Ok(None) };
        if let "sys/kernel/random/uuid" | "sys/kernel/random/boot_id" = below {
            let bytes = self.random_bytes(node, 16);
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            let parts = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]];
            return Ok(Some(format!("{}\n", parts.join("-")).into_bytes()));
        }
        if matches!(below, "net/if_inet6" | "self/net/if_inet6") {
            return Ok(Some(crate::network::interfaces::if_inet6(node).into_bytes()));
        }
        if let Some((_, content)) = MACHINE.iter().find(|(name, _)| *name == below) {
            return Ok(Some(content.as_bytes().to_vec()));
        }
        let Some((process, file)) = below.split_once('/') else { return Ok(None) };
        if process != "self" && process != "thread-self" && process.parse::<i32>().is_err() {
            return Ok(None);
        }
        let pid = self.process_of(id)?.inside;
        Ok(match file {
            "stat" => {
                let rest = "0 ".repeat(27);
                Some(format!("{pid} (program) S 1 {pid} {pid} 0 -1 4194304 1000 0 0 0 1 1 0 0 20 0 4 0 100 200000000 5000 {rest}\n").into_bytes())
            }
            "statm" => Some(b"50000 5000 2000 10 0 5000 0\n".to_vec()),
            "status" => Some(
                format!(
                    "Name:\tprogram\nState:\tR (running)\nTgid:\t{pid}\nPid:\t{pid}\n\
                     VmPeak:\t  200000 kB\nVmSize:\t  200000 kB\nVmHWM:\t   20000 kB\n\
                     VmRSS:\t   20000 kB\nThreads:\t4\n"
                )
                .into_bytes(),
            ),
            "cgroup" | "mountinfo" | "io" | "smaps" | "smaps_rollup" => Some(Vec::new()),
            "mounts" => Some(b"none / tmpfs rw 0 0\n".to_vec()),
            "maps" => Some(self.maps(id)?),
            _ => None,
        })
    }

    /// The memory map of the caller without the numbers of devices and files.
    fn maps(&self, id: Id) -> Result<Vec<u8>, Trouble> {
        let maps = self.enclosure.about(self.caller(id)?.tracee.0, "maps")?;
        let maps = String::from_utf8_lossy(&maps);
        let lines = maps.lines().map(|line| {
            let words: Vec<&str> = line.splitn(6, ' ').collect();
            match words.as_slice() {
                [range, rights, offset, _, _, file] => {
                    format!("{range} {rights} {offset} 00:01 1 {}\n", file.trim_start())
                }
                _ => format!("{line}\n"),
            }
        });
        Ok(lines.collect::<String>().into_bytes())
    }

    /// fallocate(2) without the memory that it would take.
    pub(super) fn allocate(&mut self, id: Id) -> Result<Action, Trouble> {
        let (_, [descriptor, mode, offset, length, ..]) = self.call_of(id)?;
        let mode = mode as i32;
        if mode & !FALLOC_FL_KEEP_SIZE != 0 {
            return perform();
        }
        if mode == 0 {
            let file = fs::File::from(self.process_of(id)?.copy(descriptor as i32)?);
            let size = file.metadata()?.len();
            if offset + length > size {
                file.set_len(offset + length)?;
            }
        }
        answer(0)
    }

    /// Replaces what a call tells about the machine.
    pub(super) fn hide_machine(&mut self, id: Id, number: i64, result: i64) -> Result<(), Trouble> {
        let (tracee, [_, second, third, _, fifth, _]) = self.call_of(id)?;
        match number {
            SYS_stat | SYS_lstat | SYS_fstat => self.hide_status(id, tracee, second),
            SYS_newfstatat => self.hide_status(id, tracee, third),
            SYS_statx => self.hide_extended_status(id, tracee, fifth),
            SYS_getdents64 => self.hide_entries(id, tracee, second, result),
            SYS_statfs | SYS_fstatfs => {
                let free = if self.disks.is_full(self.node_of(id)) { 0 } else { 2 << 20 };
                // Blocks, free ones, available ones, files, free ones.
                Ok(tracee.write_words(second + 16, &[4 << 20, free, free, 1 << 20, 1 << 20])?)
            }
            _ => {
                // The second of the fields of 65 bytes is the host name.
                let mut name = [0; 65];
                let text = if self.node_of(id) == 0 {
                    "harness".to_owned()
                } else {
                    format!("n{}", self.node_of(id))
                };
                name[..text.len()].copy_from_slice(text.as_bytes());
                Ok(tracee.write(self.call_of(id)?.1[0] + 65, &name)?)
            }
        }
    }

    /// The number of a file in the order in which files were first seen.
    fn inode(&mut self, device: u64, inode: u64) -> u64 {
        let next = self.inodes.len() as u64 + 1;
        *self.inodes.entry((device, inode)).or_insert(next)
    }

    /// `struct stat`: device, inode, links, owner, size, blocks and three times.
    fn hide_status(&mut self, id: Id, tracee: Tracee, at: u64) -> Result<(), Trouble> {
        let mut status: [u64; 18] = tracee.read_words(at)?;
        let mode = status[3] as u32;
        status[1] = self.inode(status[0], status[1]);
        status[0] = 1;
        status[2] = if mode & S_IFMT == S_IFDIR { 2 } else { 1 };
        status[7] = BLOCK;
        status[8] = status[6].div_ceil(BLOCK) * (BLOCK / 512);
        if !self.options.leaks_clock {
            for time in [9, 11, 13] {
                (status[time], status[time + 1]) = (WALL_START / SECOND, 0);
            }
        }
        tracee.write_words(at, &status)?;
        let bytes: Vec<u8> = status.iter().flat_map(|word| word.to_le_bytes()).collect();
        self.saw(id, &bytes);
        Ok(())
    }

    /// `struct statx`, with fields of other sizes.
    fn hide_extended_status(&mut self, id: Id, tracee: Tracee, at: u64) -> Result<(), Trouble> {
        let mut status: [u64; 32] = tracee.read_words(at)?;
        let mode = (status[3] >> 32) as u32;
        let links = if mode & S_IFMT == S_IFDIR { 2 } else { 1 };
        status[2] = status[2] & !0xffff_ffff | links;
        status[4] = self.inode(status[17], status[4]);
        status[6] = status[5].div_ceil(BLOCK) * (BLOCK / 512);
        if !self.options.leaks_clock {
            for time in [8, 10, 12, 14] {
                (status[time], status[time + 1]) = (WALL_START / SECOND, 0);
            }
        }
        (status[17], status[18]) = (1, 0);
        tracee.write_words(at, &status)?;
        let bytes: Vec<u8> = status.iter().flat_map(|word| word.to_le_bytes()).collect();
        self.saw(id, &bytes);
        Ok(())
    }

    /// `struct linux_dirent64`: inode, offset, length, type, name.
    fn hide_entries(
        &mut self,
        id: Id,
        tracee: Tracee,
        at: u64,
        length: i64,
    ) -> Result<(), Trouble> {
        let mut entries = vec![0; usize::try_from(length).unwrap_or(0)];
        tracee.read(at, &mut entries)?;
        let mut place = 0;
        while place + 19 <= entries.len() {
            let size = usize::from(u16::from_le_bytes([entries[place + 16], entries[place + 17]]));
            let end = (place + size).min(entries.len());
            let name = entries[place + 19..end].split(|&byte| byte == 0).next().unwrap_or_default();
            let inode = hash(0, name) >> 32 | 1;
            entries[place..place + 8].copy_from_slice(&inode.to_le_bytes());
            place += size.max(19);
        }
        tracee.write(at, &entries)?;
        self.saw(id, &entries);
        Ok(())
    }
}
