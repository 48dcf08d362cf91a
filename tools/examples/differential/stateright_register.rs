//! A register for stateright's testers, with which tests compare the checkers.

use stateright::semantics::SequentialSpec;
use workloads::history::{Operation, Value};

/// A register with cas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Register(Value);

/// An operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Read,
    Write(Value),
    Cas(Value, Value),
}

/// Its result.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Ret {
    Value(Value),
    Done,
    Refused,
}

impl Op {
    /// An operation with its result, if it has one.
    pub(crate) fn of(operation: &Operation) -> (Op, Ret) {
        match operation.f.as_str() {
            "read" => (Op::Read, Ret::Value(operation.result.clone())),
            "write" => (Op::Write(operation.invoked.clone()), Ret::Done),
            _ => {
                let (expected, new) = (operation.invoked[0].clone(), operation.invoked[1].clone());
                (Op::Cas(expected, new), Ret::Done)
            }
        }
    }
}

impl SequentialSpec for Register {
    type Op = Op;
    type Ret = Ret;

    fn invoke(&mut self, op: &Op) -> Ret {
        match op {
            Op::Read => Ret::Value(self.0.clone()),
            Op::Write(value) => {
                self.0 = value.clone();
                Ret::Done
            }
            Op::Cas(expected, new) if *expected == self.0 => {
                self.0 = new.clone();
                Ret::Done
            }
            Op::Cas(..) => Ret::Refused,
        }
    }
}
