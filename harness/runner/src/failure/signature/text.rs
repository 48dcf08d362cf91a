//! Removes from a message of the system under test what differs between runs. Pure.

use tracer::RUN;

use super::ANY;

/// Maximum number of characters of a message in a signature.
const IDENTITY_MAX: usize = 4_000;
/// The folder of a node in a path without numbers.
const NODE: &str = "nodes/n#/";
/// Names of months and weekdays in log timestamps, which [`without_numbers`] treats as numbers.
const DATE_WORDS: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon",
    "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
];

/// The form of a message in a signature: without numbers, and without the folder of the run. A message that is
/// still too long loses its middle, because its cause comes last.
pub fn identity_of(message: &str) -> String {
    let plain = without_run_folder(&without_numbers(message));
    let signs = Vec::from_iter(plain.chars());
    if signs.len() <= IDENTITY_MAX {
        return plain;
    }
    let (start, end) = (&signs[..IDENTITY_MAX / 2], &signs[signs.len() - IDENTITY_MAX / 2..]);
    start.iter().chain(&['…']).chain(end).collect()
}

/// Lets the paths of a node's files begin at `nodes/`, in a `text` without numbers. The data folder has one path,
/// also if it is on a disk that can fail.
pub(super) fn without_run_folder(text: &str) -> String {
    let (mut plain, mut rest) = (String::new(), text);
    while let Some((before, below)) = rest.split_once(NODE) {
        let is_boundary = |sign: char| sign.is_whitespace() || "\"'`=([{}<,".contains(sign);
        let folder = before.rsplit(is_boundary).next().unwrap_or_default();
        // The name of a run's folder is a time and a seed.
        let is_of_run = folder.ends_with("/#/")
            || folder.trim_suffix('/') == RUN
            || folder.ends_with('/')
                && !folder.contains("://")
                && ["data", "disk"].iter().any(|it| below.starts_with(it));
        plain += if is_of_run { &before[..before.len() - folder.len()] } else { before };
        plain += NODE;
        rest = if below.starts_with("disk/data") { below.trim_prefix("disk/") } else { below };
    }
    plain + rest
}

/// Replaces each number, address, timestamp or list of them in `text` with `#`, because they differ
/// between runs. For example, `page 17 is lost` becomes `page # is lost`.
pub fn without_numbers(text: &str) -> String {
    const WITHIN_NUMBERS: [char; 7] = ['.', ',', ':', '-', '/', '+', ' '];
    let mut plain = String::new();
    // The system must not be able to write a wildcard into an entry.
    for piece in
        text.trim().replace(ANY, "(any)").split_inclusive(|sign: char| !sign.is_alphanumeric())
    {
        let word = piece.trim_end_matches(|sign: char| !sign.is_alphanumeric());
        let first_digit = word.find(|sign: char| sign.is_ascii_digit());
        let is_hex = word.chars().all(|sign| sign.is_ascii_hexdigit());
        let continues_id = is_hex && word.len() >= 4 && plain.ends_with("#-");
        if first_digit.is_some_and(|first| first == 0 || is_hex)
            || continues_id
            || DATE_WORDS.contains(&word)
        {
            let before = plain.trim_end_matches(WITHIN_NUMBERS);
            match before.ends_with('#') {
                true => plain.truncate(before.len()),
                false if plain.ends_with(" -") => plain.replace_range(plain.len() - 1.., "#"),
                false => plain.push('#'),
            }
        } else {
            plain += &word[..first_digit.unwrap_or(word.len())];
            plain.extend(first_digit.map(|_| '#'));
        }
        plain += &piece[word.len()..];
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_leave_a_message() {
        for (text, plain) in [
            ("2026-11-22T13:05:01.3Z ERROR n2 lost 1.5s", "# ERROR n# lost #"),
            ("7:M 31 Dec 2026 10:00:01.5 no log", "#:M # no log"),
            ("peer 10.0.0.2:80 (a3f9) has [1, 2, 3], not -4", "peer # (#) has [#], not #"),
            ("bad face at 0xc000, é3 {any}", "bad face at #, é# (any)"),
        ] {
            assert_eq!(without_numbers(text), plain);
        }
    }

    #[test]
    fn a_file_of_a_node_has_one_path_in_real_and_simulated_runs() {
        for folder in [
            "/home/ci/results/set-kill/20270108T183355Z-17/",
            "results/a/20270108T183355Z-1/",
            "/mnt/run/",
            "",
        ] {
            for (file, plain) in
                [("data/wal", "data/wal"), ("disk/data/wal", "data/wal"), ("a.conf", "a.conf")]
            {
                let message = identity_of(&format!("open \"{folder}nodes/n2/{file}\": gone"));
                assert_eq!(message, format!("open \"nodes/n#/{plain}\": gone"));
            }
        }
        assert_eq!(
            identity_of("no key /registry/nodes/n1/lease"),
            "no key /registry/nodes/n#/lease"
        );
    }

    #[test]
    fn a_long_message_keeps_its_last_cause() {
        assert!(
            identity_of(&("wrapped: ".repeat(1_000) + "no vote")).ends_with("wrapped: no vote")
        );
    }
}
