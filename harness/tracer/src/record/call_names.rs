//! Names of system calls on x86-64.

use std::sync::LazyLock;

/// Names in the order of their numbers; `@N` continues with the number N.
const NAMES: &str = include_str!("call_names.txt");

static TABLE: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let mut names = Vec::new();
    for word in NAMES.split_ascii_whitespace() {
        match word.strip_prefix('@').and_then(|number| number.parse().ok()) {
            Some(number) => names.resize(number, "-"),
            None => names.push(word),
        }
    }
    names
});

/// The name of a system call.
pub(crate) fn name(number: i64) -> String {
    let known = usize::try_from(number).ok().and_then(|number| TABLE.get(number).copied());
    match known {
        Some(name) if name != "-" => name.to_owned(),
        _ => format!("system call {number}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_numbers_of_the_kernel() {
        assert_eq!(name(libc::SYS_read), "read");
        assert_eq!(name(libc::SYS_rseq), "rseq");
        assert_eq!(name(libc::SYS_pidfd_getfd), "pidfd_getfd");
        assert_eq!(name(libc::SYS_clone3), "clone3");
        assert_eq!(name(9_999), "system call 9999");
    }
}
