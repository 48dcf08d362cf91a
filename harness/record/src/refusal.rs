//! Tells a correct "no" from other errors of a history. Both end in `fail`, but a `cas` that found
//! another value was served, and a write that a follower turned away was not.
//!
//! The errors below are part of the format of stored histories, so their words must not change. No checker
//! draws a conclusion from them. A client whose `cas` compares as reliably as a linearizable read uses
//! `history::OTHER_VALUE` instead.

/// The prefix that marks an error as a correct refusal, such as a `cas` that found another value.
const MARK: &str = "answered no: ";
/// The refusal messages of the example clients of earlier releases, which users have copied.
const OF_EXAMPLES: [&str; 2] = ["another value", "the key has another value"];

macro_rules! refusals {
    ($($name:ident = $text:literal;)*) => {
        $(#[doc = $text] pub const $name: &str = $text;)*
        const OF_BUILT_IN_CLIENTS: &[&str] = &[$($name),*];
    };
}

refusals! {
    OTHER_VALUE = "the register holds another value";
    NO_KEY = "there is no such key";
    KEYS_CHANGED = "other clients changed the keys that it read";
    KEY_CHANGED = "the key has changed since it was read";
    SET_CHANGED = "other clients changed the set at the same time";
    NUMBERS_ADDED = "other clients added numbers at the same time";
    COUNTER_CHANGED = "other clients changed the counter at the same time";
    ACCOUNTS_CHANGED = "other clients changed the accounts at the same time";
    ELEMENTS_TAKEN = "other clients took every element that was seen";
    NOT_ENOUGH = "there is not enough in the account";
    BALANCE_TOO_SMALL = "the balance is too small";
    KEY_HELD = "another client holds the key";
    LOCK_HELD = "another client holds the lock";
    LOCK_LOST = "the lock was lost before the write";
    TOKEN_EXPIRED = "the lock is no longer held with this token";
    FENCED = "a newer token was shown before";
    READ_FENCED = "a newer token was shown before the read";
    WRITE_FENCED = "a newer token was shown before the write";
    LEASE_ENDED = "the lease has ended";
    WATCH_ENDED = "the watch has ended";
}

/// The error that records a correct "no" with this reason.
pub fn mark_as_refusal(reason: &str) -> String {
    format!("{MARK}{reason}")
}

/// Whether the error of a `fail` is a correct "no".
pub fn is_correct(error: &str) -> bool {
    error.starts_with(MARK) || OF_BUILT_IN_CLIENTS.contains(&error) || OF_EXAMPLES.contains(&error)
}
