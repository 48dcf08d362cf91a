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

use crate::names::{source_name, without_trait};

/// The ELF sections with Go's function table: in programs with fixed addresses, and in position-independent ones.
pub(crate) const GO_SECTIONS: [&str; 2] = [".gopclntab", ".data.rel.ro.gopclntab"];
/// The magic numbers of Go's function table: in Go 1.18, and since 1.20.
const GO_MAGIC: [u32; 2] = [0xffff_fff0, 0xffff_fff1];
/// Offsets of the field that holds the start address of Go's code; see [`go_start`].
const GO_START_IN_TABLE: u64 = 3 * 8;
const GO_START_IN_MODULE: u64 = 22 * 8;

/// The cache key for results of [`own`]. Change it whenever the rules of that function change.
pub const OWN_VERSION: &str = "own functions, version 3";
/// Name prefixes of the operating system's libraries.
const SYSTEM_LIBRARIES: [&str; 12] = [
    "ld-",
    "libc.",
    "libc-",
    "libc++",
    "libdl",
    "libgcc_s",
    "libm.",
    "libm-",
    "libnss",
    "libpthread",
    "librt",
    "libstdc++",
];
/// Interpreters, whose own functions say nothing about the code that they run. A version may follow the name.
const INTERPRETERS: [&str; 12] = [
    "bash", "beam.smp", "dash", "dotnet", "java", "lua", "node", "perl", "php", "pypy", "python",
    "ruby",
];
const INTERPRETER_LIBRARIES: [&str; 5] = ["libjvm", "libnode", "libperl", "libpython", "libruby"];
/// Top-level modules of the standard libraries of Rust and C++ (and of Go, in `GO_RUNTIME`).
const RUNTIMES: &str = "alloc compiler_builtins core hashbrown std __gnu_cxx __rustc";
const GO_RUNTIME: &str = "bufio bytes cmp compress container context crypto database embed encoding \
    errors expvar flag fmt go hash html internal io iter log maps math mime net os path reflect regexp \
    runtime slices sort strconv strings sync syscall text time type unicode unique vendor weak";
/// Traits of Rust that are mostly derived.
const DERIVED: [&str; 5] = ["clone", "cmp", "default", "fmt", "hash"];

/// A function.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Function {
    /// The file offset of the function's first instruction.
    pub offset: u64,
    /// The name as in the source code, without parameters.
    pub name: String,
}

impl Function {
    /// See [`is_named`].
    pub fn is_named(&self, wanted: &str) -> bool {
        is_named(&self.name, wanted)
    }
}

/// Whether a name is the wanted one, or ends with it after a module, type or package. The wanted
/// name of a Rust method may leave out its trait, or be copied from a backtrace, as in `<db::Log>::append`.
pub fn is_named(name: &str, wanted: &str) -> bool {
    let ends_with = |name: &str, wanted: &str| {
        let before = name.strip_suffix(wanted);
        before.is_some_and(|before| before.is_empty() || before.ends_with(['.', ':', '/']))
    };
    ends_with(name, wanted)
        || wanted.contains(['<', '#']) && ends_with(name, &source_name(wanted))
        || without_trait(name).is_some_and(|name| ends_with(&name, wanted))
}

/// The package of a function of Go, the first two parts of a path in Rust or C++, or the first word
/// of a name in C.
pub fn module(name: &str) -> &str {
    let name = match name.split_once(" as ") {
        // A trait for a type parameter or a primitive type belongs to the module of the trait.
        Some((of_type, of_trait)) if !of_type.contains("::") => of_trait,
        _ => name,
    };
    let name = name.trim_start_matches(['<', '&', '*', '(', '[']);
    let name =
        ["mut ", "const ", "dyn "].iter().fold(name, |name, word| name.trim_start_matches(word));
    let path = name.split(['<', '[', '(', ' ', '{']).next().unwrap_or(name);
    let end = if path.contains("::") {
        path.match_indices("::").take(2).last().map(|(end, _)| end)
    } else {
        let last = path.rfind('/').unwrap_or(0);
        path[last..]
            .find('.')
            .map(|dot| last + dot)
            .or_else(|| path.find('_').filter(|end| *end > 0))
    };
    &path[..end.unwrap_or(path.len())]
}

