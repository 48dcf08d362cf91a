//! Registers for stateright's consistency testers.

use differential::{Campaign, Tally};
use stateright::semantics::{
    ConsistencyTester, LinearizabilityTester, SequentialConsistencyTester,
};
use workloads::checker::linearizable::Unlimited;
use workloads::checker::{CheckOptions, Verdict, checker};
use workloads::history::{Operation, Outcome, Value};

use super::stateright_register::{Op, Register};

/// Returns stateright's verdict of a history.
type Tester = fn(&[Operation]) -> bool;

/// A property, and stateright's tester of it.
pub(super) type Named = (&'static str, Tester);

pub(super) const TESTERS: [Named; 2] =
    [("linearizable", is_linearizable), ("sequential", is_sequential)];

/// Compares all small histories of a campaign. Also returns a description of their size.
pub(super) fn compare_small(
    campaign: &Campaign,
    property: &str,
    holds: Tester,
) -> Option<(Tally, String)> {
    let mut tally = Tally::default();
    let size = campaign
        .each_small(&mut |operations| compare_one(operations, property, holds, &mut tally))?;
    Some((tally, size))
}

/// Compares the random histories of a campaign that have these seeds.
pub(super) fn compare(
    campaign: &Campaign,
    property: &str,
    holds: Tester,
    seeds: std::ops::Range<u64>,
) -> Tally {
    let mut tally = Tally::default();
    for operations in seeds.filter_map(|seed| campaign.history(seed)) {
        compare_one(&operations, property, holds, &mut tally);
    }
    tally
}

fn compare_one(operations: &[Operation], property: &str, holds: Tester, tally: &mut Tally) {
    let operations = plain(operations.to_vec());
    let expected = holds(&operations);
    tally.count_case(expected);
    let verdict = checker("register", Some(property))
        .and_then(|info| (info.check)(&operations, &CheckOptions::default(), &Unlimited).ok())
        .map(|check| check.verdict);
    if verdict != Some(if expected { Verdict::Valid } else { Verdict::Invalid }) {
        tally.count_disagreement(&format!("stateright says {expected}"), &operations);
    }
}

/// Removes failed operations, and turns deletes into writes of null.
fn plain(mut operations: Vec<Operation>) -> Vec<Operation> {
    operations.retain(|it| it.outcome != Outcome::Fail);
    for operation in &mut operations {
        if operation.f == "delete" {
            operation.f = "write".into();
            operation.invoked = Value::Null;
        }
    }
    operations
}

/// Checks linearizability with stateright. Each operation gets its own thread, because stateright's threads cannot
/// continue after a crash.
fn is_linearizable(operations: &[Operation]) -> bool {
    let mut tester = LinearizabilityTester::new(Register::default());
    let all: Vec<usize> = (0..operations.len()).collect();
    replay(&mut tester, operations, &all)
}

fn is_sequential(operations: &[Operation]) -> bool {
    let mut tester = SequentialConsistencyTester::new(Register::default());
    let processes: Vec<usize> = operations.iter().map(|it| it.process as usize).collect();
    replay(&mut tester, operations, &processes)
}

/// Passes all invocations and returns to a tester, in their order.
fn replay(
    tester: &mut impl ConsistencyTester<usize, Register>,
    operations: &[Operation],
    threads: &[usize],
) -> bool {
    let mut moments: Vec<(u64, bool, usize)> = Vec::new();
    for (id, operation) in operations.iter().enumerate() {
        moments.push((operation.invoke_index, false, id));
        let done = operation.complete_index.filter(|_| operation.outcome == Outcome::Ok);
        moments.extend(done.map(|index| (index, true, id)));
    }
    moments.sort_unstable();
    for (_, is_return, id) in moments {
        let (op, ret) = Op::of(&operations[id]);
        let taken = if is_return {
            tester.on_return(threads[id], ret).is_ok()
        } else {
            tester.on_invoke(threads[id], op).is_ok()
        };
        assert!(taken, "a process has one open operation at a time");
    }
    tester.is_consistent()
}
