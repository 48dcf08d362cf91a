//! The check of registers: inferences from reads, and for some levels an exact decision.
//!
//! ```text
//! read-committed, read-atomic, causal     exact: weak
//! snapshot-isolation, serializable, and   sure edges, then causal, then writes-follow-reads, which
//! the same for sessions                   these levels imply, then exact search while it is small
//! all others                              sure edges
//! ```
//!
//! If the history has versions, the edges of all levels include their order.
//!
//! The order of each process counts for `strong-session-` levels and those above, for `causal`,
//! whose definition includes it, and for `read-committed` and `read-atomic`, as in the literature
//! on registers (Biswas and Enea 2019). Real time counts only for the strong and strict levels.

use history::Operation;

use super::exact::{Problem, minimise_contradiction};
use super::findings::Findings;
use super::graph::{Edges, Graph};
use super::judge::{Assumed, Outcome, conclude, doubt_ambiguous, judge_edges};
use super::kind::{Class, Kind, Variant};
use super::level::{Level, Levels};
use super::meter::{Meter, Stop};
use super::reasons::Reasons;
use super::rw_register::{self, Sources, Versions};
use super::transactions::{Model, Transactions};
use super::weak::{self, INITIAL, Reads, Sessions, Weak};
use super::words;
use crate::model::{Initial, UnsuitableOperation};
use crate::{AnomalyFilter, Budget, Check};

/// Maximum number of transactions for which weaker levels are decided too, if the level itself is not decided exactly.
/// With more, this would cost more than the rest of the check.
const IMPLIED_MAX: usize = 100_000;
/// Maximum number of transactions for which causality is tracked without process order, because each transaction then
/// has its own clock.
const CAUSES_MAX: usize = 4096;

/// Checks transactions that write registers.
pub(super) fn check_rw_register(
    operations: &[Operation],
    level: Level,
    initial: &Initial,
    filter: &AnomalyFilter,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let mut outcome = Outcome { findings: Findings::new(filter), ..Outcome::default() };
    let end = judge(operations, level, initial, &mut Meter::new(budget), &mut outcome);
    let check = conclude(level, with_sessions(level), operations, outcome, end)?;
    #[cfg(test)]
    crate::anomaly_kinds::assert_listed("rw-register", &check.anomalies);
    Ok(check)
}

/// The corresponding level with the order of each process.
fn with_sessions(level: Level) -> Level {
    match level {
        Level::ReadCommitted => Level::StrongSessionReadCommitted,
        level => level,
    }
}

/// Whether the order of each process counts in the search for this level.
fn sessions(level: Level) -> Sessions {
    match level {
        Level::SnapshotIsolation | Level::Serializable => Sessions::Ignore,
        _ => Sessions::Count,
    }
}

fn judge(
    operations: &[Operation],
    level: Level,
    initial: &Initial,
    meter: &mut Meter<'_>,
    outcome: &mut Outcome,
) -> Result<(), Stop> {
    let transactions = Transactions::read(operations, Model::RwRegister, meter)?;
    meter.record_memory(transactions.bytes())?;
    let sources = Sources::new(&transactions, initial, meter)?;
    let held = transactions.bytes() + sources.writes.bytes();
    meter.record_memory(held)?;
    doubt_ambiguous(&transactions, &sources.writes, outcome);
    rw_register::check_forbidden_reads(&transactions, &sources, &mut outcome.findings, meter)?;
    let versions = Versions::new(&transactions, &sources, &mut outcome.findings, meter)?;
    let registers =
        Registers { transactions: &transactions, sources: &sources, versions: &versions, held };
    if matches!(level, Level::ReadCommitted | Level::ReadAtomic | Level::Causal)
        && !transactions.versions.is_empty()
    {
        registers.sure(level, meter, outcome)?;
    }
    match level {
        Level::ReadCommitted => registers.weak(Weak::ReadCommitted, meter, outcome),
        Level::ReadAtomic => registers.weak(Weak::ReadAtomic, meter, outcome),
        Level::Causal => registers.weak(Weak::Causal, meter, outcome),
        Level::SnapshotIsolation
        | Level::StrongSessionSnapshotIsolation
        | Level::Serializable
        | Level::StrongSessionSerializable => registers.exact(level, meter, outcome),
        _ => registers.inferred(level, meter, outcome),
    }
}

