//! Decides which test command may begin, by the published rules for templates. The mix is drawn for each
//! run. Pure.

use std::collections::BTreeMap;

use platform::NodeId;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use workloads::generator::{Generator, Invocation};
use workloads::history::{Event, EventKind, Value};

use super::templates::{Kind, TestCommand};
use super::{ASSERT, FIRST, PlacedCommand};

/// Choices for the number of parallel drivers at once, and for the weight of a command.
const AT_ONCE: [usize; 4] = [1, 2, 3, 5];
const WEIGHTS: [u32; 4] = [1, 1, 3, 10];
/// Share of the runs with a singleton driver, in a template that has other drivers too.
const SINGLETON_SHARE: f64 = 0.3;
/// Chance after each parallel driver that all must end, so that a serial one gets its turn.
const DRAIN_CHANCE: f64 = 0.1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The result of `first_` has not been requested yet.
    FirstDue,
    AwaitsFirst,
    Load,
    /// `first_` has failed, so that other commands would too.
    Failed,
}

/// What a worker does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Task {
    Command(Kind),
    Observation,
}

struct Choice {
    command: TestCommand,
    weight: u32,
}

pub(crate) struct TestCommandScheduler {
    choices: Vec<Choice>,
    /// The nodes with test commands, to which workers are assigned round-robin.
    nodes: Vec<NodeId>,
    rng: ChaCha8Rng,
    at_once: usize,
    phase: Phase,
    running: BTreeMap<usize, Task>,
    has_begun_driver: bool,
    drains: bool,
    /// Whether a command has not ended by itself.
    has_killed: bool,
    /// The last operation of the run with its worker, once it is drawn.
    last: Option<(usize, Invocation)>,
}

pub(super) fn invocation(command: &TestCommand) -> Invocation {
    Invocation { f: command.kind.prefix(), key: None, value: command.name.clone().into() }
}

fn plain(f: &'static str) -> Invocation {
    Invocation { f, key: None, value: Value::Null }
}

/// Each sequence has one `first_`, either one singleton or all other drivers, every `anytime_`, and one
/// final check.
pub(super) fn sequences(commands: &[TestCommand]) -> Vec<Vec<PlacedCommand>> {
    let by_name =
        BTreeMap::from_iter(commands.iter().rev().map(|command| (&command.name, command)));
    let all = |kinds: &[Kind]| {
        Vec::from_iter(by_name.values().copied().filter(|command| kinds.contains(&command.kind)))
    };
    let each = |kinds: &[Kind]| Vec::from_iter(all(kinds).into_iter().map(|command| vec![command]));
    let drivers = [vec![all(&[Kind::Parallel, Kind::Serial])], each(&[Kind::Singleton])].concat();
    let mut stages = [
        each(&[Kind::First]),
        drivers,
        vec![all(&[Kind::Anytime])],
        each(&[Kind::Eventually, Kind::Finally]),
    ];
    stages.iter_mut().for_each(|choices| choices.retain(|choice| !choice.is_empty()));
    let sequence = |turn: usize| {
        let chosen =
            stages.iter().filter_map(|choices| choices.get(turn % choices.len().max(1))).flatten();
        chosen
            .map(|command| PlacedCommand { node: command.node, invocation: invocation(command) })
            .collect()
    };
    (0..stages.iter().map(Vec::len).max().unwrap_or(0)).map(sequence).collect()
}

impl TestCommandScheduler {
    pub(super) fn new(
        commands: &[TestCommand],
        nodes: Vec<NodeId>,
        seed: u64,
    ) -> TestCommandScheduler {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let has = |kind| commands.iter().any(|command| command.kind == kind);
        let is_singleton = has(Kind::Singleton)
            && (!has(Kind::Parallel) && !has(Kind::Serial) || rng.random_bool(SINGLETON_SHARE));
        let fits = |command: &&TestCommand| {
            !command.kind.is_driver() || (command.kind == Kind::Singleton) == is_singleton
        };
        let weighted = |command: &TestCommand| Choice {
            command: command.clone(),
            weight: *WEIGHTS.choose(&mut rng).unwrap_or(&1),
        };
        TestCommandScheduler {
            choices: commands.iter().filter(fits).map(weighted).collect(),
            nodes,
            at_once: *AT_ONCE.choose(&mut rng).unwrap_or(&1),
            rng,
            phase: if has(Kind::First) { Phase::FirstDue } else { Phase::Load },
            running: BTreeMap::new(),
            has_begun_driver: false,
            drains: false,
            has_killed: false,
            last: None,
        }
    }

