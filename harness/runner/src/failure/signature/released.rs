//! Compares the signatures that earlier releases wrote into accepted findings, scenarios and results with
//! today's. Such a signature has no `function`. Neither has one that a user wrote without that field. Pure.

use systems::ClientFailure;

use super::text::without_run_folder;
use super::{ANY, KINDS_OF_NOT_LINEARIZABLE, PANICKED, Signature};
use crate::failure::{NOT_LINEARIZABLE, RECOVERY, STATUS};

/// Minimum number of characters before an ellipsis that marks a cut. Messages were cut after 200 characters or
/// more, before their numbers were removed.
const CUT_MIN: usize = 60;
/// Minimum length of the message of a Rust panic that may have been cut, without an ellipsis, after 1,000 characters.
const SILENT_CUT_MIN: usize = 600;
/// The crates whose frames a full backtrace of Rust begins with.
const RUST_RUNTIME: [&str; 4] = ["std", "core", "alloc", "__rustc"];

/// The pattern `own` in today's form, for a comparison with `seen`. What `own` could not have recorded is taken
/// from `seen`.
pub(super) fn upgraded(own: &Signature, seen: &Signature) -> Signature {
    let is_unspecific =
        own.has_anomaly(&[NOT_LINEARIZABLE]) && seen.has_anomaly(&KINDS_OF_NOT_LINEARIZABLE);
    let upgraded = Signature {
        anomaly: if is_unspecific { &seen.anomaly } else { &own.anomaly }.clone(),
        message: if own.message == seen.message { own.message.clone() } else { message(own) },
        cause: own.cause.as_ref().or(seen.cause.as_ref()).cloned(),
        location: match &own.location {
            Some(own) if Some(own) != seen.location.as_ref() => Some(location(own)),
            // The further lines of a joined error of Go hid the stack that follows them.
            None if own.cause.is_none() && seen.cause.is_some() => seen.location.clone(),
            same => same.clone(),
        },
        ..own.clone()
    };
    of_unrecognised_panic(&upgraded, seen).unwrap_or(upgraded)
}

/// A message had the folder of its run, and was cut. That of a failed recovery could have the harness's own
/// words, and lacked the error of a status request.
fn message(own: &Signature) -> Option<String> {
    let is_refusal = own.check == RECOVERY && !own.follows_exit();
    let message = match own.message.as_deref() {
        None => {
            return (is_refusal && own.asked.as_deref() == Some(STATUS)).then(|| ANY.to_owned());
        }
        Some(message) if is_refusal => ClientFailure::words_of_system(message),
        Some(message) => message,
    };
    let uncut = |part: &str| match part.strip_suffix('…') {
        Some(start) if start.chars().count() >= CUT_MIN => {
            // The cut may have hit a number, or the folder of the run.
            let last = start.rsplit([' ', '"', '\'']).next().unwrap_or_default();
            let is_stable =
                !last.contains('/') && !last.chars().all(|it| it.is_ascii_hexdigit() || it == '#');
            let is_stable = is_stable || last.starts_with("nodes/") || last == start;
            format!(
                "{}{ANY}",
                if is_stable { start } else { start[..start.len() - last.len()].trim_end() }
            )
        }
        _ => part.to_owned(),
    };
    let is_cut =
        message.starts_with(PANICKED) && message.len() >= SILENT_CUT_MIN && !message.ends_with('…');
    let message = format!("{message}{}", if is_cut { "…" } else { "" });
    Some(without_run_folder(&message).split_inclusive('…').map(uncut).collect())
}

/// The function of a location had the compiler's hashes and suffixes. With hashes, it could be one of the
/// runtime, whatever the program had called.
fn location(location: &str) -> String {
    let (function, file) = location.split_at(location.find(" in ").unwrap_or(location.len()));
    let name = stacks::source_name(function);
    let of_crate = stacks::functions::module(&name).split(':').next().unwrap_or_default();
    if name != function && RUST_RUNTIME.contains(&of_crate) { ANY.to_owned() } else { name + file }
}

/// A Rust panic without the words `thread '` was an error line without its message, or the last line before an exit.
fn of_unrecognised_panic(own: &Signature, seen: &Signature) -> Option<Signature> {
    let said = seen.message.as_ref()?.strip_prefix(PANICKED)?;
    let message = own.message.as_ref().filter(|_| own.location.is_none())?;
    let file = message.split_once("panicked at ").and_then(|(_, place)| place.strip_suffix(":#:"));
    let is_same = match (file, &seen.location) {
        (Some(file), Some(location)) => {
            let place = super::without_numbers(location);
            file.ends_with(place.trim_suffix(":#"))
        }
        _ => message == said && matches!(own.ended.as_deref(), Some("status 101" | "SIGABRT")),
    };
    let Signature { ended, message, location, .. } = seen.clone();
    is_same.then(|| Signature { ended, message, location, ..own.clone() })
}
