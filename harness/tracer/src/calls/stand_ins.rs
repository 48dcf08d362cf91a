//! Substitute content for the files of /proc that would reveal the state of the host.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use crate::FixedPlaces;
use crate::api::places::host_name;
use crate::clock::{SECOND, WALL_START};
use crate::enclosure::{processor_list, processor_mask};
use crate::network::interfaces::if_inet6;
use crate::tracer::tables::Id;
use crate::tracer::world::{Trouble, World};

const MOUNTS: &str = "none / tmpfs rw 0 0\n";

/// Files with the same content in every world.
const FIXED: [(&str, &str); 14] = [
    (
        "meminfo",
        "MemTotal:        8388608 kB\nMemFree:         4194304 kB\nMemAvailable:    6291456 kB\n\
         Buffers:           10000 kB\nCached:          1000000 kB\nSwapCached:            0 kB\n\
         Active:          1000000 kB\nInactive:        1000000 kB\nShmem:                 0 kB\n\
         SwapTotal:             0 kB\nSwapFree:              0 kB\nHugePages_Total:       0\n\
         HugePages_Free:        0\nHugepagesize:       2048 kB\n",
    ),
    ("loadavg", "0.00 0.00 0.00 1/10 10\n"),
    ("vmstat", "nr_free_pages 1000000\n"),
    ("cgroups", "#subsys_name\thierarchy\tnum_cgroups\tenabled\n"),
    ("swaps", "Filename\tType\tSize\tUsed\tPriority\n"),
    ("filesystems", "nodev\tproc\nnodev\ttmpfs\n"),
    ("mounts", MOUNTS),
    ("sys/fs/aio-nr", "0\n"),
    ("sys/fs/file-nr", "1000\t0\t1000000\n"),
    ("sys/fs/inode-nr", "1000\t0\n"),
    ("sys/fs/dentry-state", "1000\t0\t45\t0\t0\t0\n"),
    ("sys/kernel/random/entropy_avail", "256\n"),
    // Linux's defaults. Servers read them at their start, and Linux 6.1 hides the first in a user namespace.
    ("sys/net/core/somaxconn", "4096\n"),
    ("sys/vm/overcommit_memory", "0\n"),
];

/// Entries of /proc that the kernel answers: they are settings, or belong to the world's namespaces.
/// All other files outside of the folders of processes are empty.
const OF_THE_KERNEL: [&str; 5] = ["net", "sys", "sysvipc", "version", "version_signature"];

/// Files of a process or thread that are empty.
const EMPTY: [&str; 9] = [
    "cgroup",
    "cpuset",
    "io",
    "mountinfo",
    "mountstats",
    "numa_maps",
    "sched",
    "smaps",
    "smaps_rollup",
];

/// Prefixes of the lines that are kept in `/proc/PID/status`.
const STATUS_KEPT: [&str; 15] = [
    "Name:", "Umask:", "Tgid:", "Pid:", "PPid:", "Uid:", "Gid:", "Groups:", "Threads:", "SigPnd:",
    "ShdPnd:", "SigBlk:", "SigIgn:", "SigCgt:", "Cap",
];

impl World {
    /// The content that a program sees instead of that of a file; none for most files.
    pub(super) fn substitute_content(
        &mut self,
        id: Id,
        path: &Path,
    ) -> Result<Option<String>, Trouble> {
        let Some(below) = path.to_str().and_then(|path| path.strip_prefix("/proc/")) else {
            return Ok(None);
        };
        let node = self.node_of(id);
        let processors = self.schedule.processors() as usize;
        let seconds = 1000 + self.clock.now / SECOND;
        let (first, rest) = below.split_once('/').unwrap_or((below, ""));
        Ok(Some(match below {
            "sys/kernel/random/uuid" | "sys/kernel/random/boot_id" => {
                let bytes = self.random_bytes(node, 16);
                let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
                let parts = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]];
                format!("{}\n", parts.join("-"))
            }
            "sys/kernel/hostname" => format!("{}\n", host_name(node)),
            "net/if_inet6" | "self/net/if_inet6" => if_inet6(node),
            "net/netstat" | "self/net/netstat" => self.network.netstat(node),
            "net/snmp" | "self/net/snmp" => self.network.snmp(node),
            "cpuinfo" => processor_information(processors),
            "stat" => statistics(processors),
            "uptime" => format!("{seconds}.00 {seconds}.00\n"),
            _ if let Some((_, content)) = FIXED.iter().find(|(name, _)| *name == below) => {
                (*content).to_owned()
            }
            _ if first == "self" || first == "thread-self" => {
                let own = self.process_of(id)?.inside.to_string();
                return self.about_task(&own, rest);
            }
            _ if first.parse::<u32>().is_ok() => return self.about_task(first, rest),
            _ if OF_THE_KERNEL.contains(&first) || !path.is_file() => return Ok(None),
            _ => String::new(),
        }))
    }

    /// A file of a process, such as `stat` or `task/7/stat`.
    fn about_task(&self, process: &str, file: &str) -> Result<Option<String>, Trouble> {
        let path = Path::new("/proc").join(process).join(file);
        let name = file.strip_prefix("task/").and_then(|thread| thread.split_once('/'));
        let read = || fs::read(&path).map(String::from_utf8_lossy_owned);
        Ok(Some(match name.map_or(file, |(_, name)| name) {
            // The first process is a copy of the harness outside.
            "cmdline" if process == "1" => "init\0".to_owned(),
            "environ" | "maps" if process == "1" => String::new(),
            "stat" if process == "1" => task_statistics(&format!("1 (init){}", " 0".repeat(50))),
            "stat" => task_statistics(&read()?),
            "status" => task_status(&read()?, self.schedule.processors() as usize),
            "maps" => maps(&read()?, &self.fixed_places.clone().unwrap_or_default()),
            _ if !path.exists() => return Ok(None),
            "statm" => "50000 5000 2000 10 0 5000 0\n".to_owned(),
            "schedstat" => "0 0 0\n".to_owned(),
            "oom_score" => "0\n".to_owned(),
            "mounts" => MOUNTS.to_owned(),
            name if EMPTY.contains(&name) => String::new(),
            _ => return Ok(None),
        }))
    }
}

