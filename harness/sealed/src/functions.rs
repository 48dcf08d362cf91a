//! The functions of a program or library, from its ELF symbols and from the table that Go keeps even
//! in stripped programs.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::Path;

use object::read::elf::ElfFile64;
use object::{
    Endianness, Object, ObjectSection, ObjectSegment, ObjectSymbol, ReadCache, SymbolKind,
};

/// The sections with Go's table: in programs with fixed addresses, and in the others.
const GO_SECTIONS: [&str; 2] = [".gopclntab", ".data.rel.ro.gopclntab"];
/// The first number of that table in Go 1.18, and since 1.20.
const GO_MAGIC: [u32; 2] = [0xffff_fff0, 0xffff_fff1];

/// A function.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Function {
    /// The place of its first instruction in the file.
    pub(crate) offset: u64,
    /// As in the source code, without parameters.
    pub(crate) name: String,
}

impl Function {
    /// Whether its name is this one, or ends with it after a module, type or package.
    pub(crate) fn is_named(&self, wanted: &str) -> bool {
        let before = self.name.strip_suffix(wanted);
        before.is_some_and(|before| before.is_empty() || before.ends_with(['.', ':', '/']))
    }
}

/// Reads the functions of a file, in the order of their places.
pub(crate) fn read(path: &Path) -> io::Result<BTreeSet<Function>> {
    let data = ReadCache::new(File::open(path)?);
    let file = ElfFile64::<Endianness, _>::parse(&data).map_err(io::Error::other)?;
    let symbols = file.symbols().chain(file.dynamic_symbols());
    let symbols =
        symbols.filter(|symbol| symbol.kind() == SymbolKind::Text && symbol.is_definition());
    let symbols =
        symbols.filter_map(|symbol| Some((symbol.address(), demangle(symbol.name().ok()?))));
    let text = file.section_by_name(".text").map_or(0, |section| section.address());
    let table = GO_SECTIONS.iter().find_map(|name| file.section_by_name(name)?.data().ok());
    let of_go = table.and_then(|table| go_functions(table, text)).unwrap_or_default();
    let placed = symbols.chain(of_go).filter_map(|(address, name)| {
        let offset = file.segments().find_map(|segment| {
            let (start, length) = segment.file_range();
            address
                .checked_sub(segment.address())
                .filter(|inside| *inside < length)
                .map(|inside| start + inside)
        })?;
        Some(Function { offset, name })
    });
    Ok(placed.collect())
}

fn demangle(symbol: &str) -> String {
    if let Ok(of_rust) = rustc_demangle::try_demangle(symbol) {
        return format!("{of_rust:#}");
    }
    let options = cpp_demangle::DemangleOptions::new().no_params().no_return_type();
    let of_cpp = cpp_demangle::Symbol::new(symbol).ok().filter(|_| symbol.starts_with("_Z"));
    of_cpp
        .and_then(|name| name.demangle_with_options(&options).ok())
        .unwrap_or_else(|| symbol.to_owned())
}

/// The addresses and names in Go's table (`pcHeader` in runtime/symtab.go); none if it is damaged,
/// or older than Go 1.18.
fn go_functions(table: &[u8], text: u64) -> Option<Vec<(u64, String)>> {
    let half = |at: usize| Some(u32::from_le_bytes(*table.get(at..)?.first_chunk()?));
    let field =
        |index: usize| Some(usize::from_le_bytes(*table.get(8 + 8 * index..)?.first_chunk()?));
    half(0).filter(|magic| GO_MAGIC.contains(magic))?;
    // The loader fills in the start of the code if the program has no fixed addresses.
    let start = Some(field(2)? as u64).filter(|start| *start != 0).unwrap_or(text);
    let names = table.get(field(3)?..)?;
    let entries = Some(field(7)?).filter(|entries| *entries < table.len())?;
    let function = |index: usize| {
        let entry = entries + 8 * index;
        let name = half(entries + half(entry + 4)? as usize + 4)?;
        let name = names.get(name as usize..)?.split(|byte| *byte == 0).next()?;
        Some((start.checked_add(half(entry)?.into())?, String::from_utf8_lossy(name).into_owned()))
    };
    (0..field(0)?).map(function).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_the_source_code() {
        assert_eq!(
            demangle("_ZN7rocksdb6DBImpl5FlushERKNS_12FlushOptionsE"),
            "rocksdb::DBImpl::Flush"
        );
        assert_eq!(demangle("_ZN4raft4raft4step17h0123456789abcdefE"), "raft::raft::step");
        assert_eq!(demangle("f"), "f");
    }

    #[test]
    fn the_symbols_of_this_program_lead_to_its_code() {
        let path = std::env::current_exe().unwrap();
        let all = read(&path).unwrap();
        let own = all.iter().find(|function| function.is_named("functions::demangle")).unwrap();
        let mut code = [0; 16];
        std::os::unix::fs::FileExt::read_exact_at(
            &File::open(path).unwrap(),
            &mut code,
            own.offset,
        )
        .unwrap();
        let address = std::hint::black_box(demangle as fn(&str) -> String) as *const [u8; 16];
        // SAFETY: code can be read.
        assert_eq!(code, unsafe { *address });
    }

    #[test]
    fn a_name_may_leave_out_its_package() {
        let function =
            Function { offset: 0, name: "go.etcd.io/etcd/raft.(*raft).becomeLeader".into() };
        for wanted in
            ["becomeLeader", "(*raft).becomeLeader", "raft.(*raft).becomeLeader", &function.name]
        {
            assert!(function.is_named(wanted), "{wanted}");
        }
        assert!(!function.is_named("Leader") && !function.is_named("become"));
    }

    #[test]
    fn a_damaged_table_of_go_has_no_functions() {
        let words: [u64; 9] = [0xffff_fff1, 1, 0, 0x1000, 88, 0, 0, 0, 72];
        let mut table = words.map(u64::to_le_bytes).concat();
        table.extend([0x20_u32, 8, 0x20, 0].map(u32::to_le_bytes).concat());
        table.extend(b"main.main\0");
        assert_eq!(go_functions(&table, 0), Some(vec![(0x1020, "main.main".to_owned())]));
        for length in 0..88 {
            assert_eq!(go_functions(&table[..length], 0), None);
        }
        table[8..16].fill(0xff);
        assert_eq!(go_functions(&table, 0), None);
    }
}