/// Whether a function belongs to the runtime or the standard library of its language.
pub(crate) fn is_of_runtime(name: &str) -> bool {
    let first = module(name).split([':', '/']).next().unwrap_or_default();
    let is_among = |names: &str| names.split(' ').any(|known| known == first);
    if name.contains("::") {
        let of_core = name.split_once(" as core::").map_or("", |(_, of_core)| of_core);
        is_among(RUNTIMES) || DERIVED.iter().any(|module| of_core.starts_with(module))
    } else {
        name.starts_with(['_', '.']) || name.contains('.') && is_among(GO_RUNTIME)
    }
}

pub(crate) fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Whether this file is a library of the operating system.
pub(crate) fn is_of_system(path: &Path) -> bool {
    SYSTEM_LIBRARIES.iter().any(|start| file_name(path).starts_with(start))
}

/// Whether this file is an interpreter or a virtual machine, or its library.
pub fn is_interpreter(program: &Path) -> bool {
    let name = file_name(program);
    INTERPRETERS.contains(&name.trim_end_matches(|sign: char| sign.is_ascii_digit() || sign == '.'))
        || INTERPRETER_LIBRARIES.iter().any(|start| name.starts_with(start))
}

/// Reads the functions of a file that coverage watches: those that belong neither to its language nor
/// to the operating system. A function with several names has the first one.
///
/// # Errors
/// Fails if the file cannot be read, or is no program or library.
pub fn own(path: &Path) -> io::Result<Vec<Function>> {
    if is_of_system(path) {
        return Ok(Vec::new());
    }
    let mut own: Vec<_> =
        read(path)?.into_iter().filter(|function| !is_of_runtime(&function.name)).collect();
    own.dedup_by_key(|function| function.offset);
    Ok(own)
}

/// Reads the functions of a file, sorted by offset.
///
/// # Errors
/// Fails if the file cannot be read, or is no program or library.
pub fn read(path: &Path) -> io::Result<BTreeSet<Function>> {
    let data = ReadCache::new(File::open(path)?);
    let file = ElfFile64::<Endianness, _>::parse(&data).map_err(io::Error::other)?;
    let function = |it: Symbol| Function { offset: it.offset, name: demangle(&it.name) };
    Ok(symbols(&file).into_iter().map(function).collect())
}

/// A function with its mangled name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Symbol {
    pub(crate) offset: u64,
    pub(crate) size: u64,
    pub(crate) name: String,
}

pub(crate) fn symbols<'a>(file: &impl Object<'a>) -> Vec<Symbol> {
    let symbols = file.symbols().chain(file.dynamic_symbols());
    let symbols =
        symbols.filter(|symbol| symbol.kind() == SymbolKind::Text && symbol.is_definition());
    let symbols = symbols.filter_map(|symbol| {
        Some((symbol.address(), symbol.size(), symbol.name().ok()?.to_owned()))
    });
    let table = GO_SECTIONS.iter().find_map(|name| file.section_by_name(name));
    let of_go =
        table.and_then(|table| go_functions(table.data().ok()?, go_start(file, table.address())?));
    // Go's table is complete, so each function ends at the next.
    let of_go = of_go.into_iter().flatten().map(|(address, name)| (address, u64::MAX, name));
    let placed = symbols.chain(of_go).filter_map(|(address, size, name)| {
        let offset = file.segments().find_map(|segment| {
            let (start, length) = segment.file_range();
            address
                .checked_sub(segment.address())
                .filter(|inside| *inside < length)
                .map(|inside| start + inside)
        })?;
        Some(Symbol { offset, size, name })
    });
    placed.collect()
}

