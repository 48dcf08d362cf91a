//! Physical memory of processes, read from /proc.

use procfs::process::{Process, Status};

/// Memory of a process in bytes; none if it is gone.
pub fn of_process(pid: u32) -> Option<u64> {
    Some(status(pid)?.vmrss? * 1024)
}

/// The largest memory that a process ever had, in bytes; none if it is gone.
pub fn peak_of_process(pid: u32) -> Option<u64> {
    Some(status(pid)?.vmhwm? * 1024)
}

/// Reads the status of a process, with sizes in KiB. A process that has exited has no sizes.
fn status(pid: u32) -> Option<Status> {
    Process::new(pid.cast_signed()).ok()?.status().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peak_includes_memory_that_was_freed() {
        let own = std::process::id();
        let before = peak_of_process(own).unwrap();
        drop(std::hint::black_box(vec![1_u8; before as usize + (8 << 20)]));
        assert!(peak_of_process(own).unwrap() > before + (4 << 20));
        assert!(of_process(own).unwrap() <= peak_of_process(own).unwrap());
        assert_eq!(of_process(i32::MAX as u32), None);
    }
}
