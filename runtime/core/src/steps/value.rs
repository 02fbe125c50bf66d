//! Defines the two forms in which the HTTP API carries a user's value: embedded as it is if it is JSON, which keeps it
//! readable, and otherwise as base64. Between nodes and in a store, both are plain bytes.

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::value::RawValue;

/// Writes padding, and reads with or without it.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The text of one JSON value. JSON embeds it unchanged, so numbers keep all their digits.
///
/// It cannot be deserialised inside a type with serde's `flatten`, `tag` or `untagged`, which buffer their input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonText(pub(super) Bytes);

/// Bytes, which JSON carries as base64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Binary(pub(super) Bytes);

impl JsonText {
    /// Wraps bytes if they are one JSON value without space around it.
    pub fn new(bytes: impl Into<Bytes>) -> Option<Self> {
        let bytes = bytes.into();
        let is_json = serde_json::from_slice::<&RawValue>(&bytes).is_ok_and(|raw| raw.get().len() == bytes.len());
        is_json.then_some(Self(bytes))
    }

    /// Returns the text.
    pub const fn bytes(&self) -> &Bytes {
        &self.0
    }
}

impl Binary {
    /// Wraps bytes.
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self(bytes.into())
    }

    /// Returns the bytes.
    pub const fn bytes(&self) -> &Bytes {
        &self.0
    }
}

/// Puts bytes into the first form if they are JSON, and otherwise into the second.
pub(super) fn spell(bytes: Bytes) -> (Option<JsonText>, Option<Binary>) {
    match JsonText::new(bytes.clone()) {
        Some(json) => (Some(json), None),
        None => (None, Some(Binary(bytes))),
    }
}

/// Returns the bytes of the form that is set.
pub(super) fn either<'a>(json: Option<&'a JsonText>, binary: Option<&'a Binary>) -> Option<&'a Bytes> {
    json.map(JsonText::bytes).or(binary.map(Binary::bytes))
}

/// Deserialises a field in which `null` is a value, and so differs from an absent field.
pub(super) fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<JsonText>, D::Error> {
    JsonText::deserialize(deserializer).map(Some)
}

impl Serialize for JsonText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            return serializer.serialize_bytes(&self.0);
        }
        let raw: &RawValue = serde_json::from_slice(&self.0).map_err(ser::Error::custom)?;
        raw.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for JsonText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return Bytes::deserialize(deserializer).map(Self);
        }
        let text: Box<str> = Box::<RawValue>::deserialize(deserializer)?.into();
        Ok(Self(String::from(text).into()))
    }
}

impl Serialize for Binary {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.serialize_str(&BASE64.encode(&self.0))
        } else {
            serializer.serialize_bytes(&self.0)
        }
    }
}

impl<'de> Deserialize<'de> for Binary {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return Bytes::deserialize(deserializer).map(Self);
        }
        let decoded = BASE64.decode(String::deserialize(deserializer)?);
        decoded.map(Self::new).map_err(|error| de::Error::custom(format!("not base64: {error}")))
    }
}

/// Implements the stored encoding of these types as a plain byte string.
macro_rules! stored_as_bytes {
    ($($name:ident),+) => {$(
        impl bincode::Encode for $name {
            fn encode<E: bincode::enc::Encoder>(&self, encoder: &mut E) -> Result<(), bincode::error::EncodeError> {
                <[u8] as bincode::Encode>::encode(&self.0, encoder)
            }
        }

        impl<Context> bincode::Decode<Context> for $name {
            fn decode<D: bincode::de::Decoder<Context = Context>>(
                decoder: &mut D,
            ) -> Result<Self, bincode::error::DecodeError> {
                <Vec<u8> as bincode::Decode<Context>>::decode(decoder).map(|bytes| Self(bytes.into()))
            }
        }

        bincode::impl_borrow_decode!($name);
    )+};
}

stored_as_bytes!(JsonText, Binary);
