//! Deserialises the MessagePack that `rmp_serde::to_vec_named` writes, with less compiled code than `rmp_serde` needs.
//!
//! A general deserializer may call any method of a visitor, so all methods of every derived visitor get compiled. This
//! one reads a struct only from a map, and a field name only from a string. It also decides what happens to unknown
//! fields, and names the path of a field in its errors.
//!
//! It reads an application's value as `serde_json` would, wherever the two formats could give different results.

use serde::de::value::Error;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::shape::{self, ENGINE_DEPTH_MAX, Head, VALUE_DEPTH_MAX};

type Names = &'static [&'static str];

/// The unknown fields that a reader skips. Any other is an error.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Skips {
    /// Every unknown field is an error.
    Nothing,
    /// Only unknown fields whose value is nil.
    Nil,
    /// Every unknown field is ignored.
    All,
}

/// Which of its two forms a type such as `IpAddr` has in a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Forms {
    /// The engine's own messages.
    Compact,
    /// An application's values.
    HumanReadable,
}

/// The unread part of a message whose lengths and nesting `shape::check` has validated.
pub(super) struct Reader<'de> {
    rest: &'de [u8],
    /// The unread part of a byte string that is being read as an array of numbers. It comes before `rest`.
    listed_bytes: &'de [u8],
    forms: Forms,
    skips: Skips,
    /// The arrays and maps that are being read, outermost first. Each has the number of its unread entries, and the
    /// name of the field that is being read.
    open: Vec<(u64, &'de str)>,
}

impl<'de> Reader<'de> {
    pub fn new(message: &'de [u8], forms: Forms, skips: Skips) -> Result<Self, Error> {
        let depth_max = if forms == Forms::Compact { ENGINE_DEPTH_MAX } else { VALUE_DEPTH_MAX };
        shape::check(message, depth_max).map_err(Error::custom)?;
        Ok(Self { rest: message, listed_bytes: &[], forms, skips, open: Vec::new() })
    }

