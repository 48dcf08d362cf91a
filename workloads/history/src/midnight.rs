//! Finds the day of times that have no date.

const HOUR: u64 = 3_600_000_000_000;
const DAY: u64 = 24 * HOUR;
/// Two times of day that are so far apart lie on both sides of midnight.
const ACROSS: u64 = 18 * HOUR;
/// A step back by more than this may pass midnight.
const DOUBTFUL: u64 = 12 * HOUR;

/// The days of the times of a file. All times are nanoseconds.
#[derive(Debug)]
pub(super) enum Days {
    /// The times come roughly in order, so each is near the one before it.
    Following { previous: Option<u64>, has_passed_midnight: bool },
    /// The times before this one are of the second day.
    SplitAt(u64),
}

impl Default for Days {
    fn default() -> Self {
        Days::Following { previous: None, has_passed_midnight: false }
    }
}

impl Days {
    /// The days of times that come in any order. The error is the position of one whose day is not
    /// clear.
    pub(super) fn of_all(times: &[u64]) -> Result<Days, usize> {
        let step_back = times.windows(2).position(|pair| pair[1] + DOUBTFUL < pair[0]);
        let mut sorted = times.to_vec();
        sorted.sort_unstable();
        let evening =
            sorted.windows(2).find(|pair| pair[1] - pair[0] >= ACROSS).map(|pair| pair[1]);
        match (step_back, evening) {
            (None, None) => Ok(Days::SplitAt(0)),
            (Some(_), Some(evening)) => Ok(Days::SplitAt(evening)),
            (Some(position), None) => Err(position + 1),
            (None, Some(evening)) => Err(times.iter().take_while(|&&time| time < evening).count()),
        }
    }

    /// A time of day as the time since the first day began. None if it seems to be before that day.
    pub(super) fn place(&mut self, time: u64) -> Option<u64> {
        match self {
            Days::SplitAt(evening) => Some(if time < *evening { time + DAY } else { time }),
            Days::Following { previous, has_passed_midnight } => {
                let before = previous.unwrap_or(time);
                let mut placed = (before - before % DAY).checked_add(time)?;
                if before.saturating_sub(placed) >= ACROSS {
                    placed = placed.checked_add(DAY)?;
                    *has_passed_midnight = true;
                } else if placed.saturating_sub(before) >= ACROSS {
                    placed = placed.checked_sub(DAY)?;
                }
                *previous = Some(placed);
                Some(placed)
            }
        }
    }

    /// A note if the times are of several days.
    pub(super) fn note(&self) -> Option<String> {
        let has_passed_midnight = match *self {
            Days::Following { has_passed_midnight, .. } => has_passed_midnight,
            Days::SplitAt(evening) => evening > 0,
        };
        has_passed_midnight
            .then(|| "the times pass midnight: those after it count for the next day".to_owned())
    }
}
