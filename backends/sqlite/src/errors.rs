//! Converts failed statements to store errors.
//!
//! The engine must know whether a failed call can be retried, and whether a write may have taken effect. A commit takes
//! effect when its last page has been written to the write-ahead log.

use leasehold_backend::StoreError;
use leasehold_core::error::EngineError;

/// SQLite's primary result codes that matter here.
mod code {
    pub const ERROR: i32 = 1;
    pub const BUSY: i32 = 5;
    pub const LOCKED: i32 = 6;
    pub const NOMEM: i32 = 7;
    pub const INTERRUPT: i32 = 9;
    pub const IOERR: i32 = 10;
    pub const CORRUPT: i32 = 11;
    pub const FULL: i32 = 13;
    pub const SCHEMA: i32 = 17;
    pub const NOTADB: i32 = 26;
    /// An extended code, as sqlx spells it.
    pub const CONSTRAINT_TRIGGER: &str = "1811";
    pub const IOERR_WRITE: &str = "778";
}

/// The message for `SQLITE_BUSY`. The store's own connections never block its writer, so another program must be the
/// cause.
pub(crate) const LOCKED: &str = "another program holds the SQLite file locked; end its open transaction";

/// Returns true if a statement has timed out waiting for another connection's lock.
pub(crate) fn is_locked(error: &sqlx::Error) -> bool {
    primary_code(error) == Some(code::BUSY)
}

/// Returns true when SQLite cannot compile a statement, for example without a collation or a function.
pub(crate) fn is_uncompiled(error: &sqlx::Error) -> bool {
    primary_code(error) == Some(code::ERROR)
}

/// Returns true if the system has refused a `write`. A commit has then not written its last page to the log.
pub(crate) fn is_failed_write(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    code.is_some_and(|code| code == code::IOERR_WRITE)
}

/// Describes an error for people.
pub(crate) fn text(error: &sqlx::Error) -> String {
    if is_locked(error) { LOCKED.to_owned() } else { error.to_string() }
}

/// The kind of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Somebody else holds a lock, or memory is short for the moment.
    Busy,
    /// The file could not be read or written.
    Io,
    /// The file is damaged.
    Corrupt,
    /// There is no room on the disk.
    Full,
    /// The statement is at fault, as with a violated constraint.
    Permanent,
    /// The connection's thread has ended, so the outcome of its last statement is unknown.
    Gone,
}

/// The primary result code behind an error, if SQLite gave one.
pub(crate) fn primary_code(error: &sqlx::Error) -> Option<i32> {
    let code: i32 = error.as_database_error()?.code()?.parse().ok()?;
    // The upper bytes of an extended code only detail the lowest one.
    Some(code & 0xff)
}

/// Returns true if a check failed in a [program](crate::programs), a trigger that runs all statements of a small
/// commit. No other trigger rolls back a transaction.
pub(crate) fn is_unexpected(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    code.is_some_and(|code| code == code::CONSTRAINT_TRIGGER)
}

/// Classifies an error by its result code.
pub(crate) fn classify(error: &sqlx::Error) -> Failure {
    match primary_code(error) {
        Some(code::BUSY | code::LOCKED | code::NOMEM | code::INTERRUPT | code::SCHEMA) => Failure::Busy,
        Some(code::IOERR) => Failure::Io,
        Some(code::FULL) => Failure::Full,
        Some(code::CORRUPT | code::NOTADB) => Failure::Corrupt,
        Some(_) => Failure::Permanent,
        None => match error {
            sqlx::Error::PoolTimedOut => Failure::Busy,
            sqlx::Error::Io(_) => Failure::Io,
            sqlx::Error::Encode(_) | sqlx::Error::Protocol(_) | sqlx::Error::PoolClosed => Failure::Permanent,
            _ => Failure::Gone,
        },
    }
}

/// Returns the error for a corrupt file.
pub(crate) fn damaged(error: &sqlx::Error) -> StoreError {
    StoreError::Corrupt(EngineError::corruption("database", "file", &error.to_string()))
}

/// Classifies a failed read. It had no effect, so it is retryable unless the statement itself is at fault.
pub(crate) fn of_read(error: sqlx::Error) -> StoreError {
    match classify(&error) {
        Failure::Busy | Failure::Io | Failure::Gone => StoreError::busy(text(&error)),
        Failure::Corrupt => damaged(&error),
        Failure::Full => StoreError::full(error.to_string()),
        Failure::Permanent => StoreError::permanent(error.to_string()),
    }
}

/// Classifies a failed write, after its transaction has ended.
///
/// `committing` is true if the `COMMIT` itself failed, and `rolled_back` if the rollback afterwards succeeded.
pub(crate) fn of_write(error: &sqlx::Error, committing: bool, rolled_back: bool) -> StoreError {
    let text = text(error);
    match classify(error) {
        Failure::Corrupt => damaged(error),
        _ if !rolled_back => StoreError::unknown(text),
        // A commit that failed on a lock or for lack of space has not written its last page, so it has no effect.
        Failure::Busy => StoreError::busy(text),
        Failure::Full => StoreError::full(text),
        Failure::Permanent => StoreError::permanent(text),
        Failure::Gone if !committing => StoreError::busy(text),
        Failure::Io | Failure::Gone => StoreError::unknown(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sqlx::sqlite::SqliteConnectOptions;
    use sqlx::{ConnectOptions, Executor};

    async fn failing(sql: &'static str) -> sqlx::Error {
        let mut connection = SqliteConnectOptions::new().in_memory(true).connect().await.unwrap();
        connection.execute(sql).await.unwrap_err()
    }

    #[tokio::test]
    async fn a_constraint_is_permanent_once_it_is_rolled_back() {
        let error = failing("CREATE TABLE t (x UNIQUE); INSERT INTO t VALUES (1), (1)").await;
        assert_eq!(classify(&error), Failure::Permanent);
        assert!(matches!(of_write(&error, false, true), StoreError::Permanent { .. }));
        assert!(matches!(of_write(&error, false, false), StoreError::Unknown { .. }));
        assert!(matches!(of_read(error), StoreError::Permanent { .. }));
    }

    #[tokio::test]
    async fn a_mistake_in_a_statement_is_permanent() {
        assert_eq!(classify(&failing("SELECT x FROM nowhere").await), Failure::Permanent);
    }

    #[test]
    fn a_lost_connection_leaves_only_a_commit_unknown() {
        let error = sqlx::Error::WorkerCrashed;
        assert!(matches!(of_write(&error, true, true), StoreError::Unknown { .. }));
        assert!(matches!(of_write(&error, false, false), StoreError::Unknown { .. }));
        assert!(matches!(of_write(&error, false, true), StoreError::Busy { .. }));
    }

    #[test]
    fn an_unreadable_file_leaves_a_write_unknown_and_a_read_to_be_repeated() {
        let error = || sqlx::Error::Io(std::io::Error::other("gone"));
        assert!(matches!(of_write(&error(), false, true), StoreError::Unknown { .. }));
        assert!(matches!(of_read(error()), StoreError::Busy { .. }));
    }
}
