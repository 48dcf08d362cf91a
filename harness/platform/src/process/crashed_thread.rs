//! A copy of what unwinding needs of a thread that is about to die. Reading symbols may take seconds, in which the
//! other threads of the process would run on, so the stack is unwound later.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;

use procfs::process::{MMPermissions, MMapPath, Process};
use stacks::{CodeMapping, Registers, Stack, Unwinder};

const PAGE: usize = 4096;
/// Number of pages that are copied, from that of the stack pointer upwards.
const STACK_PAGES: usize = 64;

#[derive(Debug)]
pub(super) struct CrashedThread {
    program: String,
    signal: i32,
    registers: Registers,
    /// The address of the first byte of `stack`.
    stack_start: u64,
    stack: Vec<u8>,
    code: Vec<CodeMapping>,
    /// The files of `code` by their paths, which may exist only in the node's mount namespace.
    files: BTreeMap<String, File>,
}

impl CrashedThread {
    /// Copies a thread of the process `pid`. The caller must have stopped the thread with ptrace(2).
    pub(super) fn copy(pid: i32, thread: i32, signal: i32) -> Option<CrashedThread> {
        let registers = registers(thread)?;
        let process = Process::new(thread).ok()?;
        let code = Vec::from_iter(process.maps().ok()?.into_iter().filter_map(|map| {
            let MMapPath::Path(path) = &map.pathname else { return None };
            map.perms.contains(MMPermissions::EXECUTE).then(|| CodeMapping {
                addresses: map.address.0..map.address.1,
                offset: map.offset,
                path: path.display().to_string(),
            })
        }));
        // After chroot(2), the paths of a process begin at the root of its mount namespace.
        let root = process.root().ok()?.display().to_string();
        let open = |mapping: &CodeMapping| {
            let path = mapping.path.trim_prefix(&root);
            Some((mapping.path.clone(), File::open(format!("/proc/{thread}/root/{path}")).ok()?))
        };
        let files = code.iter().filter_map(open).collect();
        let memory = process.mem().ok()?;
        let stack_start = registers.rsp - registers.rsp % PAGE as u64;
        let mut stack = vec![0; STACK_PAGES * PAGE];
        for (number, page) in stack.chunks_mut(PAGE).enumerate() {
            // After a stack overflow the first pages are not mapped.
            let _ = memory.read_at(page, stack_start.saturating_add((number * PAGE) as u64));
        }
        let program = Process::new(pid).ok()?.stat().ok()?.comm;
        Some(CrashedThread { program, signal, registers, stack_start, stack, code, files })
    }

    pub(super) fn matches(&self, signal: i32, program: Option<&str>) -> bool {
        signal == self.signal && program.is_none_or(|name| name == self.program)
    }

    pub(super) fn unwind(&self) -> Stack {
        let open = |path: &str| self.files.get(path)?.try_clone().ok();
        let read = |address: u64| {
            let offset = usize::try_from(address.checked_sub(self.stack_start)?).ok()?;
            Some(u64::from_ne_bytes(*self.stack.get(offset..)?.first_chunk()?))
        };
        Stack::new(&Unwinder::default().unwind(self.registers, &self.code, open, read))
    }
}

#[cfg(target_arch = "x86_64")]
fn registers(thread: i32) -> Option<Registers> {
    // SAFETY: a struct of numbers, which the kernel fills.
    let libc::user_regs_struct { rip, rsp, rbp, .. } = unsafe {
        let mut all = std::mem::zeroed::<libc::user_regs_struct>();
        (libc::ptrace(libc::PTRACE_GETREGS, thread, 0, &raw mut all) == 0).then_some(all)?
    };
    Some(Registers { rip, rsp, rbp, is_at_entry: false })
}

#[cfg(not(target_arch = "x86_64"))]
fn registers(_thread: i32) -> Option<Registers> {
    None
}
