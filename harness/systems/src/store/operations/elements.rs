//! Sets and queues: each element is a key, with the name of its set or queue as the prefix.

use proto::client::{Comparison, Keys, ReadMode, Relation, Step, Txn};
use record::refusal;
use workloads::generator::Invocation;
use workloads::history::Value;

use super::registers::parse_value;
use super::{CONFLICTS_MAX, Connection, key};
use crate::outcome::Failure;

/// Number of elements that a dequeue considers, in case other clients take the first ones.
const CANDIDATES: u32 = 4;

pub(super) async fn apply(
    connection: &mut Connection<'_>,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let prefix = format!("elements/{}/", key(invocation));
    match invocation.f {
        "add" | "enqueue" => {
            // Zero-padded, so that the order of keys is that of the numbers.
            let element = format!("{prefix}{:0>12}", invocation.value.to_string());
            connection.kv.put(element, invocation.value.to_string()).await?;
            Ok(invocation.value.clone())
        }
        "read" => {
            let found = connection.scan(Keys::prefix(prefix)).await?;
            Ok(Value::list(found.iter().map(|(_, found)| parse_value(&found.value))))
        }
        "dequeue" => dequeue(connection, prefix).await,
        _ => Err(Failure::unknown(invocation)),
    }
}

/// Removes the first element that no other client removes at the same time.
async fn dequeue(connection: &mut Connection<'_>, prefix: String) -> Result<Value, Failure> {
    for _ in 0..CONFLICTS_MAX {
        let keys = Keys::prefix(prefix.clone());
        // Always linearizable, whatever the read mode: a dequeue is not a read.
        let page = connection
            .kv
            .scan_page(keys, CANDIDATES, ReadMode::Linearizable)
            .await
            .map_err(Failure::without_effect)?;
        let page = super::at_one_revision(page)?;
        if page.found.is_empty() {
            return Ok(Value::Null);
        }
        for (key, found) in page.found {
            let is_there = Comparison::revision(key.clone(), Relation::Equal, found.revision);
            let take = Txn::new().when(is_there).then(Step::delete(key));
            if connection.kv.txn(take).await?.held {
                return Ok(parse_value(&found.value));
            }
        }
    }
    Err(Failure::Refused(refusal::ELEMENTS_TAKEN))
}