pub(crate) fn demangle(symbol: &str) -> String {
    if let Ok(of_rust) = rustc_demangle::try_demangle(symbol) {
        return source_name(&format!("{of_rust:#}"));
    }
    let options = cpp_demangle::DemangleOptions::new().no_params().no_return_type();
    let of_cpp = cpp_demangle::Symbol::new(symbol).ok().filter(|_| symbol.starts_with("_Z"));
    of_cpp
        .and_then(|name| name.demangle_with_options(&options).ok())
        .unwrap_or_else(|| symbol.to_owned())
}

/// The address of Go's code, which may follow that of C in the section `.text`. The header of the table
/// at this address has it up to Go 1.25, and `moduledata` in runtime/symtab.go since then.
fn go_start<'a>(file: &impl Object<'a>, table: u64) -> Option<u64> {
    let pointer = |address: u64| {
        // The loader fills it in if the program has no fixed addresses.
        let relocation =
            file.dynamic_relocations().into_iter().flatten().find(|(at, _)| *at == address);
        let stored = || {
            let bytes =
                file.sections().find_map(|section| section.data_range(address, 8).ok()?)?;
            Some(u64::from_le_bytes(*bytes.first_chunk()?))
        };
        relocation.map(|(_, relocation)| relocation.addend().cast_unsigned()).or_else(stored)
    };
    let module =
        file.section_by_name(".go.module").map(|section| section.address() + GO_START_IN_MODULE);
    let text = file.section_by_name(".text")?;
    let code = text.address()..text.address() + text.size();
    [table + GO_START_IN_TABLE]
        .into_iter()
        .chain(module)
        .filter_map(pointer)
        .find(|start| code.contains(start))
}

/// The addresses and names in Go's table (`pcHeader` in runtime/symtab.go); none if it is damaged,
/// or older than Go 1.18.
fn go_functions(table: &[u8], start: u64) -> Option<Vec<(u64, String)>> {
    let half = |at: usize| Some(u32::from_le_bytes(*table.get(at..)?.first_chunk()?));
    let field =
        |index: usize| Some(usize::from_le_bytes(*table.get(8 + 8 * index..)?.first_chunk()?));
    half(0).filter(|magic| GO_MAGIC.contains(magic))?;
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
    fn a_method_of_this_program_is_found_under_its_name_in_the_source_and_in_a_backtrace() {
        let all = own(&std::env::current_exe().unwrap()).unwrap();
        for wanted in ["Function::is_named", "<stacks::functions::Function>::is_named"] {
            assert!(all.iter().any(|function| function.is_named(wanted)), "{wanted}");
        }
        assert!(!all.iter().any(|function| function.name.starts_with("<str>")));
        assert!(is_named("<db::Log<std::fs::File> as db::Sink>::put", "Log::put"));
        assert!(!is_named("<db::Log<std::fs::File> as db::Sink>::put", "File::put"));
    }

    #[test]
    fn functions_belong_to_modules_and_those_of_the_language_are_left_out() {
        for (name, expected, is_own) in [
            ("go.etcd.io/etcd/wal.(*WAL).cut", "go.etcd.io/etcd/wal", true),
            ("main.main.func1", "main", true),
            ("net/http.(*conn).serve", "net/http", false),
            ("type:.eq.a/b.T", "type:.eq.a/b", false),
            ("server::log::Log<T>::sync", "server::log", true),
            ("<server::log::Log as core::ops::drop::Drop>::drop", "server::log", true),
            ("<server::log::Log as core::fmt::Debug>::fmt", "server::log", false),
            ("<&mut T as core::future::Future>::poll", "core::future", false),
            ("rocksdb::DBImpl::Flush", "rocksdb::DBImpl", true),
            ("raft_recover", "raft", true),
            ("log_append", "log", true),
        ] {
            assert_eq!((module(name), !is_of_runtime(name)), (expected, is_own), "{name}");
        }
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
        assert_eq!(go_functions(&table, 0x1000), Some(vec![(0x1020, "main.main".to_owned())]));
        for length in 0..88 {
            assert_eq!(go_functions(&table[..length], 0), None);
        }
        table[8..16].fill(0xff);
        assert_eq!(go_functions(&table, 0), None);
    }
}
