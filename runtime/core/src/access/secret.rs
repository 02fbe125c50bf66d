//! Defines the secrets of access control: the text of an API key, the digest that a store keeps instead of that text,
//! and the secret that signs read tokens and cookies. Their `Debug` output is redacted, so that none ends up in a log.

use crate::error::EngineError;
use crate::ids::text::serde_as_text;
use crate::record::{Named, RecordKey, RecordKind};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt::{self, Write};
use subtle::ConstantTimeEq;

/// The start of every API key's text. `redact` finds keys in other texts by it.
pub(super) const PREFIX: &str = "lh_";

const ID_DIGITS: usize = 16;
const SECRET_DIGITS: usize = 64;

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The id of an API key: 16 hexadecimal digits. It is no secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, bincode::Encode, bincode::Decode)]
pub struct ApiKeyId(pub u64);

impl std::str::FromStr for ApiKeyId {
    type Err = EngineError;

    fn from_str(text: &str) -> Result<Self, EngineError> {
        let number = u64::from_str_radix(text, 16).ok().filter(|_| is_hex(text, ID_DIGITS));
        number
            .map(Self)
            .ok_or_else(|| EngineError::invalid_input("the id of an API key must have 16 hexadecimal digits"))
    }
}

impl fmt::Display for ApiKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for ApiKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ApiKeyId({self})")
    }
}

serde_as_text!(ApiKeyId, "API key id");

/// The whole text of an API key, `lh_<id>_<secret>`. A caller sends it as its bearer token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(transparent)]
pub struct ApiKeySecret(String);

impl ApiKeySecret {
    /// Returns the text for an id and 32 random bytes.
    pub fn new(id: ApiKeyId, random: [u8; 32]) -> Self {
        let mut text = format!("{PREFIX}{id}_");
        for byte in random {
            // Writing to a `String` cannot fail.
            let _ = write!(text, "{byte:02x}");
        }
        Self(text)
    }

    /// Returns the id in a text that has the form of a key, and the digest of that text.
    pub fn parse(text: &str) -> Option<(ApiKeyId, SecretDigest)> {
        let (id, secret) = text.strip_prefix(PREFIX)?.split_once('_')?;
        is_hex(secret, SECRET_DIGITS).then_some(())?;
        Some((id.parse().ok()?, SecretDigest::of(text)))
    }

    /// Returns the text, to show or send it. It belongs in no log.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Returns the digest that a store keeps.
    pub fn digest(&self) -> SecretDigest {
        SecretDigest::of(&self.0)
    }

    /// Returns a text without the secret part of any key in it, whole or cut short.
    pub fn redact(text: &str) -> String {
        let mut parts = text.split(PREFIX);
        let mut clean = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            clean.push_str(PREFIX);
            match part.split_once('_').filter(|(id, _)| is_hex(id, ID_DIGITS)) {
                Some((id, rest)) => {
                    clean.extend([id, "_***", rest.trim_start_matches(|c: char| c.is_ascii_hexdigit())]);
                }
                None => clean.push_str(part),
            }
        }
        clean
    }
}

impl fmt::Debug for ApiKeySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKeySecret(..)")
    }
}

/// The SHA-256 of a key's text. Comparisons take constant time, so that their duration reveals nothing about it.
#[derive(Clone, Copy, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode)]
pub struct SecretDigest([u8; 32]);

impl SecretDigest {
    fn of(text: &str) -> Self {
        Self(Sha256::digest(text).into())
    }
}

impl PartialEq for SecretDigest {
    fn eq(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

impl fmt::Debug for SecretDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretDigest(..)")
    }
}

/// The secret that signs read tokens and cookies. A store has one, which never changes.
#[derive(Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SigningSecret([u8; 32]);

impl SigningSecret {
    /// Takes 32 random bytes.
    pub const fn new(random: [u8; 32]) -> Self {
        Self(random)
    }

    /// Returns the bytes, to key an HMAC with them. They belong in no message.
    pub const fn reveal(&self) -> &[u8; 32] {
        &self.0
    }

    /// Returns the key of the record.
    pub fn only_key() -> RecordKey {
        RecordKind::SigningSecret.key(&[])
    }
}

impl Named for SigningSecret {
    fn key(&self) -> RecordKey {
        Self::only_key()
    }
}

impl fmt::Debug for SigningSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningSecret(..)")
    }
}
