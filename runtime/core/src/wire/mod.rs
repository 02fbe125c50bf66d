//! The binary form in which nodes exchange commands, replies and errors.
//!
//! It is MessagePack with fields and variants by name, so that two releases can read each other. The Rust names of
//! commands, replies and errors are therefore part of the protocol.
//! A rename fails on the samples in `tests/protocols`.
//!
//! - Nothing is lost. An invalid argument arrives as it was given, and the owner's rule refuses it.
//! - Payloads travel as bytes. A stored record travels as the bytes that a store keeps, see [`stored`].
//! - An unknown field of an answer is ignored. A request with an unknown field or command is refused whole, because
//!   the owner would otherwise run the work without a limit that it does not know.
//! - A missing `Option` is `None`.
//!
//! The values of live actors use serde's human-readable forms, see [`encode_value`].

pub(crate) mod condition;
pub(crate) mod join;
mod reader;
pub(crate) mod secret;
mod shape;
pub mod stored;

pub use crate::command::forwarded::{Commands, Outcome};
pub use crate::encoding::intern;
pub(crate) use stored::serde_as_stored;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;

use self::reader::{Forms, Reader, Skips};
use crate::error::{BackendErrorKind, EngineError};

/// The version of the protocol that this build speaks.
pub const PROTOCOL: u32 = 1;

/// The most characters that an error quotes. A name in a refused message may have any length.
const FAULT_CHARS_MAX: usize = 200;

/// The buffer that an encoding starts with.
const INITIAL_BYTES: usize = 128;

/// Encodes a request or an answer.
///
/// # Errors
///
/// `invalid_input` for a record over the size limit, or a resume condition over 1,024 levels deep.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Bytes, EngineError> {
    encode_erased(&value, Forms::Compact, usize::MAX)
}

/// Encodes an argument, a reply or a published item of a live actor.
///
/// It uses serde's human-readable forms, because serde always expects those inside a tagged, untagged or flattened type.
/// Unlike JSON, the encoding keeps NaN and map keys of any type, and does not enlarge bytes.
///
/// # Errors
///
/// `invalid_input` if the value fails to serialize.
pub fn encode_value<T: Serialize + ?Sized>(value: &T) -> Result<Bytes, EngineError> {
    encode_value_within(value, usize::MAX)
}

/// Like [`encode_value`], but stops and fails as soon as the encoding would exceed `bytes_max`.
pub fn encode_value_within<T: Serialize + ?Sized>(value: &T, bytes_max: usize) -> Result<Bytes, EngineError> {
    encode_erased(&value, Forms::HumanReadable, bytes_max)
}

/// A buffer that refuses to grow beyond `bytes_max`.
struct Bounded {
    bytes: Vec<u8>,
    bytes_max: usize,
}

impl io::Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.bytes.len() + bytes.len() > self.bytes_max {
            return Err(io::ErrorKind::WriteZero.into());
        }
        self.bytes.write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Is not generic, so that the encoder is not compiled again for each type.
fn encode_erased(value: &dyn erased_serde::Serialize, forms: Forms, bytes_max: usize) -> Result<Bytes, EngineError> {
    let mut buffer = Bounded { bytes: Vec::with_capacity(INITIAL_BYTES), bytes_max };
    let mut encoder = rmp_serde::Serializer::new(&mut buffer).with_struct_map();
    let written = match forms {
        Forms::Compact => value.serialize(&mut encoder),
        Forms::HumanReadable => value.serialize(&mut encoder.with_human_readable()),
    };
    written.map(|()| Bytes::from(buffer.bytes)).map_err(|error| {
        EngineError::invalid_input(fault("a value that fails to serialize cannot be sent to another node", &error))
    })
}

/// Decodes an answer and ignores its unknown fields.
///
/// # Errors
///
/// A transport error of the kind `protocol`. The request may have taken effect.
pub fn decode_answer<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, EngineError> {
    decode(bytes, Forms::Compact, Skips::All).map_err(|error| unreadable(&error))
}

/// Decodes a request.
///
/// # Errors
///
/// `invalid_input` that names the unknown field, the unknown variant or what else is wrong.
pub fn decode_request<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, EngineError> {
    decode(bytes, Forms::Compact, Skips::Nothing).map_err(|error| refused(&error))
}

/// Decodes a live actor's argument that [`encode_value`] has written. It refuses an unknown field unless that is nil,
/// because serde also sends a new optional field while it is unused.
///
/// Serde hides the unknown fields of tagged, untagged and flattened types. Only `deny_unknown_fields` refuses those.
///
/// # Errors
///
/// Those of [`decode_request`].
pub fn decode_message<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, EngineError> {
    decode(bytes, Forms::HumanReadable, Skips::Nil).map_err(|error| refused(&error))
}

/// Decodes a live actor's reply or published item that [`encode_value`] has written, and ignores its unknown fields.
///
/// # Errors
///
/// `invalid_input` that says what is wrong.
pub fn decode_value<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, EngineError> {
    decode(bytes, Forms::HumanReadable, Skips::All)
        .map_err(|error| EngineError::invalid_input(fault("value from a live actor", &error)))
}

fn decode<T: DeserializeOwned>(bytes: &[u8], forms: Forms, skips: Skips) -> Result<T, serde::de::value::Error> {
    T::deserialize(&mut Reader::new(bytes, forms, skips)?)
}

fn refused(error: &dyn std::fmt::Display) -> EngineError {
    EngineError::invalid_input(fault("request from another node", error))
}

fn unreadable(error: &dyn std::fmt::Display) -> EngineError {
    let message = fault("response from another node", error);
    EngineError::Transport { backend: "peer", kind: BackendErrorKind::Protocol, message }
}

/// Formats an error with the thing that it is about, and cuts the text to `FAULT_CHARS_MAX`.
fn fault(subject: &str, error: &dyn std::fmt::Display) -> String {
    format!("{subject}: {error}").chars().take(FAULT_CHARS_MAX).collect()
}
