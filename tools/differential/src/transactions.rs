//! Transactions: compares isolation levels with their definitions.

use checker::isolation::Level;
use checker::linearizable::Unlimited;
use checker::{CheckOptions, Verdict, checker};
use history::Operation;
use history::plural::format_count;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use synthetic::databases::{Database, Simulation, simulate};
use synthetic::levels::{
    Axiom, Keep, all_appends_are_read, is_serializable, satisfies_axiom, snapshot_isolation,
};

use super::tally::Tally;
use super::{menu, small};

/// The definition of a level, and the histories for which the checker claims to find every
/// violation.
#[derive(Clone, Copy)]
enum Definition {
    Serializable(Keep),
    Snapshots(Keep),
    Axioms(Axiom),
    /// A history that satisfies a level also satisfies all weaker ones.
    Lattice,
}

/// An isolation level, for transactions on lists or registers.
#[derive(Clone, Copy)]
pub(super) struct Isolation {
    pub(super) model: &'static str,
    pub(super) property: &'static str,
    definition: Definition,
    /// Whether valid means that the property holds, and not only that no violation was found.
    complete: bool,
}

/// Number of transactions in the exhaustive histories.
const TRANSACTIONS: usize = 3;

pub(super) const ISOLATION: &[Isolation] = &[
    lists("serializable", Definition::Serializable(Keep::Nothing)),
    lists("strong-session-serializable", Definition::Serializable(Keep::Sessions)),
    lists("strict-serializable", Definition::Serializable(Keep::RealTime)),
    lists("snapshot-isolation", Definition::Snapshots(Keep::Nothing)),
    lists("strong-session-snapshot-isolation", Definition::Snapshots(Keep::Sessions)),
    lists("strong-snapshot-isolation", Definition::Snapshots(Keep::RealTime)),
    lists("all levels", Definition::Lattice),
    registers("serializable", Definition::Serializable(Keep::Nothing)),
    registers("strong-session-serializable", Definition::Serializable(Keep::Sessions)),
    inferred("strict-serializable", Definition::Serializable(Keep::RealTime)),
    registers("snapshot-isolation", Definition::Snapshots(Keep::Nothing)),
    registers("strong-session-snapshot-isolation", Definition::Snapshots(Keep::Sessions)),
    inferred("strong-snapshot-isolation", Definition::Snapshots(Keep::RealTime)),
    registers("causal", Definition::Axioms(Axiom::Causal)),
    registers("read-atomic", Definition::Axioms(Axiom::ReadAtomic)),
    registers("read-committed", Definition::Axioms(Axiom::ReadCommitted)),
    registers("all levels", Definition::Lattice),
];

const fn lists(property: &'static str, definition: Definition) -> Isolation {
    Isolation { model: "list-append", property, definition, complete: true }
}

const fn registers(property: &'static str, definition: Definition) -> Isolation {
    Isolation { model: "rw-register", property, definition, complete: true }
}

/// A level of registers, for which only certain violations are found.
const fn inferred(property: &'static str, definition: Definition) -> Isolation {
    Isolation { complete: false, ..registers(property, definition) }
}

const DATABASES: [Database; 5] = [
    Database::StrictSerializable,
    Database::Serializable,
    Database::SnapshotIsolation,
    Database::ReadUncommitted,
    Database::Broken,
];

impl Isolation {
    fn is_lists(&self) -> bool {
        self.model == "list-append"
    }

    /// Compares all small histories. Returns a description of them.
    pub(super) fn compare_exhaustively(&self, tally: &mut Tally) -> String {
        let menu = menu::transactions(if self.is_lists() { "append" } else { "w" });
        let sessions = matches!(
            self.definition,
            Definition::Serializable(Keep::Sessions)
                | Definition::Snapshots(Keep::Sessions)
                | Definition::Axioms(_)
                | Definition::Lattice
        );
        small::for_each_history(&menu, TRANSACTIONS, true, sessions, &mut |operations| {
            let is_crashed = |it: &Operation| it.complete_index.is_none();
            // The axioms do not cover transactions with an unknown outcome.
            if !matches!(self.definition, Definition::Axioms(_))
                || !operations.iter().any(is_crashed)
            {
                self.compare(operations, tally);
            }
        });
        format!("{}, 2 keys", format_count(TRANSACTIONS as u64, "transaction"))
    }

