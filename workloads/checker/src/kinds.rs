//! The kinds of wrong data that mean the same under every property. The crate `check` tells them apart.

/// In the end, no node shows an acknowledged write.
pub const LOST_WRITE: &str = "lost-write";
/// A counter's name for [`LOST_WRITE`].
pub const COUNTER_TOO_LOW: &str = "counter-too-low";
/// The names that checkers have for the loss of an acknowledged write.
pub const LOSSES: [&str; 4] = [LOST_WRITE, "lost-element", "lost-row", COUNTER_TOO_LOW];
/// In the end, only some nodes show an acknowledged write.
pub const REPLICA_BEHIND: &str = "replica-behind";
/// A read missed a write that was not lost.
pub const STALE_READ: &str = "stale-read";
/// A node returned an older state than before its restart, and the write came back.
pub const WENT_BACK: &str = "went-back";
/// A read missed a write, and the history does not tell whether that write was late or lost.
pub const POSSIBLE_LOSS: &str = "possible-loss";
/// A read returned a value that no client had written.
pub const UNWRITTEN_VALUE: &str = "unwritten-value";
/// A write of unknown outcome was read and then disappeared.
pub const VANISHED_WRITE: &str = "vanished-write";
/// A violation of linearizability that no other kind describes.
pub const IMPOSSIBLE_RESULT: &str = "impossible-result";
/// A `cas` was refused because of the register's value, although the register had the expected value.
pub const FALSE_REFUSAL: &str = "false-refusal";

/// Each kind, with its name in a sentence and with what its example shows.
const WORDS: [(&str, &str, &str); 8] = [
    (LOST_WRITE, "lost write", "no node shows an acknowledged write"),
    (REPLICA_BEHIND, "replica behind", "not every node shows an acknowledged write"),
    (
        STALE_READ,
        "stale read",
        "an operation saw an old value, although the newer one was not lost",
    ),
    (WENT_BACK, "read that went back", "an operation missed a write from before a restart"),
    (
        POSSIBLE_LOSS,
        "stale read or lost write",
        "an operation missed a write that had taken effect",
    ),
    (UNWRITTEN_VALUE, "unwritten value", "a read returned a value that no client had written"),
    (VANISHED_WRITE, "vanished write", "a write of unknown outcome was read, and then went away"),
    (IMPOSSIBLE_RESULT, "impossible result", "no order explains these operations"),
];

/// Whether `kind` is one of this module, and not the own name of one checker.
pub fn is_general(kind: &str) -> bool {
    WORDS.iter().any(|(known, ..)| *known == kind)
}

/// The name of `kind` in a sentence, such as `lost write`.
pub fn in_words(kind: &str) -> &str {
    WORDS.iter().find(|(known, ..)| *known == kind).map_or(kind, |(_, words, _)| words)
}

/// What an example of `kind` shows, in one sentence.
pub fn describe(kind: &str) -> String {
    match WORDS.iter().find(|(known, ..)| *known == kind) {
        Some((.., sentence)) => (*sentence).to_owned(),
        None => format!("the history has the anomaly {kind}"),
    }
}

/// The sort key that puts losses first, and stale reads last.
pub fn severity(kind: &str) -> u8 {
    match kind {
        _ if LOSSES.contains(&kind) => 0,
        STALE_READ => 2,
        _ => 1,
    }
}
