//! Fixes the configuration of bincode, for whole records and for the values of their tags. Also gives words and byte
//! strings their form in messages.

mod fields;
mod intern;

pub(crate) use fields::{Word, binary, word};
pub use intern::intern;

/// The most one record may take, in bytes.
pub const RECORD_BYTES_MAX: usize = 1 << 20;

pub(crate) const fn config() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<RECORD_BYTES_MAX>()
}

/// Decodes a value that has no version byte and fills `bytes`.
pub(crate) fn decode_bare<T: bincode::Decode<()>>(bytes: &[u8]) -> Result<T, String> {
    let (value, read) = bincode::decode_from_slice(bytes, config()).map_err(|error| error.to_string())?;
    if read == bytes.len() { Ok(value) } else { Err("bytes left over".to_owned()) }
}
