//! Sets that are stored as one value: the elements, separated by blanks and changed by
//! compare-and-set.

use record::refusal;
use workloads::generator::Invocation;
use workloads::history::Value;

use super::registers::parse_value;
use super::{CONFLICTS_MAX, Connection, key};
use crate::outcome::Failure;

pub(super) async fn apply(
    connection: &mut Connection<'_>,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let key = format!("set/{}", key(invocation));
    match invocation.f {
        "add" => add(connection, key, &invocation.value).await,
        "read" => read(connection, key).await,
        _ => Err(Failure::unknown(invocation)),
    }
}

/// Reads all elements.
pub(super) async fn read(connection: &mut Connection<'_>, key: String) -> Result<Value, Failure> {
    let found = connection.get(key).await?;
    let text = found.map(|found| String::from_utf8_lossy(&found.value).into_owned());
    let elements = text.iter().flat_map(|text| text.split_whitespace());
    Ok(Value::list(elements.map(|element| parse_value(element.as_bytes()))))
}

async fn add(
    connection: &mut Connection<'_>,
    key: String,
    element: &Value,
) -> Result<Value, Failure> {
    for _ in 0..CONFLICTS_MAX {
        let read = connection.kv.get(key.clone()).await.map_err(Failure::without_effect)?;
        let expected = read.found.map(|found| found.value);
        let mut grown = expected.clone().map_or_default(|value| value.to_vec());
        grown.extend_from_slice(format!("{element} ").as_bytes());
        if connection.kv.compare_and_set(key.clone(), expected, grown).await?.swapped {
            return Ok(element.clone());
        }
    }
    Err(Failure::Refused(refusal::SET_CHANGED))
}
