//! Judges a history without an end, and reports each violation once.
//!
//! ```text
//! events ──> open operations ──> a judge that forgets ──> violations, as soon as they are proved
//!    └─────> all operations, while they fit ── at the end: the checker itself ──> verdict
//! ```
//!
//! A longer stream is valid only if its judge forgot nothing that could matter. Registers have no
//! second copy of the operations, because their judge keeps them as long as they fit.

use std::sync::Arc;

use history::{Event, Operation, Pairing, ProcessReuse, Value};
use rustc_hash::FxHashSet;

use super::Violation;
use super::collections::Collections;
use super::objects::Objects;
use super::open::{OpenOperations, Paired};
use super::registers::Registers;
use super::windows::Windows;
use crate::linearizable::StepBudget;
use crate::model::Initial;
use crate::transitions::{Transitions, check_transitions, known_specification};
use crate::vacuous::{ModelKind, ReadAfterWrite};
use crate::{
    Budget, Check, CheckOptions, CheckerInfo, Counterexample, Verdict, checker, doubt_vacuous,
};

/// Number of operations up to which a stream is judged as a whole.
const CAPACITY: usize = 100_000;
/// Maximum number of times that a check polls its budget, before the stream ends.
const QUESTIONS_MAX: u64 = 2_000;

/// An online checker for a stream of events, whose memory does not grow with the number of events.
pub struct Watcher {
    judge: Judge,
    checker: Checker,
    options: CheckOptions,
    capacity: usize,
    open: OpenOperations,
    /// All operations, while they fit.
    whole: Option<Pairing>,
    kind: ModelKind,
    read_after_write: ReadAfterWrite,
    has_violation: bool,
    /// Whether an operation completed since all of them were probed.
    is_new: bool,
    /// The objects with a violation, where they are not judged any more.
    ended: FxHashSet<Option<Value>>,
}

enum Judge {
    Registers(Box<Registers>),
    Objects(Box<Objects>),
    Collections(Box<Collections>),
    Windows(Box<Windows>),
}

/// The checker of whole histories.
enum Checker {
    Known(&'static CheckerInfo),
    Own(Arc<dyn Transitions>),
}

/// The way in which a property is judged, for the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Watched {
    /// Each key by itself; after a violation the key is judged again.
    Registers,
    /// Event by event; after a violation the key is not judged any more.
    Objects,
    /// The latest operations together.
    Windows,
}

/// The result at the end of a stream.
#[derive(Debug, Clone)]
pub struct Ending {
    /// The verdict of the checker on the whole history, or unknown.
    pub verdict: Verdict,
    /// The violations that were not reported before.
    pub violations: Vec<Violation>,
    /// The reasons why something was not judged. Not empty if the verdict is unknown.
    pub obstacles: Vec<String>,
}

impl Watcher {
    /// An online checker for this property of this model, or for its default. `None` if it needs the whole history.
    pub fn new(model: &str, property: Option<&str>, options: &CheckOptions) -> Option<Watcher> {
        let info = checker(model, property)?;
        let judge = if info.property != "linearizable" {
            Judge::Windows(Box::new(Windows::new(info, options.clone(), CAPACITY)?))
        } else if matches!(model, "register" | "cas-register" | "kv") {
            let initial = options.initial.clone().unwrap_or(Initial::Value(Value::Null));
            Judge::Registers(Box::new(Registers::new(initial, CAPACITY)))
        } else if let Some(collections) = Collections::new(model, info, options) {
            Judge::Collections(Box::new(collections))
        } else {
            Judge::Objects(Box::new(Objects::for_known_model(
                known_specification(model)?,
                options.initial.as_ref(),
            )))
        };
        Some(Watcher::with_judge(judge, Checker::Known(info), options.clone()))
    }

    /// An online checker for linearizable objects with this specification.
    pub fn with_transitions(transitions: &Arc<dyn Transitions>, initial: Value) -> Watcher {
        let judge = Judge::Objects(Box::new(Objects::new(transitions, initial.clone())));
        let initial = Some(Initial::Value(initial));
        let options = CheckOptions { initial, ..CheckOptions::default() };
        Watcher::with_judge(judge, Checker::Own(Arc::clone(transitions)), options)
    }

    fn with_judge(judge: Judge, checker: Checker, options: CheckOptions) -> Watcher {
        let is_copied = !matches!(judge, Judge::Registers(_));
        let (property, kind) = match checker {
            Checker::Known(info) => (info.property, ModelKind::BuiltIn),
            Checker::Own(_) => ("linearizable", ModelKind::Own),
        };
        let read_after_write = ReadAfterWrite::new(property, kind, options.initial.as_ref());
        Watcher {
            judge,
            checker,
            options,
            capacity: CAPACITY,
            open: OpenOperations::default(),
            whole: is_copied.then(|| Pairing::new(ProcessReuse::Rename)),
            kind,
            read_after_write,
            has_violation: false,
            is_new: false,
            ended: FxHashSet::default(),
        }
    }