fn processor_information(processors: usize) -> String {
    let one = |processor| {
        format!(
            "processor\t: {processor}\nvendor_id\t: Sealed\nmodel name\t: sealed processor\n\
             cpu MHz\t\t: 1000.000\nphysical id\t: 0\nsiblings\t: {processors}\n\
             core id\t\t: {processor}\ncpu cores\t: {processors}\nflags\t\t: fpu tsc sse sse2\n\n"
        )
    };
    (0..processors).map(one).collect()
}

fn statistics(processors: usize) -> String {
    let times = |count| format!("{0} 0 {0} {1} 0 0 0 0 0 0", 100 * count, 10_000 * count);
    let mut text = format!("cpu  {}\n", times(processors));
    for processor in 0..processors {
        let _ = writeln!(text, "cpu{processor} {}", times(1));
    }
    let booted = WALL_START / SECOND;
    text + &format!("ctxt 1000\nbtime {booted}\nprocesses 100\nprocs_running 1\nprocs_blocked 0\n")
}

/// Keeps the ids, the name, the number of threads and the addresses; see proc_pid_stat(5).
fn task_statistics(real: &str) -> String {
    let (named, fields) = real.trim_end().rsplit_once(") ").unwrap_or_default();
    let fields = (3..).zip(fields.split(' ')).map(|(number, field)| match number {
        3 if field == "Z" => field,
        3 => "S",
        4..=8 | 20 | 25..=28 | 45..=51 => field,
        14 | 15 => "1",
        18 => "20",
        22 => "100",
        23 => "200000000",
        24 => "5000",
        _ => "0",
    });
    format!("{named}) {}\n", fields.collect::<Vec<_>>().join(" "))
}

fn task_status(real: &str, processors: usize) -> String {
    let lines = real.lines().filter_map(|line| match line.strip_prefix("State:\t") {
        Some(state) if !state.starts_with('Z') => Some("State:\tS (sleeping)"),
        Some(_) => Some(line),
        None => STATUS_KEPT.iter().any(|kept| line.starts_with(kept)).then_some(line),
    });
    format!(
        "{}\nVmPeak:\t  200000 kB\nVmSize:\t  200000 kB\nVmHWM:\t   20000 kB\nVmRSS:\t   20000 kB\n\
         Cpus_allowed:\t{}\nCpus_allowed_list:\t{}\n\
         voluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n",
        lines.collect::<Vec<_>>().join("\n"),
        processor_mask(0, processors),
        processor_list(processors)
    )
}

/// A memory map without the numbers of devices and files, and without the pages that differ between kernels.
fn maps(real: &str, places: &FixedPlaces) -> String {
    let is_of_kernel = |line: &str| line.contains(" [vvar") || line.ends_with(" [vsyscall]");
    let lines = real.lines().filter(|line| !is_of_kernel(line)).map(|line| {
        let words: Vec<&str> = line.splitn(6, ' ').collect();
        match words.as_slice() {
            [range, rights, offset, _, _, file] => {
                // In a replay with kept files, one overlay lies on another. Linux 6.18 then shows the path
                // of a file in the lower overlay, instead of the fixed path at which it is mounted.
                let file = Path::new(file.trim_start());
                let file = if file.starts_with("/mnt") {
                    file.into()
                } else {
                    places.simulated_path(file)
                };
                format!("{range} {rights} {offset} 00:01 1 {}\n", file.display())
            }
            _ => format!("{line}\n"),
        }
    });
    lines.collect()
}
