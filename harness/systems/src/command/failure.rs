//! The errors that a history has for a client program that broke the protocol.

/// The prefix of the error for a program that exited. Errors in the program's own replies are recorded as they are.
pub(super) const ENDED: &str = "the client program ended";
pub(super) const ANSWERED: &str = "the client program answered";
pub(super) const WROTE: &str = "the client program wrote";
/// The error prefixes for correct replies to `open` and to `status` which say that the node does not serve.
pub(super) const NOT_OPEN: &str = "the client program did not open";
pub(super) const NOT_OK: &str = "the client program answered without `ok`";

/// The starts of the errors that the harness writes, and its texts for a missing error.
const OWN_STARTS: [&str; 5] = [
    "the client program ",
    "the client did not answer",
    "no answer in ",
    "no answer to `",
    "no answer within ",
];
const PLACEHOLDERS: [&str; 3] = ["no answer", "no error", "gave no error"];

/// A way in which a client program fails. A timeout does not count, because the node may be the cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientFailure {
    /// The program exited instead of replying.
    Ended,
    /// The program's output was no reply to the request.
    WrongReply,
}

impl ClientFailure {
    /// Whether an error of `open` or `status` is the program's report about its node, and no failure of the program.
    pub fn is_refusal(error: &str) -> bool {
        [NOT_OPEN, NOT_OK].iter().any(|refusal| error.contains(refusal))
    }

    /// The part of an error that a system or its client has said; empty if the harness wrote all of it.
    pub fn words_of_system(error: &str) -> &str {
        let quoted = |start: &&str| error.strip_prefix(start)?.strip_prefix(": ");
        let said = [NOT_OPEN, NOT_OK].iter().find_map(quoted).unwrap_or(error);
        let is_own =
            OWN_STARTS.iter().any(|start| said.starts_with(start)) || PLACEHOLDERS.contains(&said);
        if is_own { "" } else { said }
    }

    /// The failure that the error of an operation tells, if any.
    pub fn from_error(error: &str) -> Option<ClientFailure> {
        if error.starts_with(ENDED) {
            return Some(ClientFailure::Ended);
        }
        (error.starts_with(ANSWERED) || error.starts_with(WROTE))
            .then_some(ClientFailure::WrongReply)
    }
}