    fn has(&self, kind: Kind) -> bool {
        self.choices.iter().any(|choice| choice.command.kind == kind)
    }

    fn count(&self, task: Task) -> usize {
        self.running.values().filter(|running| **running == task).count()
    }

    fn may_begin(&self, kind: Kind) -> bool {
        let count = |kind| self.count(Task::Command(kind));
        match kind {
            Kind::Parallel => {
                !self.drains && count(Kind::Serial) == 0 && count(kind) < self.at_once
            }
            Kind::Serial => count(Kind::Parallel) + count(kind) == 0,
            Kind::Singleton => !self.has_begun_driver,
            Kind::Anytime => count(kind) == 0,
            Kind::First | Kind::Eventually | Kind::Finally => false,
        }
    }

    /// The positions of the commands that may begin on the node of a worker.
    fn possible(&self, worker: usize) -> impl Iterator<Item = usize> {
        let node = self.nodes.get(worker % self.nodes.len().max(1));
        let is_possible = move |position: &usize| {
            let command = &self.choices[*position].command;
            Some(&command.node) == node && self.may_begin(command.kind)
        };
        (0..self.choices.len()).filter(is_possible)
    }

    /// Without commands that end again and again, only assertions show that something was tested.
    fn needs_observer(&self) -> bool {
        ![Kind::Parallel, Kind::Serial, Kind::Anytime].into_iter().any(|kind| self.has(kind))
            && self.count(Task::Observation) == 0
    }

    /// A command that checks the end of the run, or else one that shows that the system works again.
    fn draw_last(&mut self) -> (usize, Invocation) {
        let preference = |choice: &Choice| match choice.command.kind {
            Kind::Finally if self.has_killed => None,
            Kind::Eventually | Kind::Finally => Some(2),
            Kind::Anytime => Some(1),
            Kind::Parallel | Kind::Serial => Some(0),
            Kind::First | Kind::Singleton => None,
        };
        let best = self.choices.iter().filter_map(preference).max();
        let fitting = Vec::from_iter(
            self.choices.iter().filter(|choice| best.is_some() && preference(choice) == best),
        );
        let Some(Choice { command, .. }) = fitting.choose(&mut self.rng) else {
            return (0, plain(ASSERT));
        };
        (self.nodes.iter().position(|node| *node == command.node).unwrap_or(0), invocation(command))
    }
}

impl Generator for TestCommandScheduler {
    fn is_ready(&self, worker: usize) -> bool {
        match self.phase {
            Phase::FirstDue => true,
            Phase::AwaitsFirst | Phase::Failed => false,
            Phase::Load => self.needs_observer() || self.possible(worker).next().is_some(),
        }
    }

    fn next(&mut self, worker: usize) -> Invocation {
        if self.phase == Phase::FirstDue {
            self.phase = Phase::AwaitsFirst;
            return plain(FIRST);
        }
        let possible = Vec::from_iter(self.possible(worker));
        let Ok(&position) =
            possible.choose_weighted(&mut self.rng, |position| self.choices[*position].weight)
        else {
            self.running.insert(worker, Task::Observation);
            return plain(ASSERT);
        };
        let kind = self.choices[position].command.kind;
        self.running.insert(worker, Task::Command(kind));
        self.has_begun_driver |= kind.is_driver();
        if kind.is_driver() {
            self.drains = kind == Kind::Parallel
                && self.has(Kind::Serial)
                && self.rng.random_bool(DRAIN_CHANCE);
        }
        invocation(&self.choices[position].command)
    }

