//! The file `promises`: the facts that a node must still know when its journal is damaged or gone.
//! It lies outside of the journal's directory.
//!
//! ```text
//! byte    0  a record without payload: the last sequence number that was synced
//! byte 4096  a record with the live segments, and each group's first configuration, term, vote and
//!            mark of repair
//! ```
//!
//! The first record is written after every sync of the journal and is not synced itself. It may be
//! out of date, but it is never ahead, so it proves damage where a trailer leaves doubt.
//!
//! The second record is overwritten and synced when its content changes: after the journal's sync,
//! and before the change is acknowledged. A power loss may tear it, but then the journal is whole
//! and the next start writes it again.

use std::cell::RefCell;
use std::collections::BTreeMap;

use protobuf::Message;
use raft::eraftpb::{ConfState, HardState};

use crate::log_store::LogStoreError;
use crate::types::GroupId;

use super::files::{FileSystem, Slot};
use super::groups::{GroupLog, Segments};
use super::item::{self, Item, Items};
use super::lost_end::{LostEnd, LostEnds};
use super::record::{self, HEADER_BYTES, Header, Kind};

pub(super) const FILE: &str = "promises";
/// The offset of the second record: on another page than the first.
const PAGE_BYTES: usize = 4096;

/// Marks a segment's item as having the seed of its file. Earlier releases write a sequence number in
/// that place, and only check that it is not too large.
const HAS_SEED: u64 = 1 << 56;

/// The content of the `promises` file: a second copy of the facts that must survive the loss of the journal.
#[derive(Debug, Default)]
pub(super) struct PromiseRecord {
    /// The newest segment that was synced.
    pub(super) segment: u64,
    /// All records up to this sequence number were synced.
    pub(super) durable: u64,
    /// Files were reused relying on the records up to this sequence number. A journal that ends earlier may show
    /// entries that those files had replaced.
    pub(super) freed: u64,
    /// The segments that were not freed.
    pub(super) live: Vec<u64>,
    /// The random seed of each synced segment's file, which tells it from the files of other logs.
    pub(super) seeds: BTreeMap<u64, u32>,
    /// The first configuration and the hard state of each group, without its commit index.
    pub(super) groups: BTreeMap<GroupId, (ConfState, HardState)>,
    pub(super) lost_ends: LostEnds,
}

/// The open `promises` file.
pub(super) struct PromiseFile {
    slot: Slot,
    /// The term and the vote of each group at the last sync.
    synced_votes: RefCell<BTreeMap<GroupId, (u64, u64)>>,
}

impl PromiseFile {
    /// Opens the file in this directory, and creates it if it is missing.
    pub(super) fn open(directory: &dyn FileSystem) -> Result<PromiseFile, LogStoreError> {
        let slot = Slot::open_or_create(directory, FILE)?;
        slot.assert_synced("the promises are opened");
        Ok(PromiseFile { slot, synced_votes: RefCell::default() })
    }

    /// The term and the vote of a group that a power loss would leave in the file.
    pub(super) fn synced_vote(&self, group: GroupId) -> (u64, u64) {
        self.synced_votes.borrow().get(&group).copied().unwrap_or_default()
    }

    /// Is the second record readable?
    pub(super) fn is_intact(&self) -> Result<bool, LogStoreError> {
        let mut bytes = Vec::new();
        self.slot
            .reopen_uncached()
            .ok()
            .flatten()
            .as_ref()
            .unwrap_or(&self.slot)
            .read_all(&mut bytes)?;
        Ok(record::decode(&bytes, PAGE_BYTES, self.slot.seed).is_some())
    }

    /// Records that the journal is synced up to this sequence number, in the file `newest`.
    pub(super) fn note_durable(&self, sequence: u64, newest: &Slot) -> Result<(), LogStoreError> {
        newest.assert_synced("a record is noted as durable");
        let mut buffer = Vec::with_capacity(HEADER_BYTES);
        record::begin(&mut buffer);
        let header = Header { kind: Kind::End, number: 0, sequence, durable: sequence };
        record::finish(&mut buffer, 0, header, self.slot.seed);
        self.slot.write(&buffer, 0)
    }

    /// Replaces the second record. The header has the segment, and `freed` as its sequence number.
    pub(super) fn write(
        &self,
        header: Header,
        segments: &Segments,
        groups: &BTreeMap<GroupId, GroupLog>,
        lost_ends: &LostEnds,
        sync: bool,
    ) -> Result<(), LogStoreError> {
        let mut buffer = Vec::with_capacity(PAGE_BYTES);
        record::begin(&mut buffer);
        for (number, segment) in &segments.0 {
            item::encode_segment(&mut buffer, *number, HAS_SEED | u64::from(segment.slot.seed));
        }
        for (group, log) in groups {
            let Some(configuration) = &log.configuration else { continue };
            item::encode_configuration(&mut buffer, *group, configuration);
            let mut hard_state = HardState { commit: 0, ..log.hard_state.clone() };
            if let Some(lost) = lost_ends.get(group) {
                lost.add_to(&mut hard_state);
            }
            item::encode_hard_state(&mut buffer, *group, &hard_state);
        }
        record::finish(&mut buffer, 0, header, self.slot.seed);
        self.slot.write(&buffer, PAGE_BYTES as u64)?;
        if sync {
            self.slot.sync()?;
        }
        if self.slot.unsynced_bytes() == 0 {
            self.synced_votes.replace(groups.iter().map(|(id, log)| (*id, log.vote())).collect());
        }
        Ok(())
    }
}

impl PromiseRecord {
    /// Reads the file in this directory. None if it is missing, torn or damaged.
    pub(super) fn read(directory: &dyn FileSystem) -> Result<Option<PromiseRecord>, LogStoreError> {
        let Some(slot) = Slot::open_if_there(directory, FILE)? else { return Ok(None) };
        let mut bytes = Vec::new();
        slot.read_all(&mut bytes)?;
        let Some(second) = record::decode(&bytes, PAGE_BYTES, slot.seed) else { return Ok(None) };
        let noted = record::decode(&bytes, 0, slot.seed).map_or(0, |first| first.header.sequence);
        let Header { number: segment, sequence: freed, durable, kind: _ } = second.header;
        let mut groups: BTreeMap<GroupId, (ConfState, HardState)> = BTreeMap::new();
        let mut lost_ends = LostEnds::new();
        let mut live = Vec::new();
        let mut seeds = BTreeMap::new();
        for item in Items::new(&bytes, second.payload) {
            match item {
                Ok(Item::Segment { number, end }) => {
                    live.push(number);
                    if end & HAS_SEED != 0 && number <= segment {
                        seeds.insert(number, end as u32);
                    }
                }
                Ok(Item::Configuration { group, configuration }) => {
                    groups.entry(group).or_default().0 = configuration;
                }
                Ok(Item::HardState { group, mut hard_state }) => {
                    lost_ends.extend(LostEnd::take_from(&mut hard_state).map(|lost| (group, lost)));
                    groups.entry(group).or_default().1 = hard_state;
                }
                Ok(_) | Err(_) => return Ok(None),
            }
        }
        Ok(Some(PromiseRecord {
            segment,
            durable: durable.max(noted),
            freed,
            live,
            seeds,
            groups,
            lost_ends,
        }))
    }
}

/// Do two hard states differ in more than their commit index?
pub(super) fn promises_differ(one: &HardState, other: &HardState) -> bool {
    (one.term, one.vote) != (other.term, other.vote)
        || one.get_unknown_fields() != other.get_unknown_fields()
}