    /// Sets the number of operations up to which a stream is judged as a whole: 100,000 by default.
    /// A window has a fifth of them. To be called before the first event.
    #[must_use]
    pub fn with_capacity(mut self, operations: usize) -> Watcher {
        self.capacity = operations;
        match &mut self.judge {
            Judge::Registers(registers) => registers.capacity = operations,
            Judge::Windows(windows) => windows.resize(operations),
            Judge::Objects(_) | Judge::Collections(_) => {}
        }
        self
    }

    /// The way in which this checker works.
    pub fn mode(&self) -> Watched {
        match self.judge {
            Judge::Registers(_) => Watched::Registers,
            Judge::Objects(_) | Judge::Collections(_) => Watched::Objects,
            Judge::Windows(_) => Watched::Windows,
        }
    }

    /// Takes the next event. Returns the violations that are proved now.
    pub fn push(&mut self, event: &Event) -> Vec<Violation> {
        let capacity = self.capacity;
        self.whole
            .take_if(|whole| whole.push(event).is_err() || whole.operations().len() > capacity);
        let paired = self.open.push(event);
        if let Paired::Completed(operation) = &paired {
            self.is_new = true;
            self.read_after_write.push(operation);
        }
        let found = match (&mut self.judge, paired) {
            (_, Paired::Nothing) => Vec::new(),
            (Judge::Windows(windows), _) => windows.push(event),
            (judge, Paired::Invoked(operation)) => judge.invoke(operation),
            (judge, Paired::Completed(operation)) => judge.complete(operation),
            (judge, Paired::Alone(operation)) => {
                let mut found = judge.invoke(&operation);
                found.extend(judge.complete(operation));
                found
            }
        };
        self.reported(found)
    }

    /// Looks for violations that `push` finds only later. To be called a few times a second.
    pub fn check_now(&mut self) -> Vec<Violation> {
        let found = match &mut self.judge {
            Judge::Registers(registers) => registers.check_now(None),
            Judge::Objects(objects) => objects.check_now(),
            Judge::Collections(collections) => collections.check_now(),
            Judge::Windows(windows) => windows.check_now(),
        };
        let mut found = self.reported(found);
        let more = self.probe_whole();
        found.extend(self.reported(more));
        found
    }

    /// Lets the checker look for the violations of objects that were given up, while all operations
    /// are there.
    fn probe_whole(&mut self) -> Vec<Violation> {
        let (Judge::Objects(objects), Checker::Known(info), Some(whole)) =
            (&self.judge, &self.checker, &self.whole)
        else {
            return Vec::new();
        };
        if !std::mem::take(&mut self.is_new) || !objects.has_given_up() {
            return Vec::new();
        }
        let all = whole.operations();
        let check = (info.check)(all, &self.options, &StepBudget::new(QUESTIONS_MAX));
        check.map_or(Vec::new(), |check| self.of_other_keys(check.counterexamples, all))
    }

    /// The violations of the keys that had none so far.
    fn of_other_keys(&self, found: Vec<Counterexample>, all: &[Operation]) -> Vec<Violation> {
        let new = found.into_iter().filter(|found| !self.ended.contains(&found.key));
        new.map(|counterexample| Violation::of_counterexample(counterexample, all)).collect()
    }

    /// Judges the stream as a complete history, in which open operations have an unknown outcome.
    pub fn finish(mut self, budget: &dyn Budget) -> Ending {
        let found = match &mut self.judge {
            Judge::Registers(registers) => registers.check_now(Some(budget)),
            Judge::Objects(objects) => objects.finish(),
            Judge::Collections(collections) => collections.check_now(),
            Judge::Windows(windows) => windows.check_now(),
        };
        let violations = self.reported(found);
        let mut obstacles = self.undecided_reasons();
        if let (Judge::Windows(windows), None) = (&self.judge, &self.open.obstacle) {
            obstacles.extend(windows.left_out(self.capacity));
        }
        if !self.has_violation {
            obstacles.extend(self.read_after_write.lack());
        }
        let is_ambiguous = matches!(&self.judge, Judge::Windows(windows) if windows.has_repeats);
        let verdict = match (self.has_violation && !is_ambiguous, obstacles.is_empty()) {
            (true, _) => Verdict::Invalid,
            (false, true) => Verdict::Valid,
            (false, false) => Verdict::Unknown,
        };
        let ending = Ending { verdict, violations, obstacles };
        match self.whole.take().filter(|_| self.open.obstacle.is_none()) {
            Some(whole) => self.judge_whole(&whole.finish(), ending, budget),
            None => ending,
        }
    }

