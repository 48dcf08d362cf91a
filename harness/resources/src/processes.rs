//! Reads a group of processes from a mount of /proc. A process that has gone is left out.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use nix::libc::SIGCHLD;
use nix::time::{clock_getcpuclockid, clock_gettime};
use nix::unistd::Pid;
use procfs::process::Process;

use crate::Used;

/// The CPU time of one node, across restarts and child processes.
///
/// The kernel adds the time of a child to the parent that reaps it. So children that lived only between
/// two updates count too, and the time of the other children must not count twice.
#[derive(Debug, Default)]
pub struct CpuMeter {
    /// The latest CPU times of each process, by pid and start time.
    latest: BTreeMap<(i32, u64), Times>,
    /// The own times of all processes, as far as updates have seen them.
    seen: u64,
    /// The times that parents have gained, and the part of them that was counted before.
    reaped: u64,
    vanished: u64,
    total: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct Times {
    own: u64,
    of_children: u64,
}

impl CpuMeter {
    /// The nanoseconds so far. `pids` are all processes of the node, with parents before their children.
    pub fn update(&mut self, proc: &Path, pids: &[i32]) -> u64 {
        let read = |&pid: &i32| {
            let stat = open(proc, pid)?.stat().ok()?;
            let own = clock_getcpuclockid(Pid::from_raw(pid)).and_then(clock_gettime).ok()?;
            let tick = 1_000_000_000 / procfs::ticks_per_second();
            let of_children = (stat.cutime + stat.cstime).unsigned_abs() * tick;
            Some((
                (pid, stat.starttime),
                Times { own: Duration::from(own).as_nanos() as u64, of_children },
            ))
        };
        self.add(pids.iter().filter_map(read).collect())
    }

    /// Notes that the node starts again, after which no process of it can reap its earlier processes.
    pub fn restart(&mut self) {
        *self = CpuMeter { seen: self.total, total: self.total, ..CpuMeter::default() };
    }

    fn add(&mut self, processes: BTreeMap<(i32, u64), Times>) -> u64 {
        for (process, now) in &processes {
            let before = self.latest.remove(process).unwrap_or_default();
            self.seen += now.own.saturating_sub(before.own);
            self.reaped += now.of_children.saturating_sub(before.of_children);
        }
        self.vanished += self.latest.values().map(|it| it.own + it.of_children).sum::<u64>();
        self.latest = processes;
        self.total = self.total.max(self.seen + self.reaped.saturating_sub(self.vanished));
        self.total
    }
}

/// The memory, files and threads of these processes. A page that several of them share counts once.
pub fn held_by(proc: &Path, pids: &[i32]) -> Used {
    let read = |&pid: &i32| {
        open(proc, pid).and_then(|it| Some((it.stat().ok()?, it.fd_count().unwrap_or(0))))
    };
    let processes = Vec::from_iter(pids.iter().filter_map(read));
    let mut used = Used::default();
    for (stat, files) in &processes {
        let folder = proc.join(stat.pid.to_string());
        let status = |names| sum_of_sizes(&folder.join("status"), names);
        // The kernel must walk all pages to divide them. Only forks of one program, and processes that map
        // shared memory, need that.
        let maps_shared_memory = || processes.len() > 1 && status(&["RssShmem:"]) > Some(0);
        let has_forks = processes
            .iter()
            .any(|(other, _)| other.pid != stat.pid && other.startstack == stat.startstack);
        let divided = (has_forks || maps_shared_memory()).then(|| {
            sum_of_sizes(&folder.join("smaps_rollup"), &["Pss_Anon:", "Pss_Shmem:", "SwapPss:"])
        });
        let whole = || status(&["RssAnon:", "RssShmem:", "VmSwap:"]);
        used.memory += divided.flatten().or_else(whole).unwrap_or(0);
        used.files += *files as u64;
        used.may_lack_children |= stat.sigignore & (1 << (SIGCHLD - 1)) != 0;
        used.threads += stat.num_threads.unsigned_abs();
    }
    used
}

fn open(proc: &Path, pid: i32) -> Option<Process> {
    Process::new_with_root(proc.join(pid.to_string())).ok()
}

/// Adds up lines such as `RssAnon: 12 kB`, in bytes.
fn sum_of_sizes(file: &Path, names: &[&str]) -> Option<u64> {
    let bytes = std::fs::read(file).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let size = |name: &str| {
        Some(text.split_once(name)?.1.split_whitespace().next()?.parse::<u64>().ok()? << 10)
    };
    names.iter().copied().map(size).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(meter: &mut CpuMeter, processes: &[(i32, u64, u64)]) -> u64 {
        meter.add(
            processes
                .iter()
                .map(|&(pid, own, of_children)| ((pid, 0), Times { own, of_children }))
                .collect(),
        )
    }

    #[test]
    fn each_child_and_each_start_counts_once() {
        let mut meter = CpuMeter::default();
        assert_eq!(add(&mut meter, &[(1, 10, 0), (2, 5, 0)]), 15);
        assert_eq!(add(&mut meter, &[(1, 10, 0)]), 15, "the child has ended");
        assert_eq!(add(&mut meter, &[(1, 10, 7)]), 17, "and is reaped");
        assert_eq!(add(&mut meter, &[(1, 10, 27)]), 37, "a child that no update saw");
        meter.restart();
        assert_eq!(add(&mut meter, &[(1, 1, 2)]), 40);
    }
}