    /// Consumes the next scalar, or the header of the next array or map.
    fn head(&mut self) -> Result<Head<'de>, Error> {
        match self.listed_bytes.split_off_first() {
            Some(byte) => Ok(Head::Unsigned((*byte).into())),
            None => shape::head(&mut self.rest).map_err(Error::custom),
        }
    }

    /// Returns what `head` would, without consuming it.
    fn peek(&self) -> Option<Head<'de>> {
        match self.listed_bytes.first() {
            Some(byte) => Some(Head::Unsigned((*byte).into())),
            None => shape::head(&mut { self.rest }).ok(),
        }
    }

    /// Returns true if the next value is bytes that a type which accepts anything must get as an array.
    ///
    /// A `String` accepts bytes that are valid UTF-8, so an untagged enum would turn them into text. JSON avoids that,
    /// because it has bytes only as an array of numbers.
    fn is_next_mistakable_for_text(&self) -> bool {
        self.forms == Forms::HumanReadable
            && matches!(self.peek(), Some(Head::Bytes(bytes)) if str::from_utf8(bytes).is_ok())
    }

    /// Returns the error for a value of the wrong type at the current field.
    fn unexpected(&self, expected: &dyn Expected) -> Error {
        Error::custom(format_args!("`{}` is not {expected}", self.path()))
    }

    /// Returns the names of the current field and its parents, joined by dots.
    fn path(&self) -> String {
        self.open.iter().map(|(_, name)| *name).filter(|name| !name.is_empty()).collect::<Vec<_>>().join(".")
    }

    /// Reads the name of a field or a variant, and remembers it for `path`.
    fn name(&mut self) -> Result<&'de str, Error> {
        let Head::Text(name) = self.head()? else { return Err(self.unexpected(&"a name")) };
        let name = str::from_utf8(name).map_err(Error::custom)?;
        if let Some((_, present)) = self.open.last_mut() {
            *present = name;
        }
        Ok(name)
    }

    /// Consumes the header of a map if `is_map`, and otherwise of an array.
    fn enter(&mut self, is_map: bool, expected: &dyn Expected) -> Result<(), Error> {
        match (self.head()?, is_map) {
            (Head::Map(entries), true) | (Head::Array(entries), false) => self.open.push((entries, "")),
            (Head::Bytes(bytes), false) if self.forms == Forms::HumanReadable => {
                self.listed_bytes = bytes;
                self.open.push((bytes.len() as u64, ""));
            }
            _ => return Err(self.unexpected(expected)),
        }
        Ok(())
    }

    /// Enters the map of one entry that holds a variant. A variant without data is only its name.
    fn enter_variant(&mut self) -> Result<Variant<'_, 'de>, Error> {
        let has_data = matches!(self.peek(), Some(Head::Map(1)));
        if has_data {
            self.head()?;
        }
        // This level only holds the variant's name for `path`. `deserialize_enum` removes it.
        self.open.push((0, ""));
        Ok(Variant { reader: self, has_data })
    }

    /// Counts off one entry of the innermost array or map. Returns false if none is left.
    fn has_next(&mut self) -> bool {
        self.open.last_mut().filter(|(left, _)| *left > 0).map(|(left, _)| *left -= 1).is_some()
    }

    /// Closes the innermost array or map, which must have been read to its end.
    fn leave(&mut self) -> Result<(), Error> {
        match self.open.pop() {
            Some((1.., _)) => Err(self.unexpected(&"as short as its type")),
            _ => Ok(()),
        }
    }

    /// Skips the value of an unknown field, or fails if `skips` does not allow that.
    fn ignore(&mut self) -> Result<(), Error> {
        if self.skips == Skips::Nil && self.nil() {
            return Ok(());
        }
        if self.skips != Skips::All {
            return Err(Error::custom(format_args!("unknown field `{}`", self.path())));
        }
        if self.listed_bytes.split_off_first().is_some() {
            return Ok(());
        }
        shape::skip(&mut self.rest, VALUE_DEPTH_MAX).map_err(Error::custom)
    }

    /// Takes a nil, if one is next.
    fn nil(&mut self) -> bool {
        matches!(self.peek(), Some(Head::Nil)) && self.head().is_ok()
    }

    /// Reads a 128-bit integer, which travels as 16 bytes.
    fn wide(&mut self) -> Result<u128, Error> {
        match self.head()? {
            Head::Bytes(bytes) => bytes.try_into().map(u128::from_be_bytes).map_err(Error::custom),
            _ => Err(self.unexpected(&"a number of 16 bytes")),
        }
    }
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        self.forms == Forms::HumanReadable
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_next_mistakable_for_text() { self.deserialize_seq(visitor) } else { self.deserialize_bytes(visitor) }
    }

    /// Passes on any value in the form that it has in the message.
    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.peek() {
            Some(Head::Array(_)) => return self.deserialize_seq(visitor),
            Some(Head::Map(_)) => return self.deserialize_map(visitor),
            _ => {}
        }
        match self.head()? {
            Head::Bool(value) => visitor.visit_bool(value),
            Head::Unsigned(number) => visitor.visit_u64(number),
            Head::Signed(number) => visitor.visit_i64(number),
            Head::Float(number) => visitor.visit_f64(number),
            Head::Text(text) => visitor.visit_borrowed_str(str::from_utf8(text).map_err(Error::custom)?),
            Head::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Head::Nil | Head::Array(_) | Head::Map(_) => visitor.visit_unit(),
        }
    }

    serde::forward_to_deserialize_any! { bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string unit }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_i128(self.wide()? as i128)
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u128(self.wide()?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.nil() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        // `rmp_serde` writes a unit struct as an empty array.
        self.enter(false, &visitor)?;
        self.leave()?;
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Result<V::Value, Error> {
        // A `RawValue` asks for a newtype, but writes and reads a map of one entry.
        if name.starts_with("$serde_json::") {
            self.deserialize_map(visitor)
        } else {
            visitor.visit_newtype_struct(self)
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.enter(false, &visitor)?;
        let value = visitor.visit_seq(&mut *self)?;
        self.leave().map(|()| value)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.enter(true, &visitor)?;
        let value = visitor.visit_map(&mut *self)?;
        self.leave().map(|()| value)
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, _: Names, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: Names, visitor: V) -> Result<V::Value, Error> {
        let value = visitor.visit_enum(self.enter_variant()?);
        self.open.pop();
        value
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(self.name()?)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.ignore()?;
        visitor.visit_unit()
    }
}

impl<'de> SeqAccess<'de> for Reader<'de> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if self.has_next() { seed.deserialize(self).map(Some) } else { Ok(None) }
    }

    fn size_hint(&self) -> Option<usize> {
        self.open.last().map(|(left, _)| *left as usize)
    }
}

