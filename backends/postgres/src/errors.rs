//! Converts failed calls to store errors.
//!
//! The result depends on what the server reported ([`Classified`]), and on how far the call had got ([`Phase`]). For a
//! write, the important question is whether the transaction may have committed.

use leasehold_backend::StoreError;
use leasehold_core::error::EngineError;
use sqlx::postgres::{PgDatabaseError, PgSeverity};

/// The phase in which a call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Nothing was sent.
    Before,
    /// Inside a transaction whose `COMMIT` was not sent. Closing the connection rolls it back.
    Within,
    /// A statement that is its own transaction was sent.
    Sent,
    /// The statement has run or `COMMIT` was sent, but the server has not confirmed the commit.
    Committing,
}

/// A call that failed.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) source: sqlx::Error,
    pub(crate) phase: Phase,
}

impl Failed {
    pub(crate) fn before(source: sqlx::Error) -> Self {
        Self { source, phase: Phase::Before }
    }

    /// Returns the state in which the failure has left the session.
    pub(crate) fn session(&self) -> Session {
        let Classified::Answered { kind, ended_connection: false } = classify(&self.source) else {
            return Session::Ended;
        };
        match kind {
            Kind::ReadOnly | Kind::StalePlan => Session::Stale,
            Kind::ForeignStatement => Session::Shared,
            Kind::Busy | Kind::Full | Kind::Permanent | Kind::Corrupt => Session::Sound,
        }
    }
}

/// The state of a session after a failed call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Session {
    /// It can be used again.
    Sound,
    /// Its connection is closed or unusable.
    Ended,
    /// It would fail again, like the other open sessions. A new one may succeed.
    Stale,
    /// Its prepared statements are another client's, so a pooler shares it.
    Shared,
}

/// Describes a server in recovery.
pub(crate) const STANDBY: &str = "the server is a standby and does not accept writes";

/// The kind of failure that the server reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Busy,
    Full,
    Permanent,
    /// The store's data is damaged.
    Corrupt,
    /// A primary that is set to read only. No statement is ever sent to a standby.
    ReadOnly,
    /// A table has changed under a prepared statement.
    StalePlan,
    /// A prepared statement is missing, or exists already.
    ForeignStatement,
}

/// The store's own SQLSTATE, which a commit raises when a row that it must change is missing.
const DAMAGED: &str = "LH001";

/// Classifies a SQLSTATE.
fn kind_of(code: &str) -> Kind {
    match code {
        // disk_full
        "53100" => Kind::Full,
        // data_corrupted and index_corrupted
        DAMAGED | "XX001" | "XX002" => Kind::Corrupt,
        // read_only_sql_transaction
        "25006" => Kind::ReadOnly,
        // invalid_sql_statement_name and duplicate_prepared_statement
        "26000" | "42P05" => Kind::ForeignStatement,
        // object_not_in_prerequisite_state. Unlike the other errors of class 55, it is not transient.
        "55000" => Kind::Permanent,
        // The classes for rollbacks, insufficient resources, locks, operator intervention and system errors.
        _ if ["40", "53", "55", "57", "58"].iter().any(|class| code.starts_with(class)) => Kind::Busy,
        _ => Kind::Permanent,
    }
}

/// The known facts about a failed call.
enum Classified {
    /// The server answered.
    Answered { kind: Kind, ended_connection: bool },
    /// The connection was lost, broke the protocol or was never opened.
    Lost,
    /// A value could not be encoded, so nothing was sent.
    Unsendable,
}

/// Returns true for errors that a pooler makes up when it loses the server, which may have committed.
fn hides_outcome(code: &str, ended_connection: bool) -> bool {
    // Class 08 is for connection failures, and class XX for internal errors.
    code.starts_with("08") || ended_connection && code.starts_with("XX")
}

fn classify(error: &sqlx::Error) -> Classified {
    if let Some(answer) = error.as_database_error().and_then(|error| error.try_downcast_ref::<PgDatabaseError>()) {
        let ended_connection = matches!(answer.severity(), PgSeverity::Fatal | PgSeverity::Panic);
        let code = answer.code();
        if hides_outcome(code, ended_connection) {
            return Classified::Lost;
        }
        // The routine's name does not depend on the server's language.
        let about_plan = answer.routine() == Some("RevalidateCachedQuery") || answer.message().contains("cached plan");
        // `0A000` is feature_not_supported, which the server also uses when a table has changed under a cached plan.
        let kind = if code == "0A000" && about_plan { Kind::StalePlan } else { kind_of(code) };
        return Classified::Answered { kind, ended_connection };
    }
    match error {
        sqlx::Error::Encode(_) => Classified::Unsendable,
        _ => Classified::Lost,
    }
}

