//! Counters, an id generator, and one lock for each key.

use history::Value;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;

use super::{Request, Response, Subject, key_of, number_of};
use crate::simulate::random_below;

/// Counters by key, at 0 at the start.
pub(crate) struct Counters(pub(crate) Vec<i64>);

impl Subject for Counters {
    fn invoke(&mut self, process: u64, random: &mut ChaCha8Rng) -> Request {
        let key = key_of(random_below(random, self.0.len()), self.0.len());
        if random.random_bool(0.5) {
            Request::new(process, "read", key, Value::Null)
        } else {
            Request::new(process, "add", key, Value::Int(random.random_range(1..6)))
        }
    }

    fn apply(&mut self, request: &Request) -> Response {
        let counter = &mut self.0[number_of(request.key.as_ref())];
        if request.f == "read" {
            return Response::Ok(Value::from(*counter));
        }
        *counter += request.argument.as_i64().unwrap_or(0);
        Response::Ok(request.argument.clone())
    }
}

/// A generator of ids.
pub(crate) struct Ids(pub(crate) u64);

impl Subject for Ids {
    fn invoke(&mut self, process: u64, _random: &mut ChaCha8Rng) -> Request {
        Request::new(process, "generate", None, Value::Null)
    }

    fn apply(&mut self, _request: &Request) -> Response {
        self.0 += 1;
        Response::Ok(Value::from(self.0))
    }
}

/// Locks by key. Each process holds at most one.
pub(crate) struct Lock {
    holders: Vec<Option<u64>>,
    /// The lock that each process knows it holds.
    held: FxHashMap<u64, usize>,
    /// The lock of each process's open request.
    asked: FxHashMap<u64, usize>,
}

impl Lock {
    pub(crate) fn new(keys: usize) -> Self {
        let holders = vec![None; keys.max(1)];
        Self { holders, held: FxHashMap::default(), asked: FxHashMap::default() }
    }
}

impl Subject for Lock {
    fn invoke(&mut self, process: u64, random: &mut ChaCha8Rng) -> Request {
        let (f, number) = match self.held.remove(&process) {
            Some(number) => ("release", number),
            None => ("acquire", random_below(random, self.holders.len())),
        };
        if f == "acquire" {
            self.asked.insert(process, number);
        }
        let key = key_of(number, self.holders.len());
        // Otherwise a retired process could hold the lock for ever.
        let may_act_unseen = f == "release";
        Request { may_act_unseen, ..Request::new(process, f, key, Value::Null) }
    }

    fn apply(&mut self, request: &Request) -> Response {
        let holder = &mut self.holders[number_of(request.key.as_ref())];
        match (request.f, *holder) {
            ("acquire", None) => *holder = Some(request.process),
            ("release", Some(process)) if process == request.process => *holder = None,
            _ => return Response::Refused,
        }
        Response::Ok(Value::Null)
    }

    fn observe(&mut self, process: u64, response: &Response) {
        // Without an open `acquire`, the response belongs to a release.
        if let (Some(number), Response::Ok(_)) = (self.asked.remove(&process), response) {
            self.held.insert(process, number);
        }
    }
}
