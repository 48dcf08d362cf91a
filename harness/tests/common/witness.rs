//! Observes processes directly, without the code under test.

use std::fs;
use std::time::{Duration, Instant};

use nix::unistd::Pid;

/// Timeout, generous for a busy machine.
const DEADLINE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Pids of the processes whose command line or environment contains `token`, and whose command line
/// has the word `word` (if it is not empty). Zombies are left out.
pub(crate) fn processes(token: &str, word: &str) -> Vec<i32> {
    let mut pids = Vec::new();
    for entry in fs::read_dir("/proc").expect("/proc is readable").flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        let file = |name| fs::read(format!("/proc/{pid}/{name}")).unwrap_or_default();
        let line = file("cmdline");
        let words: Vec<_> = line.split(|&byte| byte == 0).map(String::from_utf8_lossy).collect();
        let has_token = words.iter().any(|found| found.contains(token))
            || String::from_utf8_lossy(&file("environ")).contains(token);
        let has_word = word.is_empty() || words.iter().any(|found| found == word);
        if has_token && has_word && !matches!(state(pid), None | Some('Z' | 'X')) {
            pids.push(pid);
        }
    }
    pids
}

/// Pids of the children of a process's main thread; none if the process has ended.
pub(crate) fn children(pid: Pid) -> Vec<Pid> {
    let pids = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    pids.split_whitespace().map(|it| Pid::from_raw(it.parse().expect("a pid"))).collect()
}

/// The state letter of a process.
pub(crate) fn state(pid: i32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(')')?.1.trim_start().chars().next()
}

/// Waits for a condition.
#[track_caller]
pub(crate) fn eventually(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !condition() {
        assert!(Instant::now() < deadline, "not within {DEADLINE:?}: {what}");
        std::thread::park_timeout(POLL_INTERVAL);
    }
}
