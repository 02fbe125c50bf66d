//! Defines the error of an unusable address, and the one that ends a remote worker.

use leasehold_client::{Cause, Error};
use leasehold_contract::EngineError;

/// The code of the error for a server that is of an earlier release than this SDK.
pub(super) const SERVER_TOO_OLD: &str = "server_too_old";

/// The error of a remote client or worker. [`Self::is_retryable`] says whether a repeat may succeed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RemoteError {
    /// The address, the token or a certificate cannot be used.
    #[error("{0}")]
    Address(&'static str),
    /// The server did not respond in time, or could not be reached.
    #[error("the server cannot be reached: {0}")]
    Unreachable(String),
    /// The server refused.
    #[error("the server returned {status} {code}: {message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The engine's error code, or the HTTP layer's if the request did not reach the engine.
        code: String,
        /// The explanation for people.
        message: String,
    },
    /// The response does not look like that of a Leasehold server.
    #[error("unexpected response: {0}; check that the address is a Leasehold server")]
    Garbled(String),
    /// The server is of an earlier release than this SDK. The text names both versions.
    #[error("{0}")]
    ServerTooOld(String),
}

impl RemoteError {
    /// The error for an address or a certificate authority that is given to an embedded client or worker.
    pub(crate) const EMBEDDED: Self = Self::Address(
        "a client or worker of an embedded node has no server address; create one with `new(url, token)`",
    );

    /// Returns true if the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Refused { status, .. } => matches!(status, 408 | 429 | 500..),
            Self::Address(_) | Self::Garbled(_) | Self::ServerTooOld(_) => false,
        }
    }

    /// The code of a refusal; empty without one.
    pub fn code(&self) -> &str {
        match self {
            Self::Refused { code, .. } => code,
            Self::ServerTooOld(_) => SERVER_TOO_OLD,
            Self::Address(_) | Self::Unreachable(_) | Self::Garbled(_) => "",
        }
    }

    /// Converts the error of a request that has no response.
    pub(super) fn unanswered(error: &Error) -> Self {
        match error {
            Error::Url { reason, .. } | Error::Authority(reason) | Error::Tls { advice: reason, .. } => {
                Self::Address(reason)
            }
            Error::Token => {
                Self::Address("the token contains a space, a control character or non-ASCII text; copy it again")
            }
            Error::TooLarge(_) => Self::Garbled(error.to_string()),
            _ => Self::Unreachable(error.to_string()),
        }
    }

    /// Converts a failed poll. `proven` means that an earlier poll has succeeded. The address is then known to be
    /// right, so a wrong certificate or a proxy's 404 counts as an outage.
    pub(super) fn of_poll(cause: Cause<'_>, proven: bool) -> Self {
        match cause {
            Cause::Unanswered(error @ Error::Tls { .. }) if proven => Self::Unreachable(error.to_string()),
            Cause::Unanswered(error) => Self::unanswered(error),
            Cause::Refused(status, None) if proven && status == 404 => {
                Self::Unreachable(format!("a proxy returned {status}"))
            }
            Cause::Refused(status, None) => Self::Refused {
                status: status.as_u16(),
                code: String::new(),
                message: status.canonical_reason().unwrap_or_default().to_owned(),
            },
            Cause::Refused(status, Some(envelope)) => Self::Refused {
                status: status.as_u16(),
                code: envelope.code.as_ref().unwrap_or(&envelope.error).clone(),
                message: envelope.message.as_ref().unwrap_or(&envelope.error).clone(),
            },
        }
    }

    /// Converts an error that keeps a worker from starting. An invalid option gets the form in which the server would
    /// refuse it.
    pub(crate) fn of_start(error: EngineError) -> Self {
        match error.code() {
            "transport" => Self::Unreachable(error.to_string()),
            code => Self::Refused { status: 400, code: code.to_owned(), message: error.to_string() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_and_tokens_that_can_be_used_are_taken() {
        assert!(crate::RemoteWorker::new("http://127.0.0.1:7420/", Some("secret")).is_ok());
        for (url, token) in [("127.0.0.1:7420", None), ("ftp://host", None), ("http://h/?q", None)] {
            assert!(matches!(crate::RemoteWorker::new(url, token), Err(RemoteError::Address(_))), "{url}");
        }
        assert!(matches!(crate::RemoteWorker::new("http://h", Some("a\nb")), Err(RemoteError::Address(_))));
    }

    #[test]
    fn what_the_server_cannot_answer_now_is_worth_a_repeat_and_a_lost_lease_is_not() {
        let refused =
            |status, code: &str| RemoteError::Refused { status, code: code.to_owned(), message: String::new() };
        assert!(RemoteError::Unreachable(String::new()).is_retryable());
        assert!(refused(503, "outcome_unknown").is_retryable() && refused(429, "resource_exhausted").is_retryable());
        assert!(!refused(409, "stale_lease").is_retryable());
    }
}
