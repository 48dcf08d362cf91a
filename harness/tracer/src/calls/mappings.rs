//! Shared mappings of files: mmap(2), mprotect(2) and msync(2).

use std::ops::Range;

use disk::PAGE;
use libc::*;

use crate::disks::SyncTarget;
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};

/// A part of a shared mapping.
#[derive(Debug, PartialEq, Eq)]
struct SharedPart {
    device: u64,
    file: u64,
    /// Offsets in the file.
    range: Range<u64>,
}

/// Reads a line of `/proc/PID/maps`; none unless its mapping is shared and overlaps `addresses`.
fn shared_part(line: &str, addresses: &Range<u64>) -> Option<SharedPart> {
    let hex = |text| u64::from_str_radix(text, 16).ok();
    let mut words = line.split(' ');
    let (start, end) = words.next()?.split_once('-')?;
    let (start, end) = (hex(start)?, hex(end)?);
    let overlap = start.max(addresses.start)..end.min(addresses.end);
    if overlap.is_empty() || !words.next()?.ends_with('s') {
        return None;
    }
    let offset = hex(words.next()?)?;
    let (major, minor) = words.next()?.split_once(':')?;
    Some(SharedPart {
        device: makedev(hex(major)? as u32, hex(minor)? as u32),
        file: words.next()?.parse().ok()?,
        range: offset + (overlap.start - start)..offset + (overlap.end - start),
    })
}

impl World {
    /// The shared mappings in the memory that the first two arguments of the current call name.
    fn shared_parts(&self, id: Id) -> Result<Vec<SharedPart>, Trouble> {
        let (tracee, [address, length, ..]) = self.call_of(id)?;
        let addresses = address..address.saturating_add(length);
        let maps = self.enclosure.read_proc_file(tracee.0, "maps")?;
        let maps = String::from_utf8_lossy(&maps);
        Ok(maps.lines().filter_map(|line| shared_part(line, &addresses)).collect())
    }

    /// mmap(2).
    pub(super) fn note_mapping(&mut self, id: Id) -> Result<(), Trouble> {
        let (_, [_, _, protection, flags, descriptor, _]) = self.call_of(id)?;
        if flags as i32 & (MAP_SHARED | MAP_ANONYMOUS) != MAP_SHARED {
            return Ok(());
        }
        let open = self.writable_file(id, descriptor)?;
        let Some(file) = open.as_ref().and_then(|open| open.on_disk.as_ref()) else {
            return Ok(());
        };
        let disk = self.disks.get(file.node)?;
        if protection as i32 & PROT_WRITE == 0 {
            disk.map_for_reading(&file.inode);
            return Ok(());
        }
        Ok(disk.map_for_writing(&file.inode)?)
    }

    /// mprotect(2).
    pub(super) fn note_protection(&mut self, id: Id) -> Result<(), Trouble> {
        let (_, [_, _, protection, ..]) = self.call_of(id)?;
        if protection as i32 & PROT_WRITE == 0 || !self.disks.has_mappings_for_reading() {
            return Ok(());
        }
        for part in self.shared_parts(id)? {
            if let Some(node) = self.disks.node_of(part.device) {
                self.disks.get(node)?.mark_mapping_writable(part.file)?;
            }
        }
        Ok(())
    }

    /// msync(2). Without MS_SYNC it does nothing on Linux.
    pub(super) fn sync_mappings(&mut self, id: Id) -> Result<Option<Action>, Trouble> {
        let (_, [address, _, flags, ..]) = self.call_of(id)?;
        if flags as i32 & !MS_INVALIDATE != MS_SYNC || !address.is_multiple_of(PAGE) {
            return Ok(None);
        }
        let parts = self.shared_parts(id)?;
        if parts.is_empty() {
            return Ok(None);
        }
        let node = parts.iter().find_map(|part| self.disks.node_of(part.device));
        let on_disk = parts.into_iter().filter(|part| self.disks.node_of(part.device) == node);
        let targets = on_disk.map(|part| SyncTarget::Range(part.file, part.range)).collect();
        let syncing = self.begin_sync(id, node.map(|node| (node, targets)), None)?;
        self.wait_for_sync(id, syncing, 0).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_become_offsets_in_the_file() {
        let line = "7000-a000 rw-s 00002000 00:2f 12    /mnt/run/nodes/n1/disk/data/a b";
        let expected = SharedPart { device: makedev(0, 47), file: 12, range: 0x3000..0x5000 };
        assert_eq!(shared_part(line, &(0x8000..0xf000)), Some(expected));
        assert_eq!(shared_part(line, &(0xa000..0xf000)), None);
        assert_eq!(shared_part(&line.replace("rw-s", "rw-p"), &(0x8000..0xf000)), None);
    }
}