struct Registers<'r, 'a> {
    transactions: &'r Transactions<'a>,
    sources: &'r Sources,
    versions: &'r Versions,
    held: usize,
}

impl Registers<'_, '_> {
    fn reasons(&self) -> Reasons<'_, '_> {
        Reasons { transactions: self.transactions, writes: &self.sources.writes, order: None }
    }

    /// Decides a weak level. If it is violated, decides weaker ones as well, to report the weakest.
    fn weak(&self, level: Weak, meter: &mut Meter<'_>, outcome: &mut Outcome) -> Result<(), Stop> {
        let reads = Reads::new(self.transactions, self.sources, Sessions::Count, meter)?;
        meter.record_memory(self.held + reads.bytes())?;
        self.weaker(level, &reads, meter, outcome).map(|_| ())
    }

    /// Reports the violation of the weakest violated level. Returns whether `level` holds.
    fn weaker(
        &self,
        level: Weak,
        reads: &Reads,
        meter: &mut Meter<'_>,
        outcome: &mut Outcome,
    ) -> Result<bool, Stop> {
        let mut findings = Findings::default();
        let decided = weak::decide(level, self.transactions, reads, &mut findings, meter);
        if let Ok(true) = decided {
            return Ok(true);
        }
        if let Ok(false) = decided {
            outcome.existing.insert(level.kind());
            let weaker = match level {
                Weak::ReadCommitted => None,
                Weak::ReadAtomic => Some(Weak::ReadCommitted),
                Weak::Causal => Some(Weak::ReadAtomic),
            };
            let weaker = weaker.map(|weaker| self.weaker(weaker, reads, meter, outcome));
            if let Some(Ok(false)) = weaker {
                return Ok(false);
            }
        }
        outcome.findings.append(findings);
        decided
    }

    /// Searches for anomalies that follow from certain edges, and from edges based on assumptions.
    fn inferred(
        &self,
        level: Level,
        meter: &mut Meter<'_>,
        outcome: &mut Outcome,
    ) -> Result<(), Stop> {
        outcome.incomplete = Some("reads do not reveal the order of all writes");
        self.implied(level, meter, outcome)?;
        let (edges, present) = self.sure(level, meter, outcome)?;
        if level >= Level::ConsistentView && !Levels::violated_by(outcome.kinds()).contains(level) {
            // In an order that keeps real time, both assumptions hold.
            let implied = level == Level::StrictSerializable;
            self.assume(level, implied, edges, present, meter, outcome)?;
        }
        Ok(())
    }

    /// Decides read-committed exactly, for levels that imply it.
    fn implied(
        &self,
        level: Level,
        meter: &mut Meter<'_>,
        outcome: &mut Outcome,
    ) -> Result<(), Stop> {
        if self.transactions.len() > IMPLIED_MAX {
            return Ok(());
        }
        // Read-committed includes the order of each process here, so only levels that include it
        // too imply it.
        match level {
            Level::StrongSessionReadCommitted
            | Level::StrongReadCommitted
            | Level::StrongSnapshotIsolation
            | Level::StrictSerializable => self.weak(Weak::ReadCommitted, meter, outcome),
            _ => Ok(()),
        }
    }

    /// Computes the certain edges and their cycles.
    fn sure(
        &self,
        level: Level,
        meter: &mut Meter<'_>,
        outcome: &mut Outcome,
    ) -> Result<(Edges, Vec<bool>), Stop> {
        let (mut edges, present) =
            rw_register::dependencies(self.transactions, self.sources, meter)?;
        self.versions.dependencies(self.transactions, self.sources, &mut edges, meter)?;
        edges.add_processes(self.transactions, &present);
        let graph =
            Graph::new(self.transactions, edges.clone(), present.clone(), in_real_time(level));
        judge_edges(graph, &self.reasons(), level, self.held, meter, outcome)?;
        Ok((edges, present))
    }

