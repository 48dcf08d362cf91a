//! Transactions.

use bytes::Bytes;
use prost::Message as _;
use proto::kv::{
    self, TxnAppend, TxnDelete, TxnGet, TxnPut, TxnRequest, TxnResponse, TxnResult, comparison,
    txn_operation,
};
use server_core::command::{
    Append, Command, Comparison, Delete, LogCommand, Operand, Put, Relation, Txn, TxnOperation,
    TxnStep,
};
use server_core::shard::Shards;
use server_core::state_machine::txn_read_bytes;
use server_core::types::GroupId;

use super::{ApiConfig, Operation, Refusal, ReplyContext, ServedBy, check, to_wire, write};
use crate::config::Limits;
use crate::driver::{Answered, Ask};

impl Operation for TxnRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        let operations = self.compare.len() + self.then.len() + self.otherwise.len();
        check::at_most("txn-operations", operations, limits.txn_operations_max)?;
        let mut bytes = 0;
        for comparison in &self.compare {
            bytes += check_comparison(comparison, limits)?;
        }
        for operation in self.then.iter().chain(&self.otherwise) {
            bytes += check_operation(operation, limits)?;
        }
        check::at_most("txn-bytes", bytes, limits.txn_bytes_max)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        let operations = || self.then.iter().chain(&self.otherwise);
        let compared = self.compare.iter().map(|comparison| &comparison.key);
        let keys = compared.chain(operations().filter_map(key));
        let group = shards.group_of_all(keys.map(|key| &key[..]))?;
        let lease = operations().map(lease).max().unwrap_or(0);
        check::group_with_lease(group, lease, shards)
    }

    fn ask(&self, config: &ApiConfig) -> Result<Ask, Refusal> {
        let value_bytes_max = config.limits.value_bytes_max as u64;
        let steps = |operations: &[kv::TxnOperation]| -> Result<Vec<TxnOperation>, Refusal> {
            operations.iter().map(|operation| step(operation, value_bytes_max)).collect()
        };
        let compare = self.compare.iter().map(condition).collect::<Result<_, _>>()?;
        let txn = Txn { compare, then: steps(&self.then)?, otherwise: steps(&self.otherwise)? };
        let read_bytes_max = read_bytes_max(&txn, &config.limits);
        let command = write::in_session(self.context, Command::Txn(txn));
        Ok(Ask::Write(LogCommand { read_bytes_max, ..command }))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<TxnResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        let performed = if applied.held { &self.then } else { &self.otherwise };
        let results = performed.iter().zip(applied.outcome.results).map(|(operation, result)| {
            let found = key(operation).and_then(|key| to_wire(key, result.found));
            TxnResult { found }
        });
        let response =
            TxnResponse { header: applied.header, held: applied.held, results: results.collect() };
        let (bytes, max) = (response.encoded_len(), reply_context.config.limits.reply_bytes_max);
        if bytes > max {
            // The values grew after the dry run, and the entry had no limit. So the transaction was performed.
            let refusal = Refusal::over_limit("reply-bytes", max as u64, bytes as u64);
            return Err(Refusal { indefinite: true, ..refusal });
        }
        Ok(response)
    }
}

/// The limit for the bytes that a transaction reads. It is 0 if the transaction is too short to reach the limit,
/// which saves its dry run.
fn read_bytes_max(txn: &Txn, limits: &Limits) -> u64 {
    let reads = txn.compare.len().max(txn.then.len()).max(txn.otherwise.len());
    // The stored values may be from before the limit was lowered.
    let value_bytes = limits.value_bytes_max.max(Limits::STANDARD.value_bytes_max);
    let record_bytes = reads.saturating_mul(limits.key_bytes_max.saturating_add(value_bytes));
    let may_exceed = txn_read_bytes(reads, record_bytes) > limits.reply_bytes_max;
    if may_exceed { limits.reply_bytes_max as u64 } else { 0 }
}

fn incomplete(what: &str) -> Refusal {
    check::invalid(format!("{what} of the transaction is not complete"))
}

fn check_comparison(comparison: &kv::Comparison, limits: &Limits) -> Result<usize, Refusal> {
    check::check_key(&comparison.key, limits)?;
    if kv::Relation::try_from(comparison.relation).is_err() {
        let relation = comparison.relation;
        return Err(check::invalid(format!("relation {relation} does not exist")));
    }
    let value = match &comparison.right {
        None => return Err(incomplete("a comparison")),
        Some(comparison::Right::Value(value)) => value.len(),
        Some(comparison::Right::Revision(_) | comparison::Right::Version(_)) => 0,
    };
    Ok(comparison.key.len() + value)
}

fn check_operation(operation: &kv::TxnOperation, limits: &Limits) -> Result<usize, Refusal> {
    use txn_operation::Operation;
    let key = key(operation).ok_or_else(|| incomplete("an operation"))?;
    check::check_key(key, limits)?;
    let empty = Bytes::new();
    let value = match &operation.operation {
        Some(Operation::Put(put)) => &put.value,
        Some(Operation::Append(append)) => &append.suffix,
        Some(Operation::Get(_) | Operation::Delete(_)) | None => &empty,
    };
    check::check_value(value, limits)?;
    Ok(key.len() + value.len())
}

fn key(operation: &kv::TxnOperation) -> Option<&Bytes> {
    use txn_operation::Operation;
    match operation.operation.as_ref()? {
        Operation::Get(get) => Some(&get.key),
        Operation::Put(put) => Some(&put.key),
        Operation::Delete(delete) => Some(&delete.key),
        Operation::Append(append) => Some(&append.key),
    }
}

/// The lease in an operation, or 0.
fn lease(operation: &kv::TxnOperation) -> u64 {
    match &operation.operation {
        Some(txn_operation::Operation::Put(put)) => put.lease,
        _ => 0,
    }
}

fn condition(comparison: &kv::Comparison) -> Result<Comparison, Refusal> {
    let relation = match comparison.relation() {
        kv::Relation::Equal => Relation::Equal,
        kv::Relation::NotEqual => Relation::NotEqual,
        kv::Relation::Less => Relation::Less,
        kv::Relation::Greater => Relation::Greater,
    };
    let right = match comparison.right.as_ref().ok_or_else(|| incomplete("a comparison"))? {
        comparison::Right::Value(value) => Operand::Value(value.clone()),
        comparison::Right::Revision(revision) => Operand::Revision(*revision),
        comparison::Right::Version(version) => Operand::Version(*version),
    };
    let key = comparison.key.clone();
    Ok(Comparison { key, relation: relation.into(), right: Some(right) })
}

fn step(operation: &kv::TxnOperation, value_bytes_max: u64) -> Result<TxnOperation, Refusal> {
    use txn_operation::Operation;
    let operation = operation.operation.clone().ok_or_else(|| incomplete("an operation"))?;
    let step = match operation {
        Operation::Get(TxnGet { key }) => TxnStep::Get(key),
        Operation::Put(TxnPut { key, value, lease }) => TxnStep::Put(Put { key, value, lease }),
        Operation::Delete(TxnDelete { key }) => TxnStep::Delete(Delete { key }),
        Operation::Append(TxnAppend { key, suffix }) => {
            TxnStep::Append(Append { key, suffix, value_bytes_max })
        }
    };
    Ok(TxnOperation { step: Some(step) })
}