    /// Compares a random history.
    pub(super) fn compare_random(&self, rng: &mut ChaCha8Rng, tally: &mut Tally) {
        let is_axiom = matches!(self.definition, Definition::Axioms(_));
        let percent = |rng: &mut ChaCha8Rng, percents: [u32; 3]| percents[rng.random_range(0..3)];
        let history = simulate(&Simulation {
            seed: rng.random(),
            database: DATABASES[rng.random_range(0..DATABASES.len())],
            lists: self.is_lists(),
            transactions: rng.random_range(2..=5),
            clients: rng.random_range(1..=4),
            keys: rng.random_range(1..=3),
            steps: rng.random_range(1..=4),
            unknown: if is_axiom { 0 } else { percent(rng, [0, 0, 20]) },
            fail: if is_axiom { 0 } else { percent(rng, [0, 0, 20]) },
            wrong: percent(rng, [0, 15, 30]),
        });
        self.compare(&history, tally);
    }

    fn compare(&self, operations: &[Operation], tally: &mut Tally) {
        let holds = match self.definition {
            Definition::Serializable(keep) => is_serializable(operations, keep),
            Definition::Snapshots(keep) => snapshot_isolation(operations, keep),
            Definition::Axioms(axiom) => satisfies_axiom(operations, axiom),
            Definition::Lattice => return self.compare_levels(operations, tally),
        };
        let complete = self.complete
            && (!matches!(self.definition, Definition::Snapshots(_))
                || !self.is_lists()
                || all_appends_are_read(operations));
        tally.count_case(holds);
        let options = CheckOptions { witness: true, ..CheckOptions::default() };
        let info = checker(self.model, Some(self.property)).expect("the table has all levels");
        match (info.check)(operations, &options, &Unlimited) {
            Ok(check) => {
                tally.count_verdict(self.property, &check, holds, complete, operations);
                tally.count_evidence(&check, self.model, self.property, &options, operations);
            }
            Err(error) => {
                tally.count_disagreement(&format!("it cannot be read: {error}"), operations)
            }
        }
    }

    /// Checks that all weaker levels hold too, if a level holds.
    fn compare_levels(&self, operations: &[Operation], tally: &mut Tally) {
        let options = CheckOptions::default();
        let verdict = |level: Level| {
            let info = checker(self.model, Some(level.name())).expect("the table has all levels");
            (info.check)(operations, &options, &Unlimited).map(|check| check.verdict)
        };
        let mut verdicts = Vec::new();
        for &level in Level::ALL {
            match verdict(level) {
                Ok(verdict) => verdicts.push(verdict),
                Err(error) => {
                    tally.count_case(false);
                    return tally
                        .count_disagreement(&format!("it cannot be read: {error}"), operations);
                }
            }
        }
        let of = |level: Level| verdicts[level as usize];
        tally.count_case(of(Level::StrictSerializable) == Verdict::Valid);
        for &level in Level::ALL {
            tally.open += u64::from(of(level) == Verdict::Unknown);
            for &weaker in level.next_weaker_levels() {
                let comparable = self.is_lists()
                    || !is_searched(weaker)
                        && (counts_processes(level) || !counts_processes(weaker));
                if comparable && of(level) == Verdict::Valid && of(weaker) == Verdict::Invalid {
                    let what = format!("{} holds, but {} does not", level.name(), weaker.name());
                    tally.count_disagreement(&what, operations);
                }
            }
        }
    }
}

/// Whether this level of registers includes the order of each process. Some do although their
/// definition does not, see the documentation of their check.
fn counts_processes(level: Level) -> bool {
    let decided = [Level::ReadCommitted, Level::ReadAtomic, Level::Causal];
    decided.contains(&level) || level.name().starts_with("str")
}

/// Whether the checker searches for an order, so that it finds more than at the levels above.
fn is_searched(level: Level) -> bool {
    [Level::StrongSessionSnapshotIsolation, Level::StrongSessionSerializable].contains(&level)
}
