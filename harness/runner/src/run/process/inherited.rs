//! The parts of the user's shell and machine that a run needs, and the parts that it must not inherit.

use std::env;
use std::path::PathBuf;

use platform::own_process::own_binary;

use crate::run::RunSpec;

/// The proxy variables, which are removed because no proxy can be reached from the nodes' network. The names count in
/// upper case too.
const PROXY_VARIABLES: [&str; 6] =
    ["all_proxy", "ftp_proxy", "grpc_proxy", "http_proxy", "https_proxy", "no_proxy"];

/// Makes programs in Rust print a stack at a panic, which names the caller if the standard library panics. Ordinary
/// errors capture no stack, because that is slow.
pub(in crate::run) const BACKTRACES: [(&str, &str); 2] =
    [("RUST_BACKTRACE", "1"), ("RUST_LIB_BACKTRACE", "0")];

/// Sets up the variables that the programs of a run inherit. Must be called while the process has one thread.
pub(in crate::run) fn prepare_environment() {
    for (name, value) in BACKTRACES.into_iter().filter(|(name, _)| env::var_os(name).is_none()) {
        // SAFETY: no other thread can read the environment.
        unsafe { env::set_var(name, value) };
    }
    for (name, _) in env::vars_os() {
        if PROXY_VARIABLES.iter().any(|proxy| name.eq_ignore_ascii_case(proxy)) {
            // SAFETY: no other thread can read the environment.
            unsafe { env::remove_var(name) };
        }
    }
}

/// The files that a run names, and these further paths: absolute, with and without their symbolic links.
/// The mounts of the run must not hide them.
pub(in crate::run) fn needed_paths(spec: &RunSpec, further: Vec<PathBuf>) -> Vec<PathBuf> {
    let named = [&spec.adapter, &spec.programs, &spec.upgrade_to].into_iter().flatten().cloned();
    let paths = named.chain(further).chain([own_binary()]).flat_map(std::path::absolute);
    let real = |path: &PathBuf| path.ancestors().find_map(|existing| existing.canonicalize().ok());
    paths.flat_map(|path| [real(&path), Some(path)]).flatten().collect()
}
