//! Decides whether the balances of a bank show all acknowledged transfers.
//!
//! Any of the transfers with an unknown outcome may have happened. They cannot explain the balances if
//! some group of accounts has gained more than these transfers could have brought into that group.

use workloads::generator::bank::{ACCOUNTS, FIRST_BALANCE};
use workloads::history::Value;

use super::accesses::field;
use super::{Access, ObjectHistory};

const COUNT: usize = ACCOUNTS as usize;

/// The balance of each account; 0 for an account that is missing.
fn balances(read: &Value) -> [i128; COUNT] {
    std::array::from_fn(|account| {
        let balance = read.get(&account.to_string()).unwrap_or(&read[account]);
        balance.as_i64().unwrap_or(0).into()
    })
}

/// Whether a read of the accounts can show a lost transfer. A lost transfer keeps the total, and an empty bank has no
/// money. Any other total is an anomaly of its own, which hides whether a transfer was lost.
pub(super) fn is_evidence(read: &Value) -> bool {
    let balances = balances(read);
    balances == [0; COUNT]
        || balances.iter().sum::<i128>() == i128::from(FIRST_BALANCE) * COUNT as i128
}

/// Whether `read` lacks some transfer that was acknowledged before `read` was sent.
pub(super) fn lack_a_transfer(bank: &ObjectHistory<'_>, read: &Access<'_>) -> bool {
    // A running cluster still has the balances of an earlier run.
    let first_transfer = bank.writes.first().map(Access::sent);
    let opening = bank.reads.first().filter(|it| it.acknowledged() < first_transfer);
    let opening = opening.map_or([FIRST_BALANCE.into(); COUNT], |it| balances(&it.value));
    let now = balances(&read.value);
    let mut gained: [i128; COUNT] = std::array::from_fn(|it| now[it] - opening[it]);
    let mut doubtful = [[0; COUNT]; COUNT];
    for transfer in bank.writes.iter().take_while(|it| Some(it.sent()) < read.acknowledged()) {
        let number = |name| field(&transfer.value, name).as_u64().unwrap_or(0);
        let [from, to] = ["from", "to"].map(|name| number(name) as usize % COUNT);
        let amount = i128::from(number("amount"));
        if transfer.acknowledged().is_some_and(|index| index < read.sent()) {
            gained[from] += amount;
            gained[to] -= amount;
        } else {
            doubtful[from][to] += amount;
        }
    }
    let is_too_rich = |group: u32| {
        let (inside, outside): (Vec<usize>, Vec<usize>) =
            (0..COUNT).partition(|account| group >> account & 1 == 1);
        let inflow = |to: usize| outside.iter().map(|from| doubtful[*from][to]).sum::<i128>();
        inside.iter().map(|to| gained[*to] - inflow(*to)).sum::<i128>() > 0
    };
    now == [0; COUNT] || (1..1 << COUNT).any(is_too_rich)
}