    /// Replaces the online verdict by that of the checker of whole histories.
    fn judge_whole(&mut self, all: &[Operation], ending: Ending, budget: &dyn Budget) -> Ending {
        let check = match &self.checker {
            _ if all.is_empty() => Err("no operation was recorded".to_owned()),
            Checker::Known(info) => {
                (info.check)(all, &self.options, budget).map_err(|error| error.to_string())
            }
            Checker::Own(model) => check_transitions(model, all, &self.options, budget)
                .map_err(|error| error.to_string()),
        };
        let Ending { mut violations, .. } = ending;
        let mut check = match check {
            Ok(check) => check,
            Err(why) => {
                return Ending { verdict: Verdict::Unknown, violations, obstacles: vec![why] };
            }
        };
        let is_spent = check.verdict == Verdict::Unknown && budget.exhausted(0).is_some();
        if is_spent && ending.verdict != Verdict::Unknown {
            return Ending { violations, ..ending };
        }
        doubt_vacuous(&mut check, all, self.kind, self.options.initial.as_ref());
        let (verdict, obstacle) = match check.verdict {
            Verdict::Invalid => {
                violations.extend(self.unreported(check, all));
                (Verdict::Invalid, None)
            }
            Verdict::Valid if self.has_violation => {
                (Verdict::Unknown, Some("later events explain the violations".to_owned()))
            }
            Verdict::Valid => (Verdict::Valid, None),
            Verdict::Unknown => (Verdict::Unknown, Some(check.reason.unwrap_or(check.summary))),
        };
        Ending { verdict, violations, obstacles: Vec::from_iter(obstacle) }
    }

    /// The violations of an invalid check that are new.
    fn unreported(&mut self, check: Check, operations: &[Operation]) -> Vec<Violation> {
        let mut found = match &mut self.judge {
            Judge::Windows(windows) => windows.new_violations(check.anomalies, operations),
            Judge::Registers(_) | Judge::Objects(_) | Judge::Collections(_) => {
                self.of_other_keys(check.counterexamples, operations)
            }
        };
        if found.is_empty() && !self.has_violation {
            found.push(Violation::shown_by(None, operations.iter(), vec![check.summary]));
        }
        found
    }

    fn reported(&mut self, mut found: Vec<Violation>) -> Vec<Violation> {
        if let Judge::Objects(_) = self.judge {
            found.retain(|violation| !self.ended.contains(&violation.key));
        }
        self.has_violation |= !found.is_empty();
        if self.whole.is_some() {
            self.ended.extend(found.iter().map(|violation| violation.key.clone()));
        }
        found
    }

    /// Number of stored operations, values and transitions.
    pub fn stored_count(&self) -> usize {
        let whole = self.whole.as_ref().map_or(0, |whole| whole.operations().len());
        whole
            + match &self.judge {
                Judge::Registers(registers) => registers.stored_count(),
                Judge::Objects(objects) => objects.stored_count(),
                Judge::Collections(collections) => collections.stored_count(),
                Judge::Windows(windows) => windows.stored_count(),
            }
    }

    /// The reasons so far why something could not be judged, other than violations. Only
    /// [`finish`](Self::finish) tells whether the stream is valid.
    pub fn undecided_reasons(&self) -> Vec<String> {
        let mut obstacles = match &self.judge {
            Judge::Registers(registers) => registers.undecided_reasons(),
            Judge::Objects(objects) => objects.undecided_reasons(),
            Judge::Collections(collections) => collections.undecided_reasons(),
            Judge::Windows(windows) => windows.obstacle.iter().cloned().collect(),
        };
        obstacles.extend(self.open.obstacle.clone());
        obstacles
    }
}

impl Judge {
    fn invoke(&mut self, operation: &Operation) -> Vec<Violation> {
        match self {
            Judge::Registers(registers) => return registers.invoke(operation),
            Judge::Objects(objects) => objects.invoke(operation),
            Judge::Collections(collections) => collections.invoke(operation),
            Judge::Windows(_) => {}
        }
        Vec::new()
    }

    fn complete(&mut self, operation: Operation) -> Vec<Violation> {
        match self {
            Judge::Registers(registers) => registers.complete(operation),
            Judge::Objects(objects) => objects.complete(&operation).into_iter().collect(),
            Judge::Collections(collections) => collections.complete(operation),
            Judge::Windows(_) => Vec::new(),
        }
    }
}
