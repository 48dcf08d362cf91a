//! Finds the frames on the stack of a thread, from unwind tables and frame pointers.

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use framehop::x86_64::{CacheX86_64, UnwindRegsX86_64, UnwinderX86_64};
use framehop::{ExplicitModuleSectionInfo, Module};
use object::read::elf::ElfFile64;
use object::{Endianness, Object, ObjectSection, ReadCache};

use crate::Frame;
use crate::functions::{self, Symbol};

/// Maximum number of frames that are unwound.
const FRAMES_MAX: usize = 128;
/// A thread below this address has called a null pointer.
const FIRST_PAGE_END: u64 = 4096;

type Sections = ExplicitModuleSectionInfo<Rc<[u8]>>;

/// A part of a file that a process has mapped for execution.
#[derive(Debug)]
pub struct CodeMapping {
    /// The addresses in the process.
    pub addresses: Range<u64>,
    /// The file offset of the first address.
    pub offset: u64,
    /// The path of the file.
    pub path: String,
}

/// The registers from which a stack is unwound.
#[derive(Debug, Clone, Copy)]
pub struct Registers {
    /// The instruction pointer.
    pub rip: u64,
    /// The stack pointer.
    pub rsp: u64,
    /// The frame pointer.
    pub rbp: u64,
    /// Whether the thread is at the first instruction of a function, which has no frame yet.
    pub is_at_entry: bool,
}

/// A program or library.
#[derive(Default)]
struct Program {
    /// Sorted by offset.
    symbols: Vec<Symbol>,
    sections: Sections,
    /// The virtual address of the code in the ELF file, minus its file offset.
    shift: u64,
}

impl Program {
    fn read(file: File) -> Option<Program> {
        let data = ReadCache::new(file);
        let file = ElfFile64::<Endianness, _>::parse(&data).ok()?;
        let text = file.section_by_name(".text")?;
        // Go has frame pointers, and unwind tables for its parts in C only.
        let is_go = functions::GO_SECTIONS.iter().any(|name| file.section_by_name(name).is_some());
        let section = |name| file.section_by_name(name).filter(|_| !is_go);
        let range =
            |name| section(name).map(|found| found.address()..found.address() + found.size());
        let bytes = |name| section(name)?.data().ok().map(Rc::from);
        let sections = Sections {
            text_svma: range(".text"),
            got_svma: range(".got"),
            eh_frame_svma: range(".eh_frame"),
            eh_frame: bytes(".eh_frame"),
            eh_frame_hdr_svma: range(".eh_frame_hdr"),
            eh_frame_hdr: bytes(".eh_frame_hdr"),
            ..Sections::default()
        };
        let shift = text.address().wrapping_sub(text.file_range()?.0);
        let mut symbols = functions::symbols(&file);
        symbols.retain(|symbol| symbol.size > 0);
        symbols.sort_unstable();
        Some(Program { symbols, sections, shift })
    }

    fn function_at(&self, offset: u64) -> Option<String> {
        let before = self.symbols.partition_point(|symbol| symbol.offset <= offset);
        let symbol = self.symbols[..before].last()?;
        // A stripped file has only its exported names, so the nearest may be that of another function.
        (offset - symbol.offset < symbol.size).then(|| functions::demangle(&symbol.name))
    }
}

/// Unwinds stacks, and keeps the programs that it has read.
#[derive(Default)]
pub struct Unwinder {
    programs: BTreeMap<String, Program>,
}

impl Unwinder {
    /// The frames of a stopped thread, the innermost first. Code that is in no file is left out. `open` opens the
    /// file of a mapping, and `read` reads a word of the thread's stack.
    pub fn unwind(
        &mut self,
        registers: Registers,
        code: &[CodeMapping],
        open: impl Fn(&str) -> Option<File>,
        read: impl Fn(u64) -> Option<u64>,
    ) -> Vec<Frame> {
        let mut unwinder = UnwinderX86_64::<Rc<[u8]>>::new();
        for CodeMapping { addresses, offset, path } in code {
            let read = || open(path).and_then(Program::read).unwrap_or_default();
            let program = self.programs.entry(path.clone()).or_insert_with(read);
            let base = addresses.start.wrapping_sub(*offset).wrapping_sub(program.shift);
            let sections = program.sections.clone();
            unwinder.add_module(Module::new(String::new(), addresses.clone(), base, sections));
        }
        let Registers { mut rip, mut rsp, rbp, is_at_entry } = registers;
        let mut addresses = Vec::new();
        if is_at_entry || rip < FIRST_PAGE_END {
            addresses.push(rip);
            rip = read(rsp).unwrap_or(0).saturating_sub(1);
            rsp = rsp.wrapping_add(8);
        }
        let mut read = |address| read(address).ok_or(());
        let mut cache = CacheX86_64::new();
        let start = UnwindRegsX86_64::new(rip, rsp, rbp);
        let mut frames = unwinder.iter_frames(rip, start, &mut cache, &mut read);
        let frames = std::iter::from_fn(|| frames.next().ok().flatten());
        addresses.extend(frames.take(FRAMES_MAX).map(|frame| frame.address_for_lookup()));
        addresses.into_iter().filter_map(|address| self.frame_at(address, code)).collect()
    }

    fn frame_at(&self, address: u64, code: &[CodeMapping]) -> Option<Frame> {
        let mapping = code.iter().find(|mapping| mapping.addresses.contains(&address))?;
        let program = self.programs.get(&mapping.path)?;
        let offset = address - mapping.addresses.start + mapping.offset;
        let function = program.function_at(offset);
        let path = Path::new(&mapping.path);
        let is_foreign = functions::is_of_system(path)
            || functions::is_interpreter(path)
            || function.as_deref().is_some_and(functions::is_of_runtime);
        Some(Frame {
            function,
            file: functions::file_name(path).to_owned(),
            address: offset.wrapping_add(program.shift),
            is_own: !is_foreign,
        })
    }
}
