//! Time and memory limits of a check.

use std::time::{Duration, Instant};

use workloads::checker::Budget;

/// A budget of time and bytes.
pub struct CheckBudget {
    deadline: Instant,
    time: Duration,
    bytes: usize,
}

impl CheckBudget {
    /// A budget that starts now.
    pub fn start(time: Duration, bytes: usize) -> CheckBudget {
        CheckBudget { deadline: Instant::now() + time, time, bytes }
    }
}

/// Such as `the memory budget of 64 MiB`, in the largest unit that states the size exactly.
pub(crate) fn memory_budget(bytes: usize) -> String {
    match bytes.trailing_zeros() {
        20.. => format!("the memory budget of {} MiB", bytes >> 20),
        10..20 => format!("the memory budget of {} KiB", bytes >> 10),
        _ => format!(
            "the memory budget of {}",
            workloads::plural::format_count(bytes as u64, "byte")
        ),
    }
}

impl Budget for CheckBudget {
    fn exhausted(&self, bytes: usize) -> Option<String> {
        if bytes > self.bytes {
            return Some(memory_budget(self.bytes));
        }
        if Instant::now() >= self.deadline {
            return Some(format!("the time budget of {} s", self.time.as_secs_f64()));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_small_budget_is_not_rounded_to_zero() {
        assert_eq!(super::memory_budget(500), "the memory budget of 500 bytes");
        assert_eq!(super::memory_budget(1 << 10), "the memory budget of 1 KiB");
        assert_eq!(super::memory_budget(64 << 20), "the memory budget of 64 MiB");
    }
}
