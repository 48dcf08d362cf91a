//! Classifies the errors of a server.

use platform::output;
use tokio_postgres::error::SqlState;

use crate::outcome::Failure;

/// Nothing takes effect before COMMIT.
impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Failure {
        rolled_back(&error)
    }
}

/// A conflict with another transaction or a violated constraint is a correct answer.
fn rolled_back(error: &tokio_postgres::Error) -> Failure {
    if error.code().is_some_and(is_rollback) {
        Failure::answered_no(text(error))
    } else {
        Failure::without_effect(text(error))
    }
}

/// The transaction was certainly rolled back only if the server gives a reason for it.
pub(super) fn commit_failure(error: &tokio_postgres::Error) -> Failure {
    if error.code().is_some_and(is_rollback) {
        rolled_back(error)
    } else {
        Failure::in_doubt(text(error))
    }
}

/// Error codes with which COMMIT is refused (PostgreSQL, appendix A, classes 23 and 40). Other
/// errors, such as those of a shutdown, may follow after the commit is on disk.
fn is_rollback(code: &SqlState) -> bool {
    let is_unknown = *code == SqlState::T_R_STATEMENT_COMPLETION_UNKNOWN;
    !is_unknown && matches!(code.code().get(..2), Some("23" | "40"))
}

/// Whether the server lacks a feature, function or table, or keeps it from this user (classes 0A and
/// 42).
pub(super) fn is_unsupported(error: &tokio_postgres::Error) -> bool {
    error.code().is_some_and(|code| matches!(code.code().get(..2), Some("0A" | "42")))
}

fn text(error: &tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(answer) => format!("{}: {}", answer.code().code(), answer.message()),
        None => output::format_error_chain(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rollback_makes_a_failed_commit_definite() {
        let definite = ["40001", "40P01", "23505"];
        assert!(definite.iter().all(|code| is_rollback(&SqlState::from_code(code))));
        // Unknown completion, shutdown by an operator, lost connection, disk full.
        let doubtful = ["40003", "57P01", "57P02", "08006", "53100", "00000"];
        assert!(!doubtful.iter().any(|code| is_rollback(&SqlState::from_code(code))));
    }
}
