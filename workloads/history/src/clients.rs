//! Numbers for clients that have names.

use rustc_hash::{FxHashMap, FxHashSet};
use smol_str::SmolStr;

use super::{EventKind, Float, Process, Value};

/// The number of a client. Tables with empty cells have fractions such as 3.0 for numbers.
pub(super) fn client_number(process: &Value) -> Option<u64> {
    match process {
        Value::Float(Float(number)) if number.fract() == 0.0 && (0.0..1e15).contains(number) => {
            Some(*number as u64)
        }
        other => other.as_u64(),
    }
}

/// Maximum number of names in a note.
const SHOWN_MAX: usize = 8;

/// The clients of a history. Those with numbers keep them.
#[derive(Debug, Default)]
pub(super) struct Clients {
    named: FxHashMap<SmolStr, u64>,
    /// The names in the order of their appearance.
    names: Vec<SmolStr>,
    /// Numbers of clients with names.
    taken: FxHashSet<u64>,
    /// New numbers of clients whose own number was taken.
    moved: FxHashMap<u64, u64>,
    /// Names of processes without a known client, whose events count as faults.
    faults: Vec<SmolStr>,
    /// The first number that is free, unless clients with greater ones follow.
    free: u64,
}

impl Clients {
    /// The process of a client with a number.
    pub(super) fn numbered_process(&mut self, number: u64) -> Process {
        if self.taken.is_empty() {
            self.free = self.free.max(number.saturating_add(1));
            return Process::Client(number);
        }
        if let Some(&moved) = self.moved.get(&number) {
            return Process::Client(moved);
        }
        if self.taken.contains(&number) {
            let moved = self.fresh();
            self.moved.insert(number, moved);
            return Process::Client(moved);
        }
        self.free = self.free.max(number.saturating_add(1));
        Process::Client(number)
    }

    /// The source of an event with this name. Faults may have names of their own, but only clients
    /// invoke operations or learn their outcome. A keyword has its colon.
    pub(super) fn named_process(&mut self, full: &str, kind: EventKind, f: &str) -> Process {
        let name = full.trim_prefix(':');
        let is_fault = kind == EventKind::Info && f != "txn" && name.parse::<u64>().is_err();
        if !is_fault || self.named.contains_key(name) {
            return self.named(name);
        }
        let is_usual = name == "nemesis" || full != name;
        let is_shown = self.faults.len() < SHOWN_MAX && !self.faults.iter().any(|it| it == name);
        if !is_usual && is_shown {
            self.faults.push(name.into());
        }
        Process::Nemesis
    }

    /// The process with this name, which is a client unless it is called nemesis. A number in quotes
    /// is a number.
    fn named(&mut self, name: &str) -> Process {
        if name == "nemesis" {
            return Process::Nemesis;
        }
        if let Ok(number) = name.parse() {
            return self.numbered_process(number);
        }
        if let Some(&number) = self.named.get(name) {
            return Process::Client(number);
        }
        let number = self.fresh();
        self.named.insert(name.into(), number);
        self.names.push(name.into());
        Process::Client(number)
    }

    fn fresh(&mut self) -> u64 {
        while !self.taken.insert(self.free) {
            self.free = self.free.wrapping_add(1);
        }
        self.free
    }

    /// A note that names the sources of faults.
    pub(super) fn note_of_faults(&self) -> Option<String> {
        (!self.faults.is_empty()).then(|| {
            let names = self.faults.join(", ");
            format!("events of processes that invoked nothing count as faults: {names}")
        })
    }

    /// A note that names the numbers.
    pub(super) fn note(&self) -> Option<String> {
        if self.names.is_empty() {
            return None;
        }
        let shown = self.names.iter().take(SHOWN_MAX);
        let mut list: Vec<String> =
            shown.map(|name| format!("{name} is {}", self.named[name])).collect();
        if self.names.len() > SHOWN_MAX {
            list.push(format!("and {} more", self.names.len() - SHOWN_MAX));
        }
        Some(format!("clients with names are shown as numbers: {}", list.join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_clients_share_a_number() {
        let mut clients = Clients::default();
        assert_eq!(clients.numbered_process(3), Process::Client(3));
        assert_eq!(clients.named("reader"), Process::Client(4));
        assert_eq!(clients.named("writer"), Process::Client(5));
        assert_eq!(clients.numbered_process(4), Process::Client(6));
        assert_eq!(clients.numbered_process(3), Process::Client(3));
        assert_eq!(clients.named("reader"), Process::Client(4));
        assert_eq!(clients.numbered_process(4), Process::Client(6));
        assert_eq!(clients.numbered_process(6), Process::Client(7));
        assert_eq!(clients.named("nemesis"), Process::Nemesis);
        assert_eq!(clients.named("3"), Process::Client(3));
        let note = "clients with names are shown as numbers: reader is 4, writer is 5";
        assert_eq!(clients.note().as_deref(), Some(note));
    }

    #[test]
    fn the_greatest_number_is_no_reason_to_panic() {
        let mut clients = Clients::default();
        clients.numbered_process(u64::MAX);
        assert_ne!(clients.named("a"), clients.named("b"));
    }
}
