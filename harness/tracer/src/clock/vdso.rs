//! Replaces the functions of the vDSO in a process that has just executed a program.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::{ADDRESS, PAGE, functions};
use crate::ptrace::tracee::{Registers, Stop, Tracee, Until, set_arguments};

/// Maximum number of pages of a vDSO.
const PAGES_MAX: usize = 8;
/// Keys of the table in PT_DYNAMIC, and its type (elf(5)).
const PT_DYNAMIC: u32 = 2;
const DT_STRTAB: u64 = 5;
const DT_SYMTAB: u64 = 6;

/// Maps the clock of the node, and lets the functions of the vDSO at `base` jump there. The thread
/// must have stopped at the end of a system call.
pub(crate) fn replace(thread: Tracee, base: u64, clock: &Path) -> io::Result<()> {
    let image = Image::read(thread, base)?;
    let before = thread.registers()?;
    let call = Injection { thread, before, instruction: base + image.find_syscall()? };
    let mut path = clock.as_os_str().as_bytes().to_vec();
    path.push(0);
    let at = (before.rsp - 1024 - path.len() as u64) & !15;
    thread.write(at, &path)?;
    // A signal that came before the program began stays pending.
    let blocked = thread.blocked_signals()?;
    thread.block_signals(u64::MAX)?;
    let file = call.make(libc::SYS_open, [at, libc::O_RDWR as u64, 0, 0, 0, 0])?;
    let protection = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
    let flags = (libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE) as u64;
    call.make(libc::SYS_mmap, [ADDRESS, 2 * PAGE as u64, protection, flags, file, 0])?;
    call.make(libc::SYS_close, [file, 0, 0, 0, 0, 0])?;
    thread.block_signals(blocked)?;
    thread.set_registers(&before)?;
    for (name, offset) in functions::NAMES.into_iter().zip(functions::offsets()) {
        let Some(function) = image.symbol(name) else { continue };
        // movabs rax, target; jmp rax
        let mut jump = [0x48, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xe0];
        jump[2..10].copy_from_slice(&(ADDRESS + PAGE as u64 + offset).to_le_bytes());
        thread.overwrite(base + function, &jump)?;
    }
    Ok(())
}

/// Makes system calls on behalf of a traced thread.
struct Injection {
    thread: Tracee,
    before: Registers,
    /// Address of a `syscall` instruction.
    instruction: u64,
}

impl Injection {
    fn make(&self, call: i64, arguments: [u64; 6]) -> io::Result<u64> {
        let mut registers = self.before;
        registers.rip = self.instruction;
        registers.rax = call as u64;
        registers.orig_rax = u64::MAX;
        set_arguments(&mut registers, arguments);
        self.thread.set_registers(&registers)?;
        // The first stop is at the beginning of the call.
        let mut ends = 0;
        while ends < 2 {
            self.thread.resume(Until::CallEnd, 0)?;
            match self.thread.wait()? {
                Stop::CallEnd => ends += 1,
                Stop::Call => {}
                other => return Err(io::Error::other(format!("{other:?} at a system call"))),
            }
        }
        let result = self.thread.registers()?.rax as i64;
        match result {
            -4095..=-1 => Err(io::Error::from_raw_os_error(result.unsigned_abs() as i32)),
            _ => Ok(result as u64),
        }
    }
}

/// A copy of the vDSO.
struct Image(Vec<u8>);

impl Image {
    fn read(thread: Tracee, base: u64) -> io::Result<Image> {
        let mut bytes = Vec::new();
        for page in 0..PAGES_MAX {
            let mut part = vec![0; PAGE];
            if thread.read(base + (page * PAGE) as u64, &mut part).is_err() {
                break;
            }
            bytes.append(&mut part);
        }
        if bytes.starts_with(b"\x7fELF") {
            Ok(Image(bytes))
        } else {
            Err(io::Error::other("the process has no vDSO"))
        }
    }

    fn find_syscall(&self) -> io::Result<u64> {
        let found = self.0.windows(2).position(|pair| pair == [0x0f, 0x05]);
        found.map(|at| at as u64).ok_or_else(|| io::Error::other("the vDSO makes no system call"))
    }

    fn word(&self, at: u64) -> Option<u64> {
        let at = usize::try_from(at).ok()?;
        Some(u64::from_le_bytes(self.0.get(at..at + 8)?.try_into().ok()?))
    }

    fn half(&self, at: u64) -> Option<u32> {
        let at = usize::try_from(at).ok()?;
        Some(u32::from_le_bytes(self.0.get(at..at + 4)?.try_into().ok()?))
    }

    /// The offset of a function. The symbols lie directly before their names, as the linker lays
    /// them out.
    fn symbol(&self, name: &str) -> Option<u64> {
        let headers = self.word(32)?;
        let count = u64::from(self.half(56)? & 0xffff);
        let mut segments = (0..count).map(|index| headers + index * 56);
        let dynamic = segments.find(|&at| self.half(at) == Some(PT_DYNAMIC))?;
        let table = self.word(dynamic + 8)?;
        let entry = |key| {
            let mut entries =
                (table..).step_by(16).map_while(|at| Some((self.word(at)?, self.word(at + 8)?)));
            entries.by_ref().take_while(|(key, _)| *key != 0).find(|(found, _)| *found == key)
        };
        let (symbols, names) = (entry(DT_SYMTAB)?.1, entry(DT_STRTAB)?.1);
        (symbols..names).step_by(24).find_map(|symbol| {
            let text = usize::try_from(names + u64::from(self.half(symbol)?)).ok()?;
            let text = self.0.get(text..)?.split(|&byte| byte == 0).next()?;
            (OsStr::from_bytes(text) == name).then(|| self.word(symbol + 8))?
        })
    }
}
