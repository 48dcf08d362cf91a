//! The order of versions that the database gave, as a fourth part of the steps: `["w", "x", 3, 17]`.
//!
//! Of two writes to a key, that with the lower number came first. Writes without a number have no
//! place in this order.

use super::sources::{Source, Sources, value};
use crate::isolation::findings::Findings;
use crate::isolation::graph::{Edges, RW, WW};
use crate::isolation::kind::Kind;
use crate::isolation::meter::{Meter, Stop};
use crate::isolation::transactions::{Transactions, Versioned, external_reads};
use crate::isolation::words;

/// The writes with a known version: key, version, and position in the list of writes, in this order.
pub(in crate::isolation) struct Versions(Vec<(u32, i64, u32)>);

impl Versions {
    /// Sorts the versions, and reports contradictions: a write with two versions, or two
    /// transactions with the same one.
    pub(in crate::isolation) fn new(
        transactions: &Transactions<'_>,
        sources: &Sources,
        findings: &mut Findings,
        meter: &mut Meter<'_>,
    ) -> Result<Self, Stop> {
        let mut known: Vec<(u32, i64, u32, u32)> = Vec::new();
        for &Versioned { key, value, version, transaction } in &transactions.versions {
            if let Source::Write(write) = sources.of(key, value) {
                known.push((key, version, write, transaction));
            }
            meter.step(|| known.len() * 24)?;
        }
        known.sort_unstable();
        known.dedup_by_key(|&mut (key, version, write, _)| (key, version, write));
        let writer = |write: u32| sources.writes.list[write as usize].writer;
        for pair in known.windows(2) {
            let [(key, version, first, one), (other_key, other_version, second, other)] = *pair
            else {
                continue;
            };
            if (key, version) == (other_key, other_version) && writer(first) != writer(second) {
                let text = |write: u32| {
                    words::format_unquoted(value(
                        transactions,
                        sources.writes.list[write as usize].value,
                    ))
                };
                contradiction(transactions, key, [one, other], findings, |key| {
                    format!(
                        "{key} = {} and {key} = {} have the same version, {version}.",
                        text(first),
                        text(second)
                    )
                });
            }
        }
        let mut by_write = known.clone();
        by_write.sort_unstable_by_key(|&(_, version, write, _)| (write, version));
        for pair in by_write.windows(2) {
            let [(key, version, write, one), (_, other_version, other_write, other)] = *pair else {
                continue;
            };
            if write == other_write {
                let text = value(transactions, sources.writes.list[write as usize].value);
                contradiction(transactions, key, [one, other], findings, |key| {
                    format!(
                        "{key} = {} has two versions, {version} and {other_version}, although it was \
                        written once.",
                        words::format_unquoted(text)
                    )
                });
            }
        }
        Ok(Self(known.into_iter().map(|(key, version, write, _)| (key, version, write)).collect()))
    }

    /// Adds the dependencies that follow from the order of versions.
    pub(in crate::isolation) fn dependencies(
        &self,
        transactions: &Transactions<'_>,
        sources: &Sources,
        edges: &mut Edges,
        meter: &mut Meter<'_>,
    ) -> Result<(), Stop> {
        if self.0.is_empty() {
            return Ok(());
        }
        // Readers of each write, sorted by write.
        let mut readers: Vec<(u32, u32)> = Vec::new();
        for reader in transactions.all() {
            for read in external_reads(transactions.steps(reader)) {
                if let Source::Write(write) = sources.of(read.key, read.value) {
                    readers.push((write, reader));
                }
            }
            meter.step(|| (edges.list.len() * 2 + readers.len()) * 8)?;
        }
        readers.sort_unstable();
        let writer = |write: u32| sources.writes.list[write as usize].writer;
        for pair in self.0.windows(2) {
            let [(key, version, write), (next_key, next_version, next)] = *pair else { continue };
            if key != next_key || version == next_version || write == next {
                continue;
            }
            edges.add(writer(write), writer(next), WW, next);
            let from = readers.partition_point(|&(read, _)| read < write);
            for &(_, reader) in readers[from..].iter().take_while(|&&(read, _)| read == write) {
                edges.add(reader, writer(next), RW, next);
            }
            meter.step(|| edges.list.len() * 16)?;
        }
        Ok(())
    }
}

fn contradiction(
    transactions: &Transactions<'_>,
    key: u32,
    of: [u32; 2],
    findings: &mut Findings,
    tell: impl FnOnce(&str) -> String,
) {
    findings.add(Kind::IncompatibleOrder, || {
        let name = words::format_unquoted(&transactions.keys[key as usize]);
        let lines = vec![
            tell(&name),
            "So the versions of the database do not form a consistent order.".to_owned(),
        ];
        words::anomaly(transactions, Kind::IncompatibleOrder, &[key], &of, vec![], lines)
    });
}
