//! Reconstructs the logs from all sends and polls.

use history::{Operation, Outcome};

use super::traffic::{Action, Message, Traffic};

/// The positions of a message in its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) first: u32,
    pub(super) last: u32,
}

/// A log: the messages seen at each offset.
#[derive(Debug, Default)]
pub(super) struct Log {
    /// Offsets with the messages seen there, sorted by offset. The rank of an offset is its
    /// position.
    pub(super) slots: Vec<(i64, Vec<Message>)>,
}

/// All logs.
#[derive(Debug)]
pub(super) struct Logs {
    /// The log of each key, by the key's number.
    pub(super) logs: Vec<Log>,
    /// The place of each message, by its number. `None` if it is unknown.
    places: Vec<Option<Place>>,
    /// By the position of the operation: whether its sends certainly took effect.
    visible: Vec<bool>,
}

impl Logs {
    /// Builds the logs.
    pub(super) fn new(operations: &[Operation], traffic: &Traffic<'_>) -> Logs {
        let visible: Vec<bool> = operations
            .iter()
            .zip(&traffic.actions)
            .map(|(operation, action)| match (operation.outcome, action) {
                (Outcome::Ok, _) => true,
                (Outcome::Info, Action::Data { sent, .. }) => {
                    sent.iter().any(|it| traffic.fates[it.message as usize].reader.is_some())
                }
                (Outcome::Info | Outcome::Fail, _) => false,
            })
            .collect();
        let mut seen: Vec<Vec<(i64, Message)>> = vec![Vec::new(); traffic.keys.len()];
        for (action, &visible) in traffic.actions.iter().zip(&visible) {
            let Action::Data { sent, polled } = action else { continue };
            // A polled message is in the log, whatever the outcome of the poll.
            for it in polled.iter().chain(sent.iter().filter(|_| visible)) {
                if let Some(offset) = it.offset {
                    seen[it.key as usize].push((offset, it.message));
                }
            }
        }
        let mut places: Vec<Option<Place>> = vec![None; traffic.fates.len()];
        let logs = seen
            .into_iter()
            .map(|mut seen| {
                seen.sort_unstable();
                seen.dedup();
                let mut log = Log::default();
                for (offset, message) in seen {
                    match log.slots.last_mut() {
                        Some((last, messages)) if *last == offset => messages.push(message),
                        _ => log.slots.push((offset, vec![message])),
                    }
                    let position = log.slots.len() as u32 - 1;
                    let place = &mut places[message as usize];
                    *place = Some(match *place {
                        None => Place { first: position, last: position },
                        Some(place) => Place { last: position, ..place },
                    });
                }
                log
            })
            .collect();
        Logs { logs, places, visible }
    }

    /// The positions of a message.
    pub(super) fn place_of(&self, message: Message) -> Option<Place> {
        self.places[message as usize]
    }

    /// Number of positions from the first to the second of two messages of a key; 0 for the same
    /// message.
    ///
    /// None if it is unknown, or not the same in all observations.
    pub(super) fn distance(&self, first: Message, second: Message) -> Option<i64> {
        let (first, second) = (self.place_of(first)?, self.place_of(second)?);
        let unique = first.first == first.last && second.first == second.last;
        unique.then(|| i64::from(second.first) - i64::from(first.first))
    }

    /// Whether the sends of an operation certainly took effect.
    pub(super) fn is_visible(&self, position: usize) -> bool {
        self.visible[position]
    }

    /// Approximate memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        let slots: usize = self.logs.iter().map(|log| log.slots.len()).sum();
        slots * 40 + self.places.len() * size_of::<Option<Place>>() + self.visible.len()
    }
}
