//! Defines the errors of a failed request, and turns them into messages for people.
//!
//! A *refusal* is a response with an error status. Its *envelope* is the JSON body, with fields such as `error`, `code`
//! and `message`.

use crate::address::is_on_this_machine;
use leasehold_client::wire::Envelope;
use leasehold_client::{Cause, StatusCode};
use leasehold_contract::RefusalCause;
use serde_json::{Value, json};
use thiserror::Error;

/// A server's refusal.
#[derive(Clone, Debug, Error)]
#[error("{}", self.text())]
pub struct Refusal {
    /// The status.
    pub status: StatusCode,
    /// The envelope as it came.
    pub envelope: Value,
}

impl Refusal {
    /// Returns the envelope's `error` field, or an empty string if it has none.
    pub fn error(&self) -> &str {
        self.envelope["error"].as_str().unwrap_or_default()
    }

    /// The engine's own code; empty when the engine was not asked.
    pub fn code(&self) -> &str {
        self.envelope["code"].as_str().unwrap_or_default()
    }

    /// Parses the envelope. The fields are empty if the response came from another program, such as a proxy.
    pub(crate) fn fields(&self) -> Envelope {
        Envelope::read(self.envelope.to_string().as_bytes()).unwrap_or_default()
    }

    /// Returns the refused field, if the refusal has this cause.
    pub(crate) fn field_with(&self, cause: RefusalCause) -> Option<String> {
        self.fields().fault.filter(|fault| fault.cause == cause.as_str()).map(|fault| fault.field)
    }

    /// The refusal for people.
    fn text(&self) -> String {
        // Build `code: message`, using `error` if there is no code or no message. Do not repeat a prefix that the
        // message already has.
        let Envelope { error, code, message, limit_bytes, .. } = self.fields();
        let (error, message) = (error.as_str(), message.as_deref().unwrap_or_default());
        let error = code.as_deref().filter(|_| !message.is_empty()).unwrap_or(error);
        let says_all = message.starts_with(error);
        let mut text = match (error.is_empty(), message.is_empty() || says_all) {
            (true, _) => format!("the server returned {}", self.status),
            (false, true) => if message.is_empty() { error } else { message }.to_owned(),
            (false, false) => format!("{error}: {message}"),
        };
        if let Some(limit) = limit_bytes.filter(|_| message.is_empty()) {
            text = format!("{text}: the request body is limited to {limit} bytes");
        }

        // Add a hint for common mistakes.
        if self.status == StatusCode::UNAUTHORIZED {
            text.push_str(" (pass an API key or the server's token with --token or LEASEHOLD_TOKEN)");
        }
        if self.code() == "scope_missing" {
            text.push_str(" (`leasehold whoami` shows the scopes of your API key)");
        }
        // The dashboard responds with 404 to a read, and with 403 to a write.
        if error.is_empty() && [StatusCode::NOT_FOUND, StatusCode::FORBIDDEN].contains(&self.status) {
            text.push_str(" (check that --url or LEASEHOLD_URL is the server's address, without the dashboard's /ui)");
        }
        if self.status.is_redirection() {
            text.push_str(" (redirects are not followed; use the final URL, which often starts with https://)");
        }
        text
    }
}

/// Why a request has no answer.
#[derive(Debug, Error)]
pub enum ClientError {
    /// The address cannot be used.
    #[error("{url} is not a valid server URL: {reason}")]
    Url {
        /// The address.
        url: String,
        /// The reason why it is invalid.
        reason: &'static str,
    },
    /// The token cannot be sent.
    #[error("the token contains a character that is not allowed in an HTTP header; check how it was copied")]
    Token,
    /// Nobody answers.
    #[error("{url} cannot be reached: {reason}")]
    Unreachable {
        /// The address.
        url: String,
        /// The cause of the failed connection.
        reason: String,
    },
    /// The answer took too long.
    #[error(
        "{url} did not respond in time; the server may be frozen or overloaded, and may still carry out the request"
    )]
    Late {
        /// The address.
        url: String,
    },
    /// The server refused.
    #[error(transparent)]
    Refused(Box<Refusal>),
    /// The answer makes no sense.
    #[error("the response does not look like it came from a Leasehold server: {0}")]
    Garbled(String),
}

impl ClientError {
    /// The refusal, if it is one.
    pub fn refusal(&self) -> Option<&Refusal> {
        if let Self::Refused(refusal) = self { Some(refusal) } else { None }
    }

    /// Returns true if the same request may succeed later.
    pub(crate) fn may_pass(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Late { .. } => true,
            Self::Refused(refusal) => match refusal.status.as_u16() {
                408 | 429 | 500.. => true,
                // Some proxies answer so while the server behind them restarts.
                404 => refusal.error().is_empty(),
                _ => refusal.fields().retryable == Some(true),
            },
            Self::Url { .. } | Self::Token | Self::Garbled(_) => false,
        }
    }

    pub(crate) fn of_transport(url: &str, error: leasehold_client::Error) -> Self {
        use leasehold_client::Error;
        let hint = match error {
            Error::Url { url, reason } => return Self::Url { url, reason },
            Error::Token => return Self::Token,
            Error::Late(_) => return Self::Late { url: url.to_owned() },
            Error::TooLarge(_) => return Self::Garbled(error.to_string()),
            Error::Authority(_) | Error::Tls { .. } => "to trust a private CA, set --ca-file or LEASEHOLD_CA_FILE",
            Error::Broken(_) => "the request may have been carried out; if the server uses TLS, use https://",
            _ if is_on_this_machine(url) => "start a server with `leasehold dev`, or set --url or LEASEHOLD_URL",
            _ => "check the address in --url or LEASEHOLD_URL",
        };
        Self::Unreachable { url: url.to_owned(), reason: format!("{error} ({hint})") }
    }

    pub(crate) fn of_cause(url: &str, cause: Cause<'_>) -> Self {
        match cause {
            Cause::Unanswered(error) => Self::of_transport(url, error.clone()),
            Cause::Refused(status, envelope) => Self::Refused(Box::new(Refusal { status, envelope: json!(envelope) })),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeat_is_suggested_where_it_may_help() {
        assert!(ClientError::Late { url: "x".to_owned() }.may_pass());
        for (status, envelope, may_pass) in [
            (503_u16, json!({"error": "busy", "retryable": true}), true),
            (429, json!({"error": "busy", "retryable": true}), true),
            (502, json!(null), true),
            (404, json!(null), true),
            (404, json!({"error": "execution_not_found"}), false),
            (409, json!({"code": "cycle_detected"}), false),
            (400, json!({"code": "invalid_input"}), false),
        ] {
            let error = ClientError::Refused(Box::new(Refusal { status: status.try_into().unwrap(), envelope }));
            assert_eq!(error.may_pass(), may_pass, "{error}");
        }
    }

    #[test]
    fn a_refusal_says_each_thing_once() {
        for (envelope, text) in [
            (json!({"error": "a: b", "message": "a: b"}), "a: b"),
            (json!({"error": "a", "code": "a", "message": "a: why"}), "a: why"),
            (json!({"error": "a: why", "code": "a", "message": "why"}), "a: why"),
            (json!({"error": "state_conflict", "code": "x", "message": "why"}), "x: why"),
            (json!({"error": "state_conflict", "message": "x: why"}), "state_conflict: x: why"),
            (
                json!({"error": "payload_too_large", "limit_bytes": 7}),
                "payload_too_large: the request body is limited to 7 bytes",
            ),
            (json!(null), "the server returned 409 Conflict"),
        ] {
            assert_eq!(Refusal { status: StatusCode::CONFLICT, envelope }.to_string(), text);
        }
    }
}
