//! Macros that expand to the git commit of the checkout, such as `"git 1a2b3c4"`.
//!
//! A build script cannot provide the commit cheaply: when the script runs again, Cargo recompiles
//! every target of its package. A macro affects only the target that uses it.

use std::path::Path;
use std::process::Command;

use proc_macro::{Literal, TokenStream, TokenTree};

/// The commit that is checked out while the caller is compiled. A later commit does not recompile
/// the caller.
#[proc_macro]
pub fn at_compile_time(_: TokenStream) -> TokenStream {
    let commit = rev_parse(&["--short", "HEAD"]).unwrap_or_else(|| "unknown".to_owned());
    TokenTree::from(Literal::string(&format!("git {commit}"))).into()
}

/// The commit that is checked out. Each commit recompiles the caller, so keep the caller small.
#[proc_macro]
pub fn current(input: TokenStream) -> TokenStream {
    // Cargo watches included files. Git has to locate them, because a linked work tree has its own.
    let paths = ["HEAD", "logs/HEAD"]
        .into_iter()
        .filter_map(|file| rev_parse(&["--path-format=absolute", "--git-path", file]))
        .filter(|path| Path::new(path).exists());
    let includes = paths.map(|path| format!("const _: &[u8] = include_bytes!({path:?});"));
    let code = format!("{{ {} {} }}", String::from_iter(includes), at_compile_time(input));
    code.parse().expect("the code is valid")
}

/// Runs `git rev-parse` in the package of the caller. None without git or outside of a checkout.
fn rev_parse(arguments: &[&str]) -> Option<String> {
    let package = std::env::var_os("CARGO_MANIFEST_DIR")?;
    let output = Command::new("git").current_dir(package).arg("rev-parse").args(arguments).output();
    let output = output.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
