//! Gives a function one name, whichever compiler has built it, and whether the name comes from a
//! symbol or from a log. Pure.
//!
//! The symbol mangling `v0` names a method `<db::Log<u8>>::append::<&str>`, with one name for each
//! instance. Users write `db::Log::append`, and findings are grouped and accepted under that name.

/// The beginnings of what compilers append to the name of a copy or a part of a function.
const SUFFIXES: [&str; 6] = [" [clone ", ".cold", ".isra.", ".constprop.", ".part.", ".llvm."];
/// Minimum number of digits in a hash of the Rust compiler.
const HASH_MIN: usize = 8;

/// The name without hashes and suffixes of the compiler, without the brackets around the type of a method,
/// without generic arguments of that type or of the function, and without the numbers of closures.
pub fn source_name(demangled: &str) -> String {
    // Only a number may follow, because `db.coldStart` is a function of Go.
    let is_suffix = |at: usize, suffix: &str| {
        let rest = &demangled[at + suffix.len()..];
        suffix.starts_with(' ')
            || rest.split('.').next().is_some_and(|it| it.bytes().all(|it| it.is_ascii_digit()))
    };
    let starts =
        SUFFIXES.iter().filter_map(|it| demangled.find(it).filter(|at| is_suffix(*at, it)));
    without_generics(&without_hashes(&demangled[..starts.min().unwrap_or(demangled.len())]))
}

/// A full backtrace has `db[3f1c5e0a]::f`, or `db::f::h3f1c5e0a9b7d2468` with the legacy mangling.
fn without_hashes(name: &str) -> String {
    let is_hash = |it: &str| it.len() >= HASH_MIN && it.bytes().all(|it| it.is_ascii_hexdigit());
    let name =
        name.rsplit_once("::h").filter(|(_, hash)| is_hash(hash)).map_or(name, |(name, _)| name);
    let plain = |part: &str| match part.strip_suffix("]::").and_then(|it| it.rsplit_once('[')) {
        Some((of_crate, hash)) if is_hash(hash) => format!("{of_crate}::"),
        _ => part.to_owned(),
    };
    name.split_inclusive("]::").map(plain).collect()
}

fn without_generics(demangled: &str) -> String {
    let (mut name, mut rest) = match bracketed(demangled) {
        Some((owner, rest)) if rest.starts_with("::") => (owner_name(owner), rest),
        _ => (String::new(), demangled),
    };
    while let Some((segment, after)) = rest.split_once("::") {
        name += segment;
        rest = match (bracketed(after), after.strip_prefix("{closure#")) {
            (Some((arguments, after)), _) if !arguments.starts_with("impl ") => after,
            (_, Some(number)) => {
                name += "::{{closure}}";
                number.split_once('}').map_or("", |(_, after)| after)
            }
            _ => {
                name += "::";
                after
            }
        };
    }
    name + rest
}

/// The name `db::Log::put` for the method of a trait `<db::Log<u8> as db::Sink>::put`.
pub(crate) fn without_trait(name: &str) -> Option<String> {
    let (owner, method) = bracketed(name)?;
    Some(without_arguments(owner).split_once(" as ")?.0.to_owned() + method)
}

fn without_arguments(text: &str) -> String {
    let (mut plain, mut rest) = (String::new(), text);
    while let Some(start) = rest.find('<')
        && let Some((_, after)) = bracketed(&rest[start..])
    {
        plain += &rest[..start];
        rest = after;
    }
    plain + rest
}

/// The beginning of a method's name, for the text between its first brackets.
fn owner_name(owner: &str) -> String {
    let plain = without_arguments(owner);
    if plain.contains(" as ") || plain.starts_with("dyn ") || plain.starts_with("::") {
        format!("<{owner}>")
    } else if plain.contains("::") && !plain.starts_with(['[', '*', '&', '(']) {
        plain
    } else {
        // Only the standard library can give methods to a primitive type, such as `[u8]`.
        format!("core::<impl {owner}>")
    }
}

/// Splits `<A<B>>rest` into `A<B>` and `rest`.
fn bracketed(text: &str) -> Option<(&str, &str)> {
    let text = text.strip_prefix('<')?;
    let mut depth = 1;
    let signs = text.match_indices(['<', '>']);
    let (end, _) = signs.filter(|(at, _)| !text[..*at].ends_with('-')).find(|(_, sign)| {
        depth += if *sign == "<" { 1 } else { -1 };
        depth == 0
    })?;
    Some((&text[..end], &text[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_instances_of_a_function_have_the_name_of_its_source_code() {
        for (demangled, expected) in [
            ("<db::Log>::append", "db::Log::append"),
            ("<db::Log<fn(u8) -> db::Id>>::append::<&str>", "db::Log::append"),
            ("<db::Log<<db::A as db::B>::f::{closure#1}>>::append", "db::Log::append"),
            ("db::f::<u8>::{closure#0}::{closure#12}", "db::f::{{closure}}::{{closure}}"),
            ("<db::Log as db::Store>::put::<u8>", "<db::Log as db::Store>::put"),
            ("<db[9f2c1a7be04d]::Log as core[1c0ffee5]::Eq>::eq", "<db::Log as core::Eq>::eq"),
            ("db::apply::h0123456789abcdef", "db::apply"),
            ("flush.constprop.0.cold", "flush"),
            ("db::flush [clone .cold]", "db::flush"),
            ("db.coldStart", "db.coldStart"),
            ("<str>::split_at", "core::<impl str>::split_at"),
            ("<[db::Id]>::sort", "core::<impl [db::Id]>::sort"),
        ] {
            assert_eq!(source_name(demangled), expected);
            assert_eq!(source_name(expected), expected);
        }
    }

    #[test]
    fn legacy_names_and_names_that_were_cut_off_stay_unchanged() {
        for name in [
            "db::Log<T>::append::{{closure}}",
            "db::wal::<impl db::Log>::append",
            "<db::Log<T> as core::ops::drop::Drop>::drop",
            "<dyn db::Store>::open",
            "<db::Log<u8",
            "db::f::<u8",
        ] {
            assert_eq!(source_name(name), name);
        }
    }
}
