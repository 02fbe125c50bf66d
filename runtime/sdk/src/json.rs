//! Writes users' values as JSON, and refuses the numbers that `serde_json` would turn into `null`.
//!
//! JSON has no infinity and no NaN. `serde_json` writes `null` for them without an error, so the value would silently
//! change.

use serde::ser::{self, Error as _, Serialize, Serializer};
use serde_json::{Error, Result};
use std::fmt::Display;

/// Serialises a value. An infinity or a NaN becomes `null`, so [`check`] runs only if the JSON contains that word.
pub(crate) fn to_vec<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>> {
    let json = serde_json::to_vec(value)?;
    if str::from_utf8(&json).is_ok_and(|json| json.contains("null")) {
        check(value)?;
    }
    Ok(json)
}

/// Refuses an infinity or a NaN with the name of its field.
pub(crate) fn check<T: Serialize + ?Sized>(value: &T) -> Result<()> {
    value.serialize(Finder)
}

/// Prefixes an error with the field in which it occurred.
fn within(field: impl Display, error: &Error) -> Error {
    Error::custom(format_args!("{field}: {error}"))
}

/// A serializer that writes nothing, and fails at the first number that is not finite.
struct Finder;

/// The answer of the methods that have nothing to return.
const fn finish(_: Finder) {}

/// Defines serializer methods that ignore their arguments. Each returns `$answer(self)`.
macro_rules! ignore {
    ($answer:expr, $type:ty: $($method:ident($($argument:ty),*))*) => {
        $(fn $method(self $(, _: $argument)*) -> Result<$type> { Ok($answer(self)) })*
    };
}

impl Serializer for Finder {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    ignore! { finish, ():
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8]) serialize_none()
        serialize_unit() serialize_unit_struct(&'static str) serialize_unit_variant(&'static str, u32, &'static str)
    }

    ignore! { std::convert::identity, Self:
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_tuple_struct(&'static str, usize) serialize_tuple_variant(&'static str, u32, &'static str, usize)
        serialize_struct(&'static str, usize) serialize_struct_variant(&'static str, u32, &'static str, usize)
    }

    fn serialize_f32(self, number: f32) -> Result<()> {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Result<()> {
        if number.is_finite() {
            return Ok(());
        }
        Err(Error::custom(format_args!("{number} cannot be represented in JSON; use None or a string")))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        value.serialize(Self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<()> {
        value.serialize(Self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<()> {
        value.serialize(Self).map_err(|error| within(variant, &error))
    }
}

/// Implements the visitor of a compound value, whose parts may have a name.
macro_rules! parts {
    ($($visitor:ident::$method:ident($($name:ident)?))*) => {$(
        impl ser::$visitor for Finder {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<()> {
                value.serialize(Self)$(.map_err(|error| within($name, &error)))?
            }

            ignore! { finish, (): end() }
        }
    )*};
}

parts! {
    SerializeSeq::serialize_element() SerializeTuple::serialize_element()
    SerializeTupleStruct::serialize_field() SerializeTupleVariant::serialize_field()
    SerializeStruct::serialize_field(name) SerializeStructVariant::serialize_field(name)
}

impl ser::SerializeMap for Finder {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, _: &T) -> Result<()> {
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        value.serialize(Self)
    }

    fn serialize_entry<K: Serialize + ?Sized, T: Serialize + ?Sized>(&mut self, key: &K, value: &T) -> Result<()> {
        value.serialize(Self).or_else(|error| Err(within(serde_json::to_string(key)?, &error)))
    }

    ignore! { finish, (): end() }
}
