//! Classifies failed connection attempts, so that the node knows whether to retry, and its error can tell the operator
//! what to fix.
//!
//! Connection poolers and proxies use one SQLSTATE for many causes, so the message's text is examined too.

use crate::errors;
use std::io::ErrorKind;

/// The cause of a failed connection attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// No server answered at the address.
    Unreachable,
    /// The server is starting or stopping.
    Occupied,
    /// The server, the role or a pooler has no connection left.
    AtLimit,
    /// The login succeeded, and the first query got no answer. A pooler queues its clients like that.
    Queued,
    /// The server is a standby, or is set to read only.
    NoPrimary,
    /// A pooler refuses the settings that were sent at connect.
    Settings,
    /// The role or its password was rejected.
    Login,
    /// The database does not exist.
    Database,
    Tls,
    Other,
}

impl Cause {
    pub(crate) fn of(error: &sqlx::Error) -> Self {
        match error {
            sqlx::Error::Database(answer) => {
                Self::of_answer(&errors::code_of(error).unwrap_or_default(), answer.message())
            }
            // rustls reports a failed handshake as invalid data.
            sqlx::Error::Io(error) if error.kind() == ErrorKind::InvalidData => Self::Tls,
            sqlx::Error::Tls(_) | sqlx::Error::Configuration(_) => Self::Tls,
            // A forwarded port without a server behind it closes early, which is a protocol error.
            _ => Self::Unreachable,
        }
    }

    /// Classifies the server's error by its SQLSTATE and its message. Class 28 is invalid authorization, `3D000` is an
    /// unknown database, and `53300` is too many connections. The classes at the end are for connection failures,
    /// insufficient resources, unavailable objects, operator intervention and internal errors.
    fn of_answer(code: &str, message: &str) -> Self {
        let message = message.to_lowercase();
        let has = |parts: &[&str]| parts.iter().any(|part| message.contains(part));
        if has(&["startup parameter", "command-line options"]) {
            Self::Settings
        } else if code.starts_with("28")
            || has(&["authentication failed", "password", "no such user", "user not found"])
        {
            Self::Login
        } else if code == "3D000" || has(&["no such database"]) || has(&["database"]) && has(&["does not exist"]) {
            Self::Database
        } else if has(&["ssl required", "sslmode"]) {
            Self::Tls
        } else if code == "53300" || has(&["max clients", "no more connections"]) {
            Self::AtLimit
        } else if ["08", "53", "55", "57", "XX"].iter().any(|class| code.starts_with(class)) {
            Self::Occupied
        } else {
            Self::Other
        }
    }

    /// Returns true if a later attempt can succeed without anybody's help.
    pub(crate) fn is_transient(self) -> bool {
        matches!(self, Self::Unreachable | Self::Occupied | Self::AtLimit | Self::Queued | Self::NoPrimary)
    }

    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::Unreachable => "Check the host, the port and the TLS mode, and that the server is running",
            Self::Occupied | Self::AtLimit => {
                "Wait until the server accepts connections, or raise its connection limit"
            }
            Self::Queued => {
                "The login succeeded, so a pooler probably has no free connection: raise its pool size \
                 (default_pool_size of PgBouncer), or use transaction mode"
            }
            Self::NoPrimary => "Point the store's URL at the primary, or list all hosts in it",
            Self::Settings => "Remove `options` from the store's URL and unset PGOPTIONS: the pooler rejects them",
            Self::Login => {
                "Check the role, its password and the server's pg_hba.conf; for a password that changes, use \
                 password_file or password_command in the URL"
            }
            Self::Database => "Create the database first, or use another one",
            Self::Tls => {
                "Check sslmode and the host name; set sslrootcert for a private CA, and sslcert and sslkey for a \
                 client certificate"
            }
            Self::Other => {
                "Check the URL's parameters and the role's privileges; behind a pooler, set the store's option `pooler`"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_of_proxies_are_sorted_by_their_text() {
        for (code, message, cause) in [
            ("08P01", "unsupported startup parameter: options", Cause::Settings),
            ("XX000", "unsupported startup parameter in options: lock_timeout", Cause::Settings),
            ("0A000", "RDS Proxy currently doesn't support command-line options.", Cause::Settings),
            ("XX000", "password authentication failed for user 'me'", Cause::Login),
            ("08P01", "SASL authentication failed", Cause::Login),
            ("28P01", "Passwort-Authentifizierung fehlgeschlagen", Cause::Login),
            ("08P01", "no such database: shop", Cause::Database),
            ("XX000", "Max clients reached", Cause::AtLimit),
            ("08P01", "no more connections allowed (max_client_conn)", Cause::AtLimit),
            ("57P03", "the database system is starting up", Cause::Occupied),
            ("42501", "permission denied for database", Cause::Other),
        ] {
            assert_eq!(Cause::of_answer(code, message), cause, "{message}");
        }
    }
}
