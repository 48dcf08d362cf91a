//! Memory and CPU time of this process, as counted by the kernel.

use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};

/// Current resident memory in bytes; 0 if /proc does not report it.
pub(crate) fn resident_bytes() -> usize {
    without_files("VmRSS:")
}

/// Peak resident memory since the process began, or since [`forget_peak`].
pub(crate) fn peak_resident_bytes() -> usize {
    without_files("VmHWM:")
}

/// A size in /proc/self/status, without the pages of the executable. The kernel maps 10 to 60 MB of those, depending on
/// what its page cache holds, and can drop them at any time.
fn without_files(name: &str) -> usize {
    let text = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let bytes = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name))?;
        Some(line.split_whitespace().next()?.parse::<usize>().ok()?.saturating_mul(1024))
    };
    bytes(name).unwrap_or(0).saturating_sub(bytes("RssFile:").unwrap_or(0))
}

/// Resets [`peak_resident_bytes`], if the kernel allows it.
pub(crate) fn forget_peak() {
    // If this fails, the peak covers all files together.
    let _ = std::fs::write("/proc/self/clear_refs", "5");
}

/// CPU time of all threads since the process began.
pub(crate) fn cpu_time() -> Duration {
    let Ok(usage) = getrusage(UsageWho::RUSAGE_SELF) else { return Duration::ZERO };
    [usage.user_time(), usage.system_time()]
        .into_iter()
        .map(|time| {
            let micros = time.tv_sec() * 1_000_000 + time.tv_usec();
            Duration::from_micros(u64::try_from(micros).unwrap_or(0))
        })
        .sum()
}
