//! Lets a stored record grow at its end without a migration.
//!
//! Records are encoded by position, without field names. A `Tail` is written only if it differs from its default, and
//! is read only if bytes follow. So a record from before the field existed still decodes.

use bincode::de::Decoder;
use bincode::de::read::Reader;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use std::sync::Arc;

/// The last field of a stored record. The default value takes no bytes, so records from before the field decode.
///
/// A record with a tail must not be encoded inside another, because the bytes that follow it could be mistaken for a
/// tail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tail<T>(Option<Arc<T>>);

impl<T: Clone + Default + PartialEq> Tail<T> {
    /// Wraps a value.
    pub fn new(value: T) -> Self {
        Self((value != T::default()).then(|| Arc::new(value)))
    }

    /// Returns the value, or `None` for the default.
    pub fn get(&self) -> Option<&T> {
        self.0.as_deref()
    }

    /// Changes the value.
    pub fn change(&mut self, change: impl FnOnce(&mut T)) {
        let mut value = self.0.take().map_or_default(Arc::unwrap_or_clone);
        change(&mut value);
        *self = Self::new(value);
    }
}

impl<T: Encode> Encode for Tail<T> {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.0.as_ref().map_or(Ok(()), |value| (PRESENT, value).encode(encoder))
    }
}

/// The byte that starts a tail. Any other byte is not consumed, and the record's decoder reports it as left over.
const PRESENT: u8 = 0xE1;

impl<C, T: Decode<C>> Decode<C> for Tail<T> {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        if decoder.reader().peek_read(1) != Some(&[PRESENT]) {
            return Ok(Self(None));
        }
        <(u8, T)>::decode(decoder).map(|(_, value)| Self(Some(Arc::new(value))))
    }
}

impl<'de, C, T: Decode<C>> bincode::BorrowDecode<'de, C> for Tail<T> {
    fn borrow_decode<D: bincode::de::BorrowDecoder<'de, Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        Self::decode(decoder)
    }
}