fn of_kind(kind: Kind, text: String) -> StoreError {
    match kind {
        Kind::Busy | Kind::StalePlan | Kind::ForeignStatement => StoreError::busy(text),
        Kind::ReadOnly => StoreError::full(format!(
            "the database is set to read only, which hosted services do when its disk is full; add space or turn \
             default_transaction_read_only off ({text})"
        )),
        Kind::Full => StoreError::full(text),
        Kind::Permanent => StoreError::permanent(text),
        Kind::Corrupt => StoreError::Corrupt(EngineError::corruption("database", "rows", &text)),
    }
}

/// Classifies a failed read. It had no effect, so it is retryable unless the statement itself is at fault.
pub(crate) fn of_read(failed: &Failed) -> StoreError {
    let text = text_of(&failed.source);
    match classify(&failed.source) {
        Classified::Answered { ended_connection: true, .. } | Classified::Lost => StoreError::busy(text),
        Classified::Answered { kind, .. } => of_kind(kind, text),
        Classified::Unsendable => StoreError::permanent(text),
    }
}

/// Classifies a failed write.
///
/// An error that the server answers with has rolled the transaction back,
/// except where the server was about to end: then a commit whose statement
/// had run may have become durable.
pub(crate) fn of_write(failed: &Failed) -> StoreError {
    let text = text_of(&failed.source);
    match (classify(&failed.source), failed.phase) {
        (Classified::Unsendable, _) => StoreError::permanent(text),
        (Classified::Answered { ended_connection: true, .. }, Phase::Committing)
        | (Classified::Lost, Phase::Sent | Phase::Committing) => StoreError::unknown(text),
        (Classified::Answered { ended_connection: true, .. } | Classified::Lost, _) => StoreError::busy(text),
        (Classified::Answered { kind, .. }, _) => of_kind(kind, text),
    }
}

/// Returns true if the server has ended a statement that waited too long for a lock.
pub(crate) fn is_lock_timeout(error: &StoreError) -> bool {
    matches!(error, StoreError::Busy { message, .. } if message.ends_with("[55P03]"))
}

/// Formats an error as one line, including the server's detail, which names the affected row.
pub(crate) fn text_of(error: &sqlx::Error) -> String {
    let Some(answer) = error.as_database_error().and_then(|error| error.try_downcast_ref::<PgDatabaseError>()) else {
        return error.to_string();
    };
    let detail = answer.detail().map_or_default(|detail| format!(" ({detail})"));
    format!("{}{detail} [{}]", answer.message(), answer.code())
}

/// Returns the SQLSTATE, if the server sent one.
pub(crate) fn code_of(error: &sqlx::Error) -> Option<String> {
    Some(error.as_database_error()?.code()?.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(phase: Phase) -> Failed {
        Failed { source: sqlx::Error::Io(std::io::Error::other("gone")), phase }
    }

    #[test]
    fn a_lost_connection_leaves_only_what_was_sent_unknown() {
        for phase in [Phase::Before, Phase::Within] {
            assert!(matches!(of_write(&failed(phase)), StoreError::Busy { .. }));
        }
        for phase in [Phase::Sent, Phase::Committing] {
            assert!(matches!(of_write(&failed(phase)), StoreError::Unknown { .. }));
        }
        assert!(matches!(of_read(&failed(Phase::Sent)), StoreError::Busy { .. }));
    }

    #[test]
    fn an_error_that_a_pooler_makes_up_leaves_the_outcome_unknown() {
        assert!(hides_outcome("XX000", true) && hides_outcome("08P01", true) && hides_outcome("08006", false));
        assert!(!hides_outcome("XX000", false) && !hides_outcome("57P01", true));
    }

    #[test]
    fn codes_are_sorted_by_what_the_engine_does() {
        for (code, kind) in [
            ("40001", Kind::Busy),
            ("40P01", Kind::Busy),
            ("55P03", Kind::Busy),
            ("57014", Kind::Busy),
            ("57P03", Kind::Busy),
            ("53300", Kind::Busy),
            ("53200", Kind::Busy),
            ("58030", Kind::Busy),
            ("25006", Kind::ReadOnly),
            ("55000", Kind::Permanent),
            ("26000", Kind::ForeignStatement),
            ("42P05", Kind::ForeignStatement),
            ("53100", Kind::Full),
            ("23505", Kind::Permanent),
            ("42P01", Kind::Permanent),
            ("42501", Kind::Permanent),
            ("22021", Kind::Permanent),
            ("LH001", Kind::Corrupt),
            ("XX001", Kind::Corrupt),
            ("XX000", Kind::Permanent),
        ] {
            assert_eq!(kind_of(code), kind, "{code}");
        }
    }
}
