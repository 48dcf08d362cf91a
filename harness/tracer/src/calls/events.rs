//! Recognises the events of nodes in their system calls. A sync is recorded when it begins.

use std::os::fd::{AsFd, AsRawFd};
use std::path::{Path, PathBuf};

use libc::*;
use nix::fcntl::readlinkat;

use super::memory::{Message, read_address, read_bytes};
use crate::WorldError;
use crate::api::places::{NODES, REMOVED_FILES};
use crate::disks::OpenFile;
use crate::enclosure::roots;
use crate::events::Kind;
use crate::faults::triggered_faults::Occurrence;
use crate::network::addresses;
use crate::tracer::files::Opened;
use crate::tracer::tables::{self, Id};
use crate::tracer::world::{Trouble, World};

/// Maximum number of bytes inspected in each buffer of a write to a log.
const LOGGED_MAX: u64 = 64 << 10;

/// The path below the data of a node, or else the whole path.
fn shown(path: &Path) -> String {
    let Ok(below) = path.strip_prefix(NODES) else {
        return roots::as_inside(path).display().to_string();
    };
    let own: PathBuf = below.components().skip(1).collect();
    if own.starts_with(REMOVED_FILES) {
        return "a removed file".to_owned();
    }
    if own.starts_with("tmp") {
        return format!("/{}", own.display());
    }
    let data = ["disk/data", "data"].iter().find_map(|data| own.strip_prefix(data).ok());
    match data.unwrap_or(&own).display().to_string() {
        empty if empty.is_empty() => ".".to_owned(),
        name => name,
    }
}

impl World {
    /// Notes the events of a thread's current call. Returns whether the call must wait, or its thread
    /// is gone, because a triggered fault came first.
    pub(crate) fn observe_call(&mut self, id: Id) -> Result<bool, WorldError> {
        if !self.needs_events(|_| true) {
            return Ok(false);
        }
        let Some(thread) = self.threads.get_mut(&id) else { return Ok(false) };
        // The same call may be looked at several times.
        if thread.node == 0 || std::mem::replace(&mut thread.is_counted, true) {
            return Ok(false);
        }
        let node = thread.node;
        if self.process_of(id).is_ok_and(|process| process.is_launcher) {
            return Ok(self.triggered_faults.is_blocking_thread(node, id));
        }
        // The kernel reports bad arguments.
        for (kind, name) in self.events_of_call(id).unwrap_or_default() {
            if let Some(fault) = self.observe(Occurrence { node, thread: Some(id), kind, name })? {
                self.triggered_faults.fire_after_call(fault, id);
            }
            if !self.threads.contains_key(&id) {
                return Ok(true);
            }
        }
        Ok(self.triggered_faults.is_blocking_thread(node, id))
    }

    fn events_of_call(&mut self, id: Id) -> Result<Vec<(Kind, String)>, Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let number = self.caller(id)?.number;
        if !matches!(number, SYS_write | SYS_writev | SYS_sendto | SYS_sendmsg | SYS_sendmmsg) {
            let event = self.file_event(id, number, arguments);
            return Ok(Vec::from_iter(event.map(|(kind, path)| (kind, shown(&path)))));
        }
        let node = self.node_of(id);
        let descriptor = arguments[0] as i32;
        let Some(known) = self.describe(id, descriptor)? else { return Ok(Vec::new()) };
        let message = || Message::of_call(tracee, number, arguments, 0);
        let receiver = match (known.kind, known.opened) {
            (_, Opened::File(file) | Opened::Pipe(file)) if self.observing.is_log(node, file) => {
                let mut lines = Vec::new();
                for (address, length) in message()?.buffers {
                    let bytes = read_bytes(tracee, (address, length.min(LOGGED_MAX)))?;
                    lines.extend(self.observing.take_complete_lines(node, &bytes));
                }
                return Ok(lines.into_iter().map(|line| (Kind::Log, line)).collect());
            }
            _ if !self.needs_events(Kind::is_of_socket) => None,
            (tables::Kind::Tcp(_), _) => self
                .network
                .peer_node(self.process_of(id)?.duplicate_descriptor(descriptor)?.as_fd()),
            (tables::Kind::Datagram(key), _) => {
                let to = match message()?.address {
                    (0, _) => self.network.socket(key)?.peer,
                    (at, length) => {
                        let family = self.network.socket(key)?.family;
                        addresses::decode(family, &read_address(tracee, at, length)?).ok()
                    }
                };
                to.and_then(|to| addresses::node_at(node, to.ip()))
            }
            _ => None,
        };
        Ok(Vec::from_iter(receiver.filter(|receiver| *receiver != node).map(|receiver| {
            match receiver {
                0 => (Kind::Answer, String::new()),
                _ => (Kind::Message, format!("n{receiver}")),
            }
        })))
    }

    /// Notes a sync that is about to begin. Returns the triggered fault that must follow its end.
    pub(super) fn observe_sync(
        &mut self,
        id: Id,
        open: Option<&OpenFile>,
    ) -> Result<Option<usize>, WorldError> {
        if !self.needs_events(|kind| kind == Kind::Sync) {
            return Ok(None);
        }
        let path = open.and_then(|open| {
            let link = format!("self/fd/{}", open.descriptor.as_raw_fd());
            readlinkat(&self.enclosure.proc, link.as_str()).ok()
        });
        let name = path.map(|path| shown(&self.behind_link(id, path.into()))).unwrap_or_default();
        self.observe(Occurrence {
            node: self.node_of(id),
            thread: Some(id),
            kind: Kind::Sync,
            name,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_the_same_name_with_and_without_a_disk_that_can_fail() {
        let names = ["n1/disk/data/wal/a", "n2/data/wal/a", "n1/data", "n1/config"];
        let names = names.map(|name| shown(&Path::new(NODES).join(name)));
        assert_eq!(names, ["wal/a", "wal/a", ".", "config"]);
        assert_eq!(shown(&crate::api::places::removed_files(2).join("7")), "a removed file");
        assert_eq!(shown("/tmp/a".as_ref()), "/tmp/a");
        assert_eq!(shown(&Path::new(NODES).join("n1/tmp/a")), "/tmp/a");
    }
}
