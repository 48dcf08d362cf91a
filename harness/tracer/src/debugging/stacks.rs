//! The names of the functions on the stack of a thread, from unwind tables and frame pointers.

use std::collections::BTreeMap;
use std::fs::File;
use std::rc::Rc;

use framehop::x86_64::{CacheX86_64, UnwindRegsX86_64, UnwinderX86_64};
use framehop::{ExplicitModuleSectionInfo, Module, Unwinder};
use object::read::elf::ElfFile64;
use object::{Endianness, Object, ObjectSection, ReadCache};

use crate::calls::Mapping;
use crate::functions::{self, Function};
use crate::ptrace::tracee::Tracee;

/// Limits on the number of frames that are unwound, and on the number that are named.
const FRAMES_MAX: usize = 128;
const NAMES_MAX: usize = 16;

type Sections = ExplicitModuleSectionInfo<Rc<[u8]>>;

/// A program or library.
#[derive(Default)]
struct Program {
    /// The functions, sorted by offset.
    functions: Vec<Function>,
    sections: Sections,
    /// The virtual address of the code in the ELF file, minus its file offset.
    shift: u64,
}

impl Program {
    fn read(path: &str) -> Option<Program> {
        let data = ReadCache::new(File::open(path).ok()?);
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
        // The nearest exported name is no evidence in a library without its other symbols.
        let has_all_names = is_go || file.symbols().next().is_some();
        let is_foreign =
            functions::is_of_system(path.as_ref()) || functions::is_interpreter(path.as_ref());
        let is_named = has_all_names && !is_foreign;
        let functions = is_named.then(|| functions::read(path.as_ref()).ok()).flatten();
        Some(Program { functions: functions.into_iter().flatten().collect(), sections, shift })
    }
}

/// The programs that were read so far.
#[derive(Default)]
pub(crate) struct Stacks {
    programs: BTreeMap<String, Program>,
}

impl Stacks {
    /// Unwinds the stack of a stopped thread, omitting frames of the language runtime. `is_at_entry` means that the
    /// thread is at the first instruction of a function, which has no frame yet.
    pub(crate) fn unwind(
        &mut self,
        thread: Tracee,
        maps: &str,
        is_at_entry: bool,
    ) -> Option<Vec<String>> {
        let code: Vec<_> =
            maps.lines().filter_map(Mapping::parse).filter(|mapping| mapping.is_code).collect();
        let mut unwinder = UnwinderX86_64::<Rc<[u8]>>::new();
        for mapping in &code {
            let read = || Program::read(mapping.file).unwrap_or_default();
            let program = self.programs.entry(mapping.file.to_owned()).or_insert_with(read);
            let base = mapping.start.wrapping_sub(mapping.offset).wrapping_sub(program.shift);
            let sections = program.sections.clone();
            unwinder.add_module(Module::new(
                String::new(),
                mapping.start..mapping.end,
                base,
                sections,
            ));
        }
        let mut read = |address: u64| thread.read_words(address).map(|[word]| word).map_err(drop);
        let mut registers = thread.registers().ok()?;
        let mut addresses = Vec::new();
        if is_at_entry {
            addresses.push(registers.rip);
            registers.rip = read(registers.rsp).ok()?.saturating_sub(1);
            registers.rsp += 8;
        }
        let start = UnwindRegsX86_64::new(registers.rip, registers.rsp, registers.rbp);
        let mut cache = CacheX86_64::new();
        let mut frames = unwinder.iter_frames(registers.rip, start, &mut cache, &mut read);
        let frames = std::iter::from_fn(|| frames.next().ok().flatten());
        addresses.extend(frames.take(FRAMES_MAX).map(|frame| frame.address_for_lookup()));
        let name = |address: u64| {
            let mapping =
                code.iter().find(|mapping| (mapping.start..mapping.end).contains(&address))?;
            let functions = &self.programs.get(mapping.file)?.functions;
            let offset = address - mapping.start + mapping.offset;
            let before = functions.partition_point(|function| function.offset <= offset);
            Some(&functions[..before].last()?.name).filter(|name| !functions::is_of_runtime(name))
        };
        let mut names: Vec<String> = addresses.into_iter().filter_map(name).cloned().collect();
        names.dedup();
        names.truncate(NAMES_MAX);
        Some(names)
    }
}
