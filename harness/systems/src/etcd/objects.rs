//! Objects that are read at one revision, and then changed on the condition that no other client has changed them
//! since.

use bytes::Bytes;
use record::refusal;
use workloads::generator::Invocation;
use workloads::generator::bank::{ACCOUNTS, FIRST_BALANCE};
use workloads::history::Value;
use workloads::workload::Interface;

use super::operations::{CONFLICTS_MAX, Connection, name, parse_value, put, to_json_bytes};
use crate::outcome::Failure;

/// New values of keys, which may be others than those that were read.
type Writes = Vec<(Bytes, Value)>;

pub(super) async fn apply(
    connection: &mut Connection,
    interface: Interface,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    match interface {
        Interface::Counter => counter(connection, invocation).await,
        Interface::SetValue => set(connection, invocation).await,
        Interface::Bank => bank(connection, invocation).await,
        Interface::Monotonic => monotonic(connection, invocation).await,
        Interface::Sequential => sequential(connection, invocation).await,
        Interface::UniqueIds => {
            let key = format!("{}unique-ids", connection.prefix);
            Ok(Value::from(connection.put(key, &Value::Null).await?))
        }
        _ => Err(Failure::unknown(invocation)),
    }
}

/// Reads values, null for keys that do not exist, and writes others. Returns the revision.
async fn update(
    connection: &mut Connection,
    keys: &[Bytes],
    mut change: impl FnMut(&[Value]) -> Result<Writes, Failure>,
) -> Result<i64, Failure> {
    for _ in 0..CONFLICTS_MAX {
        let seen = connection.snapshot(keys, true).await?;
        let values: Vec<Value> =
            keys.iter().map(|key| seen.get(key).map_or(Value::Null, parse_value)).collect();
        let writes =
            change(&values)?.into_iter().map(|(key, new)| put(key, to_json_bytes(&new))).collect();
        if let Some(revision) = connection.commit_if_unchanged(keys, &seen, writes).await? {
            return Ok(revision);
        }
    }
    Err(Failure::Refused(refusal::KEYS_CHANGED))
}

/// Reads values at one revision, in the run's read mode.
async fn read(connection: &mut Connection, keys: &[Bytes]) -> Result<Vec<Value>, Failure> {
    let seen = connection.snapshot(keys, false).await?;
    Ok(keys.iter().map(|key| seen.get(key).map_or(Value::Null, parse_value)).collect())
}

fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or_default()
}

async fn counter(connection: &mut Connection, invocation: &Invocation) -> Result<Value, Failure> {
    let key = [Bytes::from(format!("{}counter/{}", connection.prefix, name(invocation)))];
    match (invocation.f, invocation.value.as_i64()) {
        ("read", _) => Ok(Value::from(number(&read(connection, &key).await?[0]))),
        ("add", Some(amount)) => {
            let add =
                |was: &[Value]| Ok(vec![(key[0].clone(), Value::from(number(&was[0]) + amount))]);
            update(connection, &key, add).await?;
            Ok(invocation.value.clone())
        }
        _ => Err(Failure::unknown(invocation)),
    }
}

/// A set in one value.
async fn set(connection: &mut Connection, invocation: &Invocation) -> Result<Value, Failure> {
    let key = [Bytes::from(format!("{}set-value/{}", connection.prefix, name(invocation)))];
    let elements = |value: &Value| value.as_list().unwrap_or_default().to_vec();
    match invocation.f {
        "read" => Ok(Value::from(elements(&read(connection, &key).await?[0]))),
        "add" => {
            let add = |was: &[Value]| {
                let grown = elements(&was[0]).into_iter().chain([invocation.value.clone()]);
                Ok(vec![(key[0].clone(), Value::list(grown))])
            };
            update(connection, &key, add).await?;
            Ok(invocation.value.clone())
        }
        _ => Err(Failure::unknown(invocation)),
    }
}

