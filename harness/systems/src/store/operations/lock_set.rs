//! Sets that are stored as one value, which is read and written under a lock. Each read and write
//! presents the fencing token of the lock, and the set refuses tokens older than the highest one
//! that it has seen. A holder whose lease ended can therefore neither damage the set nor read an
//! outdated one.

use proto::client::{Comparison, Relation, Step, Txn};
use record::refusal;
use workloads::generator::Invocation;
use workloads::history::Value;

use super::lock::{acquire, sortable_digits};
use super::{Connection, key, set_value};
use crate::outcome::Failure;

pub(super) async fn apply(
    connection: &mut Connection<'_>,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let set = format!("locked-set/{}", key(invocation));
    match invocation.f {
        "add" => {
            add(connection, set, &invocation.value).await?;
            Ok(invocation.value.clone())
        }
        "read" => set_value::read(connection, set).await,
        _ => Err(Failure::unknown(invocation)),
    }
}

async fn add(connection: &mut Connection<'_>, set: String, element: &Value) -> Result<(), Failure> {
    let lock = format!("{set}/lock");
    let given = acquire(connection, lock.clone()).await?;
    let fence = format!("{set}/token");
    // One transaction: on the condition that no newer token was seen, store this one and do the
    // step.
    let guarded = |step| {
        let newest =
            Comparison::value(fence.clone(), Relation::Less, sortable_digits(given.token + 1));
        Txn::new()
            .when(newest)
            .then(Step::put(fence.clone(), sortable_digits(given.token)))
            .then(step)
    };
    let read = connection.kv.txn(guarded(Step::get(set.clone()))).await?;
    if !read.held {
        return Err(Failure::Refused(refusal::READ_FENCED));
    }
    let found = read.results.into_iter().nth(1).flatten();
    let mut grown = found.map_or_default(|found| found.value.to_vec());
    grown.extend_from_slice(format!("{element} ").as_bytes());
    if !connection.kv.txn(guarded(Step::put(set, grown))).await?.held {
        return Err(Failure::Refused(refusal::WRITE_FENCED));
    }
    // If this fails, the lock ends with its lease; the element is in the set.
    let _ = connection.kv.unlock(lock, given.token).await;
    Ok(())
}