impl<'de> MapAccess<'de> for Reader<'de> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }
}

/// A variant whose name is next.
struct Variant<'r, 'de> {
    reader: &'r mut Reader<'de>,
    has_data: bool,
}

impl<'r, 'de> Variant<'r, 'de> {
    /// Returns the reader at the variant's data, or fails if the message has only the name.
    fn data(self) -> Result<&'r mut Reader<'de>, Error> {
        if self.has_data { Ok(self.reader) } else { Err(self.reader.unexpected(&"a variant with data")) }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(&mut *self.reader)?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        if !self.has_data || self.reader.nil() { Ok(()) } else { Err(self.reader.unexpected(&"a plain variant")) }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.data()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.data()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: Names, visitor: V) -> Result<V::Value, Error> {
        self.data()?.deserialize_map(visitor)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Serialize};

    use crate::wire::{decode_answer, decode_request, encode};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Nothing;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Form {
        Plain,
        Empty((), Nothing),
        Signed(Vec<i64>),
        Unsigned(Vec<u64>),
        Wide(i128, u128),
        Floats(f32, f64),
        Texts(Vec<String>, char),
        Bytes(Vec<bytes::Bytes>),
        Named { flag: bool, inner: Option<Box<Form>>, map: BTreeMap<u32, Form> },
    }

    #[test]
    fn every_form_is_read_as_the_library_wrote_it() {
        let edges = || (0..64).flat_map(|bit| [(1_u64 << bit) - 1, 1 << bit]).chain([u64::MAX]);
        let lengths = [0, 15, 16, 31, 32, 255, 256, 65_535, 65_536];
        let mut forms = vec![
            Form::Empty((), Nothing),
            Form::Signed(edges().flat_map(|edge| [edge as i64, !edge as i64]).collect()),
            Form::Unsigned(edges().collect()),
            Form::Wide(i128::MIN + 1, u128::MAX - 1),
            Form::Floats(0.1, -0.1),
            Form::Texts(lengths.iter().map(|length| "x".repeat(*length)).collect(), 'ß'),
            Form::Bytes(lengths.iter().map(|length| vec![7; *length].into()).collect()),
        ];
        for length in lengths {
            let map = (0..length as u32).map(|key| (key, Form::Plain)).collect();
            let inner = (length > 0).then(|| Box::new(Form::Unsigned(vec![1; length])));
            forms.push(Form::Named { flag: length > 16, inner, map });
        }
        assert_eq!(decode_request::<Vec<Form>>(&encode(&forms).unwrap()).unwrap(), forms);
    }

    #[test]
    fn a_value_of_another_form_is_refused() {
        fn refuses<T: serde::de::DeserializeOwned>(value: impl Serialize) -> bool {
            decode_answer::<T>(&encode(&value).unwrap()).is_err()
        }
        assert!(refuses::<(u8, u8)>([1, 2, 3]) && refuses::<(u8, u8)>([1]) && refuses::<u8>(256) && refuses::<u8>(-1));
        assert!(refuses::<Vec<Form>>(("Signed", [1])) && refuses::<Form>(BTreeMap::from([("Plain", 1)])));
        assert!(refuses::<Form>(BTreeMap::from([("Signed", [1]), ("Unsigned", [1])])));
        assert!(refuses::<Vec<u8>>(BTreeMap::from([(1, 2)])) && refuses::<String>(()));
    }
}
