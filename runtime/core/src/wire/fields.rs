//! The binary forms of fields whose types have no serde form, or one that does not fit.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A `&'static str` field. Without the alias, serde's derive would borrow it from the message.
pub(crate) type Word = &'static str;

/// Reads a [`Word`].
pub(crate) fn word<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Word, D::Error> {
    String::deserialize(deserializer).map(|word| super::intern(&word))
}

/// Bytes, which serde would write as an array of numbers.
pub(crate) mod binary {
    use super::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub(crate) fn deserialize<'de, T: From<Vec<u8>>, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        bytes::Bytes::deserialize(deserializer).map(|bytes| Vec::from(bytes).into())
    }
}

/// A secret. The type itself has no serde form, so that no settings or report can print it by accident.
pub(crate) mod secret {
    use super::{Deserialize, Deserializer, Serializer};
    use crate::token::SecretHex;

    pub(crate) fn serialize<S: Serializer>(secret: &SecretHex, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(secret.reveal())
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SecretHex, D::Error> {
        String::deserialize(deserializer).map(SecretHex::new)
    }
}

/// The policy of a join. Its JSON form refuses an invalid quorum, which is the task of the owner's rule here.
pub(crate) mod join {
    use super::{Deserialize, Deserializer, Serialize, Serializer};
    use crate::flow::{EdgeGroupPolicy, OnSatisfied};

    #[derive(Serialize, Deserialize)]
    #[serde(remote = "EdgeGroupPolicy")]
    enum Unchecked {
        AllOf,
        AnyOf { on_satisfied: OnSatisfied },
        Quorum { k: u32, on_satisfied: OnSatisfied },
        Always,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(transparent)]
    struct Policy(#[serde(with = "Unchecked")] EdgeGroupPolicy);

    #[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
    pub(crate) fn serialize<S: Serializer>(policy: &Option<EdgeGroupPolicy>, serializer: S) -> Result<S::Ok, S::Error> {
        policy.map(Policy).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<EdgeGroupPolicy>, D::Error> {
        Ok(Option::<Policy>::deserialize(deserializer)?.map(|policy| policy.0))
    }
}
