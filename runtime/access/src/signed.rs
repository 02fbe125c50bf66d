//! Signs and checks login cookies and read tokens. Neither is stored.
//!
//! A cookie (`lhc_`) keeps a user logged in to the dashboard. A [read token](crate#terms) begins with `lhr_`. These are
//! their formats:
//!
//! ```text
//! lhc_ISSUER.GENERATION.EXPIRY.SIGNATURE
//! lhr_ISSUER.GENERATION.EXPIRY.EXECUTION.CREATION.SIGNATURE
//! lhr_ISSUER.GENERATION.EXPIRY.actor.ADDRESS_AND_FIELDS.SIGNATURE
//! ```
//!
//! * The issuer is the id of an API key, or `root` for the server's own token.
//! * The generation counts the rotations of that key's secret.
//! * The expiry and the execution's creation time are Unix times in milliseconds.
//! * An actor's address and fields are a JSON array in base64.
//! * The signature is an HMAC-SHA256 of the text before it.

use crate::caller::{Credential, TokenTarget};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use leasehold_core::access::SigningSecret;
use leasehold_core::mailbox::MailboxAddress;
use leasehold_core::time::TimestampMs;
use sha2::Sha256;
use std::fmt;
use std::time::Duration;
use subtle::ConstantTimeEq;

/// The life of a login.
pub const LOGIN_TTL: Duration = Duration::from_hours(12);

/// The default life of a read token.
pub const READ_TOKEN_TTL: Duration = Duration::from_mins(15);

/// The longest life of a read token.
pub const READ_TOKEN_TTL_MAX: Duration = Duration::from_hours(24);

/// The prefixes of a cookie's value and of a read token.
pub(crate) const COOKIE: &str = "lhc_";
pub(crate) const READ_TOKEN: &str = "lhr_";

/// Returns true if a bearer token has the form of a read token, be it valid or not.
pub fn is_read_token(bearer: &[u8]) -> bool {
    bearer.starts_with(READ_TOKEN.as_bytes())
}

/// A cookie's value or a read token.
#[derive(Clone)]
pub struct Signed {
    /// The text, which needs no escaping in a cookie or a URL. It belongs in no log.
    pub text: String,
    /// The time from which it is refused.
    pub expires_at: TimestampMs,
}

impl fmt::Debug for Signed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signed").field("expires_at", &self.expires_at).finish_non_exhaustive()
    }
}

/// The content of a cookie or a read token.
pub(crate) struct Claims {
    /// The key, or none for the root key.
    pub issuer: Option<Credential>,
    pub expires_at: TimestampMs,
    /// The target of a read token, or `None` in a cookie.
    pub token_target: Option<TokenTarget>,
}

/// Starts an HMAC under the signing secret.
fn keyed(secret: &SigningSecret) -> Hmac<Sha256> {
    Hmac::new_from_slice(secret.reveal()).expect("an HMAC takes a key of any length")
}

/// Derives a short public label from the secret. It signs a fixed text that is neither a cookie nor a token.
pub(crate) fn label(secret: &SigningSecret) -> String {
    URL_SAFE_NO_PAD.encode(&keyed(secret).chain_update(b"label").finalize().into_bytes()[..6])
}

impl Claims {
    /// Signs the claims. `root` is the digest of the root key. It is part of the signature if the root key is the
    /// issuer, so that changing that key invalidates its cookies and tokens.
    pub fn sign(&self, secret: &SigningSecret, root: Option<&[u8; 32]>) -> Signed {
        let issuer = self.issuer.map_or_else(|| "root.0".to_owned(), |key| format!("{}.{}", key.id, key.generation));
        let mut text = match &self.token_target {
            None => format!("{COOKIE}{issuer}.{}.", self.expires_at.0),
            Some(TokenTarget::Execution(id, at)) => {
                format!("{READ_TOKEN}{issuer}.{}.{}.{}.", self.expires_at.0, id.plain(), at.0)
            }
            Some(TokenTarget::Actor(to, fields)) => {
                let json = serde_json::json!([to.namespace, to.name, to.key, fields]).to_string();
                format!("{READ_TOKEN}{issuer}.{}.actor.{}.", self.expires_at.0, URL_SAFE_NO_PAD.encode(json))
            }
        };

        let mut mac = keyed(secret);
        mac.update(text.as_bytes());
        if let (None, Some(root)) = (self.issuer, root) {
            mac.update(root);
        }
        URL_SAFE_NO_PAD.encode_string(mac.finalize().into_bytes(), &mut text);
        Signed { text, expires_at: self.expires_at }
    }

    /// Reads a text that begins with `prefix`, without checking its signature.
    pub fn read(prefix: &str, text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix(prefix)?.split('.');
        let time = |text: &str| text.parse().ok().map(TimestampMs);
        let issuer = match (parts.next()?, parts.next()?) {
            ("root", _) => None,
            (id, generation) => Some(Credential { id: id.parse().ok()?, generation: generation.parse().ok()? }),
        };
        let expires_at = time(parts.next()?)?;
        let token_target = match (prefix, parts.next()?) {
            (READ_TOKEN, "actor") => {
                let json = URL_SAFE_NO_PAD.decode(parts.next()?).ok()?;
                let (namespace, name, key, fields): (_, String, String, _) = serde_json::from_slice(&json).ok()?;
                Some(TokenTarget::Actor(MailboxAddress::new(namespace, name, key).ok()?, fields))
            }
            (READ_TOKEN, id) => Some(TokenTarget::Execution(id.parse().ok()?, time(parts.next()?)?)),
            _ => None,
        };
        Some(Self { issuer, expires_at, token_target })
    }

    /// Returns true if signing these claims gives exactly this text. The comparison takes constant time.
    pub fn are_signed_in(&self, text: &str, secret: &SigningSecret, root: Option<&[u8; 32]>) -> bool {
        self.sign(secret, root).text.as_bytes().ct_eq(text.as_bytes()).into()
    }
}
