//! Calls to a server, as a worker makes them.

use leasehold_client::{Authority, Client, Error, Request, Response};
use serde_json::Value;
use std::fmt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

/// Why a call to a server came to nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteError {
    /// The address, the token or a certificate cannot be used.
    Address(&'static str),
    /// Nobody answered, or not in time.
    Unreachable(String),
    /// The server refused.
    Refused {
        /// The HTTP status.
        status: u16,
        /// The engine's code; the server's own word when the engine was not
        /// asked.
        code: String,
        /// For people.
        message: String,
    },
    /// The answer is none of such a server.
    Garbled(String),
}

impl RemoteError {
    /// Returns true if the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Refused { status, .. } => matches!(status, 408 | 429 | 500..),
            Self::Address(_) | Self::Garbled(_) => false,
        }
    }

    /// The code of a refusal; empty without one.
    pub fn code(&self) -> &str {
        if let Self::Refused { code, .. } = self { code } else { "" }
    }

    /// Returns true if the content was refused, and not the caller or the moment.
    pub(super) fn refuses_content(&self) -> bool {
        matches!(self, Self::Refused { status: status @ 400.., .. } if !matches!(status, 401 | 407))
            && !self.is_retryable()
    }

    /// Returns true if the lease is permanently lost.
    pub(super) fn means_lost(&self) -> bool {
        self.means_ended() || matches!(self.code(), "stale_lease" | "lease_expired" | "lease_revoked")
    }

    /// Returns true if the execution is no longer running.
    pub(super) fn means_ended(&self) -> bool {
        matches!(self.code(), "execution_not_active" | "execution_not_found")
    }
}

impl fmt::Display for RemoteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(reason) => f.write_str(reason),
            Self::Unreachable(reason) => write!(f, "the server cannot be reached: {reason}"),
            Self::Refused { status, code, message } => write!(f, "the server answered {status} {code}: {message}"),
            Self::Garbled(reason) => write!(f, "the answer is not one of a leasehold server: {reason}"),
        }
    }
}

impl std::error::Error for RemoteError {}

fn remote(error: Error) -> RemoteError {
    match error {
        Error::Url { reason, .. } | Error::Authority(reason) | Error::Tls { advice: reason, .. } => {
            RemoteError::Address(reason)
        }
        Error::Token => RemoteError::Address("the token holds a character that no header can carry"),
        Error::TooLarge(_) => RemoteError::Garbled(error.to_string()),
        _ => RemoteError::Unreachable(error.to_string()),
    }
}

/// Exchanges JSON with a server.
pub(super) struct Connection {
    client: Client,
    /// Set by the first success. From then on, a wrong certificate or a proxy's 404 is an outage, not a wrong address.
    proven: AtomicBool,
}

impl Connection {
    pub fn new(url: &str, token: Option<&str>) -> Result<Self, RemoteError> {
        Ok(Self { client: Client::new(url, token).map_err(remote)?, proven: AtomicBool::new(false) })
    }

    pub fn trusting(&self, ca_file: &Path) -> Result<Self, RemoteError> {
        let client = Authority::from_file(ca_file).and_then(|authority| self.client.trusting(&authority));
        Ok(Self { client: client.map_err(remote)?, proven: AtomicBool::new(false) })
    }

    pub async fn get(&self, path: &str) -> Result<Value, RemoteError> {
        self.send(Request::get(path)).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> Result<Value, RemoteError> {
        self.send(Request::post(path).json(body.to_string())).await
    }

    pub async fn send(&self, request: Request<'_>) -> Result<Value, RemoteError> {
        let proven = self.proven.load(Ordering::Relaxed);
        let Response { status, bytes, .. } = self.client.send(request).await.map_err(|error| match error {
            Error::Tls { .. } if proven => RemoteError::Unreachable(error.to_string()),
            _ => remote(error),
        })?;
        if status.is_success() {
            self.proven.store(true, Ordering::Relaxed);
            let bytes = if bytes.is_empty() { &b"null"[..] } else { &bytes[..] };
            return serde_json::from_slice(bytes).map_err(|error| RemoteError::Garbled(error.to_string()));
        }
        let envelope: Value = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
        let text = |field: &str| envelope[field].as_str().or_else(|| envelope["error"].as_str());
        let code = text("code").unwrap_or_default().to_owned();
        if proven && code.is_empty() && status == 404 {
            return Err(RemoteError::Unreachable(format!("a proxy answered {status}")));
        }
        let message = text("message").or(status.canonical_reason()).unwrap_or_default().to_owned();
        Err(RemoteError::Refused { status: status.as_u16(), code, message })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_and_tokens_that_can_be_used_are_taken() {
        assert!(Connection::new("http://127.0.0.1:7420/", Some("secret")).is_ok());
        for (url, token) in [("127.0.0.1:7420", None), ("ftp://host", None), ("http://h/?q", None)] {
            assert!(matches!(Connection::new(url, token), Err(RemoteError::Address(_))), "{url}");
        }
        assert!(matches!(Connection::new("http://h", Some("a\nb")), Err(RemoteError::Address(_))));
    }

    #[test]
    fn what_the_server_cannot_answer_now_is_worth_a_repeat_and_a_lost_lease_is_not() {
        let refused =
            |status, code: &str| RemoteError::Refused { status, code: code.to_owned(), message: String::new() };
        assert!(RemoteError::Unreachable(String::new()).is_retryable());
        assert!(refused(503, "outcome_unknown").is_retryable() && refused(429, "resource_exhausted").is_retryable());
        assert!(!refused(409, "stale_lease").is_retryable() && refused(409, "stale_lease").means_lost());
        assert!(refused(409, "execution_not_active").means_ended() && !refused(409, "stale_lease").means_ended());
    }
}
