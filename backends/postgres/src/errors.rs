//! Converts failed calls to store errors.

use leasehold_backend::StoreError;
use leasehold_core::error::EngineError;
use sqlx::postgres::{PgDatabaseError, PgSeverity};

/// The phase in which a call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Nothing was sent.
    Before,
    /// In a transaction whose `COMMIT` was not sent: it ends with the
    /// connection.
    Within,
    /// A statement that is its own transaction was sent.
    Sent,
    /// The server ran all of it, or was told `COMMIT`, and did not confirm.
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
        let Sorted::Answered { kind, ended_connection: false } = sort(&self.source) else { return Session::Ended };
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
    Sound,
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
    Corrupt,
    /// A primary that is set to read only. No statement is ever sent to a standby.
    ReadOnly,
    /// A table has changed under a prepared statement.
    StalePlan,
    /// A prepared statement is missing, or exists already.
    ForeignStatement,
}

/// The SQLSTATE with which a commit fails that did not find its rows.
const DAMAGED: &str = "LH001";

fn kind_of(code: &str) -> Kind {
    match code {
        "53100" => Kind::Full,
        DAMAGED | "XX001" | "XX002" => Kind::Corrupt,
        "25006" => Kind::ReadOnly,
        "26000" | "42P05" => Kind::ForeignStatement,
        // Unlike the rest of its class, a missing prerequisite does not pass.
        "55000" => Kind::Permanent,
        // Locks, serialisation, resources, intervention, the system below.
        _ if ["40", "53", "55", "57", "58"].iter().any(|class| code.starts_with(class)) => Kind::Busy,
        _ => Kind::Permanent,
    }
}

enum Sorted {
    /// The server answered.
    Answered { kind: Kind, ended_connection: bool },
    /// The connection is gone or out of step, or there never was one.
    Lost,
    /// The call could not be put on the wire.
    Unsendable,
}

/// Returns true for errors that a pooler makes up when it loses the server, which may have committed.
fn hides_outcome(code: &str, ended_connection: bool) -> bool {
    code.starts_with("08") || ended_connection && code.starts_with("XX")
}

fn sort(error: &sqlx::Error) -> Sorted {
    if let Some(answer) = error.as_database_error().and_then(|error| error.try_downcast_ref::<PgDatabaseError>()) {
        let ended_connection = matches!(answer.severity(), PgSeverity::Fatal | PgSeverity::Panic);
        let code = answer.code();
        if hides_outcome(code, ended_connection) {
            return Sorted::Lost;
        }
        // The routine's name does not depend on the server's language.
        let about_plan = answer.routine() == Some("RevalidateCachedQuery") || answer.message().contains("cached plan");
        let kind = if code == "0A000" && about_plan { Kind::StalePlan } else { kind_of(code) };
        return Sorted::Answered { kind, ended_connection };
    }
    match error {
        sqlx::Error::Encode(_) => Sorted::Unsendable,
        _ => Sorted::Lost,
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
    match sort(&failed.source) {
        Sorted::Answered { ended_connection: true, .. } | Sorted::Lost => StoreError::busy(text),
        Sorted::Answered { kind, .. } => of_kind(kind, text),
        Sorted::Unsendable => StoreError::permanent(text),
    }
}

/// Classifies a failed write.
///
/// An error that the server answers with has rolled the transaction back,
/// except where the server was about to end: then a commit whose statement
/// had run may have become durable.
pub(crate) fn of_write(failed: &Failed) -> StoreError {
    let text = text_of(&failed.source);
    match (sort(&failed.source), failed.phase) {
        (Sorted::Unsendable, _) => StoreError::permanent(text),
        (Sorted::Answered { ended_connection: true, .. }, Phase::Committing)
        | (Sorted::Lost, Phase::Sent | Phase::Committing) => StoreError::unknown(text),
        (Sorted::Answered { ended_connection: true, .. } | Sorted::Lost, _) => StoreError::busy(text),
        (Sorted::Answered { kind, .. }, _) => of_kind(kind, text),
    }
}

/// Returns true if the server has ended a statement that waited too long for a lock.
pub(crate) fn is_lock_timeout(error: &StoreError) -> bool {
    matches!(error, StoreError::Busy { message } if message.ends_with("[55P03]"))
}

/// The error in one line; the server's detail says which row it is about.
pub(crate) fn text_of(error: &sqlx::Error) -> String {
    let Some(answer) = error.as_database_error().and_then(|error| error.try_downcast_ref::<PgDatabaseError>()) else {
        return error.to_string();
    };
    let detail = answer.detail().map(|detail| format!(" ({detail})")).unwrap_or_default();
    format!("{}{detail} [{}]", answer.message(), answer.code())
}

/// The SQLSTATE, where the server answered with one.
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
