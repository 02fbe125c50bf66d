//! Holds the one configuration of bincode, which encodes stored records and their extensions (optional fields). Stored
//! data depends on it, so all of them must use the same.
//!
//! It also has serde helpers for the static strings and byte strings in the messages between nodes.

mod fields;
mod intern;

pub(crate) use fields::{Word, binary, word};
pub use intern::intern;

/// The most one record may take, in bytes.
pub const RECORD_BYTES_MAX: usize = 1 << 20;

/// Returns bincode's settings. The limit keeps a damaged length from making the decoder allocate without bound.
pub(crate) const fn config() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<RECORD_BYTES_MAX>()
}

/// Decodes a value that has no version byte. Fails if any of `bytes` are left over.
pub(crate) fn decode_bare<T: bincode::Decode<()>>(bytes: &[u8]) -> Result<T, String> {
    let (value, read) = bincode::decode_from_slice(bytes, config()).map_err(|error| error.to_string())?;
    if read == bytes.len() { Ok(value) } else { Err("bytes left over".to_owned()) }
}
