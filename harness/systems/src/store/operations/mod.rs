//! The operations of each workload interface on the Breakwater store.
//!
//! Each interface has its own key prefix, so that they never share keys. Registers have none: their
//! keys are those of the history.

mod bank;
mod counter;
mod elements;
mod lease;
mod lock;
mod lock_set;
mod log;
mod monotonic;
mod registers;
mod sequential;
mod set_value;
mod texts;
mod transactions;
mod unique_ids;
mod watch;

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::client::{
    Client as KvClient, ClientError, Comparison, Header, KeyValue, Keys, Page, Relation, Step, Txn,
};
use workloads::generator::Invocation;
use workloads::history::Value;
use workloads::workload::Interface;

use crate::ReadMode;
use crate::outcome::Failure;

/// Supported interfaces: all.
pub(super) const INTERFACES: &[Interface] = Interface::ALL;

/// Attempts of a change of several keys that conflicts with others.
const CONFLICTS_MAX: usize = 8;
/// Largest number of keys in a read. It exceeds any set, queue or range, and fits into one page of
/// the store, which is read at one revision.
const PAGE_KEYS: u32 = 1_000;

/// A client with its read mode.
pub(super) struct Connection<'a> {
    pub(super) kv: &'a mut KvClient,
    pub(super) read_mode: ReadMode,
    pub(super) memory: &'a mut Memory,
}

/// State that a process keeps between operations.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// For each group, the revision of the latest local read.
    revisions: BTreeMap<u32, u64>,
    /// Number of messages of each log that it has polled.
    positions: BTreeMap<String, usize>,
    /// The watch that stays open.
    watch: Option<proto::client::Watch>,
}

/// Applies one operation. Returns the value of its completion.
pub(super) async fn apply(
    connection: &mut Connection<'_>,
    interface: Interface,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    match interface {
        Interface::Register | Interface::KeyValue => {
            registers::apply(connection, invocation, registers::Padding::None).await
        }
        Interface::SizedRegister => {
            registers::apply(connection, invocation, registers::Padding::Mixed).await
        }
        Interface::Text => texts::apply(connection, invocation).await,
        Interface::Set | Interface::Queue => elements::apply(connection, invocation).await,
        Interface::SetValue => set_value::apply(connection, invocation).await,
        Interface::LockSet => lock_set::apply(connection, invocation).await,
        Interface::ListAppend => {
            transactions::apply(connection, invocation, transactions::ValueType::List).await
        }
        Interface::MultiRegister | Interface::ReadWrite | Interface::WriteOnce => {
            transactions::apply(connection, invocation, transactions::ValueType::Value).await
        }
        Interface::Bank => bank::apply(connection, invocation).await,
        Interface::Counter => counter::apply(connection, invocation).await,
        Interface::Log => log::apply(connection, invocation).await,
        Interface::Lock => lock::apply(connection, invocation).await,
        Interface::Lease => lease::apply(connection, invocation).await,
        Interface::UniqueIds => unique_ids::apply(connection, invocation).await,
        Interface::Watch => watch::apply(connection, invocation).await,
        Interface::Monotonic => monotonic::apply(connection, invocation).await,
        Interface::Sequential => sequential::apply(connection, invocation).await,
    }
}

/// Refuses a page that was merged from several groups, because the checkers take a page for a
/// snapshot.
fn at_one_revision(page: Page) -> Result<Page, Failure> {
    if page.is_merged() {
        return Err(Failure::Refused("the keys of several groups cannot be read at one revision"));
    }
    Ok(page)
}

impl Connection<'_> {
    fn mode(&self) -> proto::client::ReadMode {
        match self.read_mode {
            ReadMode::Linearizable => proto::client::ReadMode::Linearizable,
            ReadMode::Local => proto::client::ReadMode::Local,
        }
    }

    /// Reads a key in the run's read mode.
    async fn get(&mut self, key: impl Into<Bytes>) -> Result<Option<KeyValue>, Failure> {
        let mode = self.mode();
        let read = self.kv.get_with(key, mode).await?;
        self.note(read.header)?;
        Ok(read.found)
    }

    /// Reads all keys of a range at one revision, in the run's read mode.
    async fn scan(&mut self, keys: Keys) -> Result<Vec<(Bytes, KeyValue)>, Failure> {
        let mode = self.mode();
        let page = at_one_revision(self.kv.scan_page(keys, PAGE_KEYS, mode).await?)?;
        self.note(page.header)?;
        if page.more {
            Err(Failure::Refused("there are more keys than can be read at one revision"))
        } else {
            Ok(page.found)
        }
    }

    /// Records the revision of a read, and fails if it went backwards.
    fn note(&mut self, header: Header) -> Result<(), Failure> {
        if self.read_mode == ReadMode::Linearizable {
            return Ok(());
        }
        let last = self.memory.revisions.entry(header.group).or_default();
        if header.revision < *last {
            return Err(Failure::WentBack { before: *last, now: header.revision });
        }
        *last = header.revision;
        Ok(())
    }

    /// Reads several keys atomically.
    async fn get_all(&mut self, keys: &[String]) -> Result<Vec<Option<KeyValue>>, ClientError> {
        let txn = keys.iter().fold(Txn::new(), |txn, key| txn.then(Step::get(key.clone())));
        Ok(self.kv.txn(txn).await?.results)
    }

    /// Writes keys on the condition that none has changed since it was read. Returns whether the
    /// write took place.
    async fn put_all(
        &mut self,
        changes: Vec<(String, Option<KeyValue>, String)>,
    ) -> Result<bool, ClientError> {
        let txn = changes.into_iter().fold(Txn::new(), |txn, (key, was, value)| {
            let revision = was.map_or(0, |was| was.revision);
            txn.when(Comparison::revision(key.clone(), Relation::Equal, revision))
                .then(Step::put(key, value))
        });
        Ok(self.kv.txn(txn).await?.held)
    }
}

/// The key of the operation's object.
fn key(invocation: &Invocation) -> String {
    invocation.key.as_ref().map_or_else(|| "\"\"".to_owned(), Value::to_string)
}

/// Parses a number that was stored as text.
fn number(value: &Bytes) -> i64 {
    std::str::from_utf8(value).ok().and_then(|text| text.parse().ok()).unwrap_or_default()
}
