//! The objects that the simulated processes share.

mod bank;
mod collection;
mod register;
mod small;
mod stream;
mod transaction;

pub(super) use bank::Bank;
pub use bank::TOTAL as BANK_TOTAL;
pub(super) use collection::{Collection, Discipline, Sets, WholeSets};
pub(super) use register::Registers;
pub(super) use small::{Counters, Ids, Lock};
pub(super) use stream::Streams;
pub(super) use transaction::{Forks, Lists, Rows};

use history::Value;
use rand_chacha::ChaCha8Rng;

/// A request of a process.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) process: u64,
    pub(super) f: &'static str,
    pub(super) key: Option<Value>,
    pub(super) argument: Value,
    /// Whether it may take effect even if its outcome is never known.
    pub(super) may_act_unseen: bool,
}

impl Request {
    fn new(process: u64, f: &'static str, key: Option<Value>, argument: Value) -> Request {
        Request { process, f, key, argument, may_act_unseen: true }
    }
}

/// The response to a request.
#[derive(Debug, Clone)]
pub(super) enum Response {
    Ok(Value),
    /// The request had no effect.
    Refused,
}

/// A shared object, or several of the same kind.
pub(super) trait Subject {
    /// The next request of a process.
    fn invoke(&mut self, process: u64, random: &mut ChaCha8Rng) -> Request;

    /// Applies a request at the time at which it takes effect.
    fn apply(&mut self, request: &Request) -> Response;

    /// The process receives the response to its request.
    fn observe(&mut self, _process: u64, _response: &Response) {}

    /// The next request of the final phase, which ends when there is none.
    fn last_request(&mut self) -> Option<Request> {
        None
    }
}

/// The key of an object. None if there is only one object.
fn key_of(number: usize, keys: usize) -> Option<Value> {
    (keys > 1).then(|| Value::from(number as u64))
}

/// The number of an object by its key.
fn number_of(key: Option<&Value>) -> usize {
    key.and_then(Value::as_u64).unwrap_or(0) as usize
}

/// A list of values.
fn list<const N: usize>(values: [Value; N]) -> Value {
    Value::list(values)
}
