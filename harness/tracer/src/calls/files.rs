//! System calls on files. Results that differ between hosts or runs are replaced.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use libc::*;

use super::{answer, perform};
use crate::api::places::{ROOT, STAND_IN, host_name};
use crate::enclosure::roots::is_of_proc;
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};

/// The area below the stack pointer that a function may use (System V ABI).
const RED_ZONE: u64 = 128;
/// The length to which the status of a process is padded.
const STATUS_BYTES: usize = 900;

/// The file that a thread opens instead of another one. It is removed at the end of the call.
pub(super) fn stand_in_file(id: Id) -> PathBuf {
    Path::new(ROOT).join(format!("{STAND_IN}{id}"))
}

impl World {
    /// open(2) and openat(2): some files are replaced by others.
    pub(super) fn open(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let path = self.named_path(id).filter(|path| is_of_proc(path));
        let Some(path) = path.map(Path::to_owned) else { return perform() };
        let Some(mut content) = self.substitute_content(id, &path)? else { return perform() };
        // It has the ids of the user. Its length decides the number of reads.
        if self.fixed_places.is_some() && path.ends_with("status") {
            let missing = STATUS_BYTES.saturating_sub(content.len());
            content += &format!("Padding:\t{}\n", "0".repeat(missing));
        } else {
            self.record_call_data(id, content.as_bytes());
        }
        let file = stand_in_file(id);
        fs::write(&file, &content)?;
        self.files.calls.entry(id).and_modify(|call| call.has_stand_in = true);
        let file = [file.as_os_str().as_bytes(), &[0]].concat();
        // The path is lent to the program below its stack until the end of the call.
        let (tracee, mut arguments) = self.call_of(id)?;
        let at = self.caller(id)?.call.rsp - RED_ZONE - file.len() as u64;
        let mut before = vec![0; file.len()];
        tracee.read(at, &mut before)?;
        tracee.write(at, &file)?;
        arguments[usize::from(number == SYS_openat)] = at;
        self.rewrite(id, number, arguments)?;
        if let Some(thread) = self.threads.get_mut(&id) {
            thread.borrowed = Some((at, before));
        }
        perform()
    }

    /// Emulates fallocate(2) without using the memory that it would take.
    pub(super) fn fallocate(&mut self, id: Id) -> Result<Action, Trouble> {
        let (_, [descriptor, mode, offset, length, ..]) = self.call_of(id)?;
        let mode = mode as i32;
        if mode & !FALLOC_FL_KEEP_SIZE != 0 {
            return perform();
        }
        if mode == 0 {
            let file =
                fs::File::from(self.process_of(id)?.duplicate_descriptor(descriptor as i32)?);
            let size = file.metadata()?.len();
            if offset + length > size {
                file.set_len(offset + length)?;
            }
        }
        answer(0)
    }

    /// Replaces host-specific information in the result of a call.
    pub(super) fn hide_machine(&mut self, id: Id, number: i64, result: i64) -> Result<(), Trouble> {
        let (tracee, [first, second, third, _, fifth, _]) = self.call_of(id)?;
        match number {
            SYS_stat | SYS_lstat | SYS_fstat => self.hide_status(id, second),
            SYS_newfstatat => self.hide_status(id, third),
            SYS_statx => self.hide_extended_status(id, fifth),
            SYS_getdents64 => self.hide_entries(id, result),
            SYS_statfs | SYS_fstatfs => self.hide_file_system(id, second),
            _ => {
                // The second of the fields of 65 bytes is the host name.
                let mut name = host_name(self.node_of(id)).into_bytes();
                name.resize(65, 0);
                Ok(tracee.write(first + 65, &name)?)
            }
        }
    }
}
