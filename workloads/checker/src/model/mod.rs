//! Sequential specifications: the behaviour of an object if operations come one at a time.
//!
//! ```text
//! operations of one key ── encode ──> Entry<Op> ── simplify ──> decide (fast, exact, not for all)
//!                                                          └──> search with step (general)
//! ```
//!
//! Each model implements [`Model`], which the checkers use, with optional exact shortcuts; and
//! [`ObjectModel`], which parses its operations. A new model is one file and one line in the table
//! of checkers; [`MODELS`] lists all. Models never see failed operations, which had no effect.

mod collection;
mod counter;
mod entry;
mod fencing_lock;
mod initial;
mod judgement;
mod kv_append;
mod log;
mod lookup;
mod multi_register;
mod mutex;
mod nearby;
mod numbers;
mod register;
mod scatter;
mod set;
mod specification;
mod table;
mod versioned_register;

pub use collection::{
    Bag, Collection, CollectionOp, Discipline, MaxPriorityQueue, PriorityQueue, Queue, Stack,
};
pub(crate) use collection::{is_insertion, is_peek};
pub use counter::{Counter, CounterOp, CounterState};
pub use entry::{Entry, OPEN, completion_time};
pub use fencing_lock::{FencingLock, FencingLockOp, FencingLockState};
pub use initial::{Initial, InitialError};
pub use kv_append::{KvAppend, KvAppendOp, KvAppendState};
pub use log::{Log, LogOp};
pub use multi_register::{MicroOp, MultiRegister, MultiRegisterState};
pub use mutex::{Mutex, MutexOp, MutexState};
pub use numbers::Numbers;
pub use register::{Register, RegisterOp, RegisterState};
pub use set::{Members, Set, SetOp};
pub use specification::{Decision, Encoded, Model, ObjectModel, OperationLabels};
pub use table::{MODELS, ModelInfo, UnsuitableOperation, model};
pub use versioned_register::{VersionedRegister, VersionedRegisterOp, VersionedRegisterState};

use specification::earlier_changes;
