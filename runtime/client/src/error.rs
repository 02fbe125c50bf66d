//! The reasons for which a request has no response.

use rustls::CertificateError;
use std::error::Error as StdError;
use std::time::Duration;

/// A request without a response. A status other than 2xx is a response, not an error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The address cannot be used.
    #[error("{url}: {reason}")]
    Url {
        /// The address, without credentials.
        url: String,
        /// The cause.
        reason: &'static str,
    },
    /// The token cannot be sent.
    #[error("the token contains a space, a control character or non-ASCII text; copy it again")]
    Token,
    /// The certificates of a private authority cannot be used.
    #[error("{0}")]
    Authority(&'static str),
    /// The TLS handshake failed. The request was not sent.
    #[error("{advice} ({detail})")]
    Tls {
        /// The cause and the remedy.
        advice: &'static str,
        /// The message of the TLS library.
        detail: String,
    },
    /// No connection was made. The request was not sent.
    #[error("{0}")]
    Connect(String),
    /// The connection broke. The request may have taken effect.
    #[error("the connection was lost: {0}")]
    Broken(String),
    /// The deadline passed. The request may have taken effect.
    #[error("no response within {0:?}")]
    Late(Duration),
    /// The response is larger than any that a server sends.
    #[error("the response exceeds the limit of {0} bytes")]
    TooLarge(usize),
}

impl Error {
    pub(crate) fn of_request(error: &hyper_util::client::legacy::Error) -> Self {
        if !error.is_connect() {
            return Self::broken(error);
        }
        let cause = innermost(error);
        cause.downcast_ref().map_or_else(|| Self::Connect(cause.to_string()), explain)
    }

    pub(crate) fn broken(error: &(dyn StdError + 'static)) -> Self {
        Self::Broken(innermost(error).to_string())
    }
}

/// Returns the first cause, such as "connection refused".
fn innermost<'a>(error: &'a (dyn StdError + 'static)) -> &'a (dyn StdError + 'static) {
    // `io::Error::source` skips the error that it wraps.
    match error.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
        Some(wrapped) => innermost(wrapped),
        None => error.source().map_or(error, innermost),
    }
}

/// Adds the remedy to a failed handshake.
pub(crate) fn explain(error: &rustls::Error) -> Error {
    use CertificateError::{
        BadSignature, Expired, ExpiredContext, NotValidForName, NotValidForNameContext, NotValidYet,
        NotValidYetContext, UnknownIssuer,
    };
    let advice = match error {
        rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            "the server's certificate is not signed by a trusted CA; pass that CA's certificate as the CA file"
        }
        rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
            "the server's certificate is for another host name; use that name in the address"
        }
        rustls::Error::InvalidCertificate(
            Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. },
        ) => "the server's certificate has expired or is not valid yet; renew it, or check this machine's clock",
        rustls::Error::InvalidCertificate(_) => {
            "the server's certificate cannot be used; it needs version 3, CA:FALSE and a subjectAltName"
        }
        rustls::Error::InvalidMessage(_) => "the server does not speak TLS on this port; use http:// or another port",
        _ => "the TLS handshake failed; the server must offer TLS 1.2 or 1.3 for this name",
    };
    Error::Tls { advice, detail: error.to_string() }
}
