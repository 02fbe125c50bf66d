//! Classifies the reasons for which a pipeline of Redis commands got no answer.
//!
//! The class tells the caller whether the commands may have run, and whether a retry can succeed without an operator's
//! help.

use redis::{ErrorKind, RedisError};

/// A pipeline without an answer. Nothing was sent, except with [`PipelineError::Lost`].
#[derive(Clone, Debug)]
pub(crate) enum PipelineError {
    /// There was no connection.
    Unreached(String),
    /// The server has no room for another client. The text names cause and remedy.
    Crowded(String),
    /// The server is a replica.
    Replica(String),
    /// The login, a certificate or the address is wrong, which needs an operator. The text names cause and remedy.
    Denied(String),
    /// The pipeline may have been sent, but the connection broke or timed out.
    Lost(String),
}

impl PipelineError {
    /// Classifies the failure of a connection attempt.
    pub(super) fn of_connect(address: &str, error: &RedisError) -> Self {
        let text = format!("{address}: {error}");
        if error.kind() == ErrorKind::AuthenticationFailed
            || matches!(error.code(), Some("NOAUTH" | "WRONGPASS" | "NOPERM"))
        {
            return Self::Denied(format!(
                "The store rejected the credentials: {text}. Check the user and password in the store's address; for \
                 a password that changes, use password_file or password_command."
            ));
        }
        // The errors of rustls arrive as I/O errors, so only their text identifies them.
        let of_tls = ["peer certificate", "fatal alert", "corrupt message"].iter().any(|part| text.contains(part));
        if of_tls || error.kind() == ErrorKind::InvalidClientConfig {
            return Self::Denied(format!(
                "TLS to the store failed: {text}. Check the host name; set cacert for a private CA, and cert and key \
                 for a client certificate."
            ));
        }
        if text.contains("switch database") {
            return Self::Denied(format!(
                "The store cannot be used: {text}. Check the database number in its address."
            ));
        }
        Self::Unreached(text)
    }

    /// Classifies the error that a server sends before it closes a new connection.
    pub(super) fn of_greeting(address: &str, error: &str) -> Self {
        let text = format!("{address} refuses new connections: {}", error.trim_end_matches('.'));
        if error.contains("max number of clients") {
            Self::Crowded(format!("{text}. Raise its maxclients, or close other clients."))
        } else if error.starts_with("DENIED") {
            Self::Denied(format!("{text}."))
        } else {
            Self::Unreached(text)
        }
    }

    /// Returns the more helpful of two servers' failures. `Denied` is the most helpful, then `Crowded`, then `Replica`.
    /// Of two equal ones, the later is returned, except that the first `Denied` stays.
    pub(super) fn or(self, later: Self) -> Self {
        match (&self, &later) {
            (Self::Denied(_), _)
            | (Self::Replica(_), Self::Unreached(_) | Self::Lost(_))
            | (Self::Crowded(_), Self::Replica(_) | Self::Unreached(_) | Self::Lost(_)) => self,
            _ => later,
        }
    }

    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Unreached(text)
            | Self::Crowded(text)
            | Self::Replica(text)
            | Self::Denied(text)
            | Self::Lost(text) => text,
        }
    }
}
