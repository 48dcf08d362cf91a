//! Processor time of processes.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::time::{clock_getcpuclockid, clock_gettime};
use nix::unistd::Pid;
use procfs::process::Process;

/// Processor time of a process since it started.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ProcessUsage {
    /// User and system time.
    pub cpu: Duration,
    /// Usage by thread name; without threads that have ended.
    pub threads: BTreeMap<String, ThreadUsage>,
}

/// Usage of all threads with the same name.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ThreadUsage {
    /// Time on a core.
    pub cpu: Duration,
    /// Number of context switches, mostly because a thread had to wait.
    pub switches: u64,
}

/// The usage of a process so far; zero if it is gone.
pub fn of_process(pid: i32) -> ProcessUsage {
    // For a number that no process can have, the clock would be that of the caller.
    let Ok(process) = Process::new(pid) else { return ProcessUsage::default() };
    // /proc counts in ticks of 10 ms, which a short measurement may not fill.
    let time = clock_getcpuclockid(Pid::from_raw(pid)).and_then(clock_gettime);
    let cpu = time.map_or(Duration::ZERO, Duration::from);
    let mut threads: BTreeMap<String, ThreadUsage> = BTreeMap::new();
    for task in process.tasks().into_iter().flatten().flatten() {
        let Ok(status) = task.status() else { continue };
        let usage = threads.entry(status.name).or_default();
        usage.cpu += Duration::from_nanos(task.schedstat().map_or(0, |stat| stat.sum_exec_runtime));
        usage.switches += status.voluntary_ctxt_switches.unwrap_or(0)
            + status.nonvoluntary_ctxt_switches.unwrap_or(0);
    }
    ProcessUsage { cpu, threads }
}

/// User and system time of a process so far, in whole ticks of the kernel; zero if it is gone.
pub fn time_of_process(pid: i32) -> Duration {
    let stat = Process::new(pid).and_then(|process| process.stat());
    let ticks = stat.map_or(0, |stat| stat.utime + stat.stime);
    Duration::from_millis(ticks * 1_000 / procfs::ticks_per_second())
}

/// User and system time of this process.
pub fn of_self() -> Duration {
    time_of(UsageWho::RUSAGE_SELF)
}

/// User and system time of the calling thread.
pub fn of_thread() -> Duration {
    time_of(UsageWho::RUSAGE_THREAD)
}

fn time_of(scope: UsageWho) -> Duration {
    let Ok(usage) = getrusage(scope) else { return Duration::ZERO };
    [usage.user_time(), usage.system_time()]
        .iter()
        .map(|time| {
            Duration::from_secs(time.tv_sec() as u64) + Duration::from_micros(time.tv_usec() as u64)
        })
        .sum()
}

impl ProcessUsage {
    /// The usage since `before`.
    pub fn since(&self, before: &ProcessUsage) -> ProcessUsage {
        let threads = self.threads.iter().map(|(name, now)| {
            let then = before.threads.get(name).copied().unwrap_or_default();
            let usage = ThreadUsage {
                cpu: now.cpu.saturating_sub(then.cpu),
                switches: now.switches.saturating_sub(then.switches),
            };
            (name.clone(), usage)
        });
        ProcessUsage { cpu: self.cpu.saturating_sub(before.cpu), threads: threads.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_of_this_process_shows() {
        let own = std::process::id() as i32;
        let (before, before_self) = (of_process(own), of_self());
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        let mut used = ProcessUsage::default();
        while used.cpu < Duration::from_millis(50) && std::time::Instant::now() < deadline {
            used = of_process(own).since(&before);
        }
        assert!(used.cpu >= Duration::from_millis(50), "{used:?}");
        assert!(of_self() - before_self >= Duration::from_millis(30));
        assert!(used.threads.values().any(|thread| thread.cpu > Duration::ZERO), "{used:?}");
    }

    #[test]
    fn a_process_that_is_gone_has_used_nothing() {
        assert_eq!(of_process(i32::MAX), ProcessUsage::default());
    }
}