/// Accounts. One without a key has the initial balance.
async fn bank(connection: &mut Connection, invocation: &Invocation) -> Result<Value, Failure> {
    let prefix = connection.prefix.clone();
    let account = |number: i64| Bytes::from(format!("{prefix}bank/{number}"));
    let balance = |value: &Value| value.as_i64().unwrap_or(FIRST_BALANCE);
    let part = |name| invocation.value.get(name).and_then(Value::as_i64);
    match (invocation.f, part("from"), part("to"), part("amount")) {
        ("read", ..) => {
            let keys: Vec<Bytes> = (0..ACCOUNTS.cast_signed()).map(account).collect();
            let found = read(connection, &keys).await?;
            let balances = (0..ACCOUNTS).zip(&found).map(|(account, found)| {
                (Value::from(account.to_string()), Value::from(balance(found)))
            });
            Ok(Value::Map(balances.collect()))
        }
        ("transfer", Some(from), Some(to), Some(amount)) => {
            let keys = [account(from), account(to)];
            let transfer = |was: &[Value]| {
                let left = balance(&was[0]) - amount;
                if left < 0 {
                    return Err(Failure::Refused(refusal::NOT_ENOUGH));
                }
                Ok(vec![
                    (keys[0].clone(), Value::from(left)),
                    (keys[1].clone(), Value::from(balance(&was[1]) + amount)),
                ])
            };
            update(connection, &keys, transfer).await?;
            Ok(invocation.value.clone())
        }
        _ => Err(Failure::unknown(invocation)),
    }
}

/// Growing numbers: each is a key, and one more key has the highest of them.
async fn monotonic(connection: &mut Connection, invocation: &Invocation) -> Result<Value, Failure> {
    let prefix = format!("{}monotonic/{}", connection.prefix, name(invocation));
    let greatest = [Bytes::from(format!("{prefix}/greatest"))];
    match (invocation.f, invocation.value.as_str()) {
        ("add", _) => {
            let mut next = 0;
            let add = |was: &[Value]| {
                next = number(&was[0]) + 1;
                let new = Value::from(next);
                let row = format!("{prefix}/rows/{:0>12}", next);
                Ok(vec![(greatest[0].clone(), new.clone()), (row.into(), new)])
            };
            let revision = update(connection, &greatest, add).await?;
            Ok(Value::from(vec![Value::from(next), Value::from(revision)]))
        }
        ("read", Some("greatest")) => {
            Ok(Value::from(number(&read(connection, &greatest).await?[0])))
        }
        ("read", Some("rows")) => {
            // `0` is the character after `/`.
            let (first, end) = (format!("{prefix}/rows/"), format!("{prefix}/rows0"));
            let rows = connection.range(first, end).await?;
            Ok(Value::list(
                rows.iter()
                    .map(|row| Value::from(vec![parse_value(row), Value::from(row.mod_revision)])),
            ))
        }
        _ => Err(Failure::unknown(invocation)),
    }
}

/// Subkeys, written by one request after the other, and read in reverse order.
async fn sequential(
    connection: &mut Connection,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let prefix = format!("{}sequential/{}", connection.prefix, name(invocation));
    let subkey = |number: u64| format!("{prefix}/{number}");
    match (invocation.f, invocation.value.as_u64()) {
        ("write", Some(subkeys)) => {
            for number in 0..subkeys {
                let written = connection.put(subkey(number), &Value::from(number)).await;
                // A part of the writes has taken effect.
                written.map_err(|error| match number {
                    0 => error,
                    _ => Failure::in_doubt(error),
                })?;
            }
            Ok(invocation.value.clone())
        }
        ("read", Some(subkeys)) => {
            let mut found = Vec::new();
            for number in (0..subkeys).rev() {
                found.extend(read(connection, &[subkey(number).into()]).await?);
            }
            Ok(Value::from(found))
        }
        _ => Err(Failure::unknown(invocation)),
    }
}