    /// Adds edges based on assumptions, which either the level implies or Elle offers as options.
    fn assume(
        &self,
        level: Level,
        implied: bool,
        mut edges: Edges,
        present: Vec<bool>,
        meter: &mut Meter<'_>,
        outcome: &mut Outcome,
    ) -> Result<(), Stop> {
        let realtime = level == Level::StrictSerializable;
        let (transactions, sources) = (self.transactions, self.sources);
        rw_register::assumed(transactions, sources, &present, realtime, &mut edges, meter)?;
        let graph = Graph::new(transactions, edges, present, in_real_time(level));
        let mut more = Outcome::default();
        judge_edges(graph, &self.reasons(), level, self.held, meter, &mut more)?;
        if Levels::violated_by(more.kinds()).contains(level) {
            let assumption = if realtime {
                "if writes follow reads and each key is linearizable"
            } else {
                "if writes follow reads"
            };
            outcome.assumed = Some(Assumed { assumption, implied, findings: more.findings });
            if implied {
                outcome.existing.insert(no_order(level));
            }
        }
        Ok(())
    }

    /// Tries cheaper ways to find a contradiction first, then the search.
    fn exact(
        &self,
        level: Level,
        meter: &mut Meter<'_>,
        outcome: &mut Outcome,
    ) -> Result<(), Stop> {
        let (edges, present) = self.sure(level, meter, outcome)?;
        let order = sessions(level);
        let reads = Reads::new(self.transactions, self.sources, order, meter)?;
        meter.record_memory(self.held + reads.bytes())?;
        let implied = match order {
            Sessions::Ignore if self.transactions.len() > CAUSES_MAX => Weak::ReadAtomic,
            _ => Weak::Causal,
        };
        let holds = self.weaker(implied, &reads, meter, outcome)?;
        if !holds && order == Sessions::Ignore {
            // `causal` includes the order of processes, so its anomalies do not prove this.
            outcome.existing.insert(no_order(level));
        }
        if Levels::violated_by(outcome.kinds()).contains(level) {
            return Ok(());
        }
        self.assume(level, true, edges, present, meter, outcome)?;
        if Levels::violated_by(outcome.kinds()).contains(level) {
            return Ok(());
        }
        let snapshots =
            matches!(level, Level::SnapshotIsolation | Level::StrongSessionSnapshotIsolation);
        let all: Vec<u32> =
            self.transactions.all().filter(|&it| reads.present[it as usize]).collect();
        match Problem::new(&all, &reads, snapshots) {
            Err(_) => outcome.incomplete = Some("too large for an exact search"),
            Ok(problem) => {
                if !problem.solve(meter)? {
                    let kind = no_order(level);
                    outcome.existing.insert(kind);
                    let core = minimise_contradiction(all, &reads, snapshots, meter)?;
                    outcome.findings.add(kind, || self.contradiction(kind, &core, &reads));
                }
            }
        }
        Ok(())
    }

    /// Describes a set of transactions that no order explains.
    fn contradiction(&self, kind: Kind, core: &[u32], reads: &Reads) -> crate::Anomaly {
        let (mut lines, mut keys) = (Vec::new(), Vec::new());
        for (&reader, at) in core.iter().zip(0..) {
            for read in reads.of(reader).iter().filter(|read| read.external) {
                let key = words::format_unquoted(&self.transactions.keys[read.key as usize]);
                let label = words::label(at);
                keys.push(read.key);
                if read.writer == INITIAL {
                    lines.push(format!("{label} read {key} before anybody wrote it."));
                } else if let Some(writer) = core.iter().position(|&it| it == read.writer) {
                    lines.push(format!("{label} read {key} from {}.", words::label(writer)));
                }
            }
        }
        lines.push(
            "Whichever way the writes of each key are ordered, some transaction comes before \
            itself; without any one of these transactions an order exists."
                .to_owned(),
        );
        words::anomaly(self.transactions, kind, &keys, core, vec![], lines)
    }
}

/// The kind of anomaly if no order explains the history.
fn no_order(level: Level) -> Kind {
    match level {
        Level::SnapshotIsolation => Kind::NoSnapshotOrder,
        Level::StrongSessionSnapshotIsolation => Kind::NoSnapshotOrderProcess,
        Level::Serializable => Kind::NoSerialOrder,
        Level::StrictSerializable => Kind::Cycle(Class::G2Item, Variant::Realtime),
        _ => Kind::NoSerialOrderProcess,
    }
}

/// Whether a level includes real time.
fn in_real_time(level: Level) -> bool {
    matches!(
        level,
        Level::StrongReadUncommitted
            | Level::StrongReadCommitted
            | Level::StrongSnapshotIsolation
            | Level::StrictSerializable
    )
}