    fn observe(&mut self, worker: usize, completion: &Event) {
        let task = self.running.remove(&worker);
        self.has_killed |= completion.kind == EventKind::Info && task != Some(Task::Observation);
        if self.phase == Phase::AwaitsFirst {
            self.phase = if completion.kind == EventKind::Ok { Phase::Load } else { Phase::Failed };
        }
    }

    fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
        // A singleton that has run is a whole test, so no assertion is awaited after it.
        let is_complete = self
            .choices
            .iter()
            .all(|choice| matches!(choice.command.kind, Kind::First | Kind::Singleton))
            && self.has_begun_driver
            && !self.has_killed;
        if self.last.is_none() && self.phase == Phase::Load && !is_complete {
            self.last = Some(self.draw_last());
        }
        Vec::from_iter(
            self.last.iter().filter(|(own, _)| *own == worker).map(|(_, last)| last.clone()),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use workloads::history::Process;

    use super::*;

    /// Plays a run in which commands end with this outcome. Returns the sets of functions that ran
    /// together, and the last function.
    fn play(
        kinds: &[Kind],
        seed: u64,
        outcome: EventKind,
    ) -> (BTreeSet<Vec<&'static str>>, Option<&'static str>) {
        let command =
            |&kind: &Kind| TestCommand { kind, name: kind.prefix().to_owned(), node: NodeId(1) };
        let mut composer = TestCommandScheduler::new(
            &Vec::from_iter(kinds.iter().map(command)),
            vec![NodeId(1)],
            seed,
        );
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut open: BTreeMap<usize, &'static str> = BTreeMap::new();
        let mut together = BTreeSet::new();
        for _ in 0..500 {
            let worker = rng.random_range(0..6);
            if let Some(f) = open.remove(&worker) {
                let event = Event {
                    index: 0,
                    time: 0,
                    scheduled: None,
                    process: Process::Client(0),
                    kind: outcome,
                    f: f.into(),
                    key: None,
                    value: Value::Null,
                    error: None,
                    node: None,
                };
                composer.observe(worker, &event);
            } else if composer.is_ready(worker) {
                open.insert(worker, composer.next(worker).f);
                together.insert(Vec::from_iter(open.values().copied()));
            }
        }
        (together, composer.final_operations(0).pop().map(|last| last.f))
    }

    #[test]
    fn each_kind_runs_only_beside_those_that_the_rules_allow() {
        let kinds = [
            Kind::First,
            Kind::Parallel,
            Kind::Serial,
            Kind::Singleton,
            Kind::Anytime,
            Kind::Finally,
        ];
        let mut seen = BTreeSet::new();
        for seed in 0..20 {
            let (together, last) = play(&kinds, seed, EventKind::Ok);
            assert_eq!(last, Some("finally"));
            let has = |f: &str| together.iter().flatten().any(|other| *other == f);
            assert!(
                has("singleton_driver") != (has("parallel_driver") && has("serial_driver")),
                "{seed}"
            );
            for group in &together {
                let drivers = Vec::from_iter(group.iter().filter(|f| f.ends_with("driver")));
                assert!(
                    drivers.len() < 2 || drivers.iter().all(|f| **f == "parallel_driver"),
                    "{group:?}"
                );
                assert!(!group.contains(&"first") || group.len() == 1, "{group:?}");
            }
            seen.extend(together);
        }
        assert!(
            seen.contains(&vec!["parallel_driver"; 2]) && seen.contains(&vec!["singleton_driver"])
        );
    }

    #[test]
    fn finally_does_not_follow_a_kill_and_nothing_follows_a_failed_first() {
        assert_eq!(
            play(&[Kind::Parallel, Kind::Finally], 1, EventKind::Info).1,
            Some("parallel_driver")
        );
        assert_eq!(
            play(&[Kind::First, Kind::Parallel], 1, EventKind::Fail),
            ([vec!["first"]].into(), None)
        );
    }
}
