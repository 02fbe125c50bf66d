//! Encodes a signing secret for a command between nodes. The type itself does not implement `Serialize`, so that no
//! settings or report can print it by accident. A field opts in with `#[serde(with)]`.

use serde::{Deserialize, Deserializer, Serializer};

use crate::token::SecretHex;

pub(crate) fn serialize<S: Serializer>(secret: &SecretHex, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(secret.reveal())
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SecretHex, D::Error> {
    String::deserialize(deserializer).map(SecretHex::new)
}
