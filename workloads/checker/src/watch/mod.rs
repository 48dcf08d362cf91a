//! Watches: streams of changes, in the order of the store's revisions.
//!
//! ```text
//! operations ── streams ──> watches, writes ── changes ──> all changes, by revision
//!                               └── judge, alone (filter, order, bookmarks, previous values)
//!                               └── judge, against all changes (reliable, resumable)
//! ```
//!
//! A watch is invoked with `{"key":"a"}`, `{"prefix":"a"}` or neither, and
//! optionally with `"from"`, the first requested revision. Its result is a list of responses:
//!
//! ```text
//! {"events":[{"revision":5,"key":"a","value":1,"prev":0,"prev-revision":3,"create":false}],"progress":5}
//! ```
//!
//! A deletion has `"deleted":true`, or the value null if no `put` writes null.
//! `prev`, `prev-revision` and `create` may be omitted. `progress` is a bookmark:
//! all changes up to that revision have been delivered. Writes that return their revision (result
//! `{"revision":5}` of `put ["a",1]` and `delete "a"`) are changes too; other operations are
//! ignored. The further writes of a transaction add `"shared":true` to their result.
//! Changes that a watch with an unknown outcome delivered count as well.
//! A `poll` returns further responses of the last watch of its process.
//!
//! `revisions` is a second check of such histories, for writes and scans.
//!
//! The nine guarantees are those that etcd's robustness tests check (`tests/robustness/validate`):
//!
//! ```text
//! filter        nothing outside of the range, or before the first revision asked for
//! ordered       revisions never go down
//! unique        a change comes once
//! atomic        a revision is not split over two responses
//! bookmarkable  all that a bookmark covers has come before it, and nothing later
//! reliable      nothing is left out between the first change and the last
//! resumable     nothing is left out between the revision asked for and the first change
//! prev-kv       the previous value and its revision are those of the change before
//! is-create     a change creates its key if that was not there
//! ```
//!
//! A change must also have the value and the revision of its write (`inconsistent-change`).

mod changes;
mod judge;
mod origins;
pub(super) mod revisions;
mod streams;

#[cfg(test)]
mod tests;

pub(super) use judge::check;
