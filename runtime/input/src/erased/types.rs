//! The type's half of the type erasure that the parent module describes. It sends a [`Hint`] for each value that a type
//! asks for, and offers the type's visitor only the forms that fit that hint.
//!
//! The generic functions here are compiled for hundreds of types, so they must stay small.

use super::{Elements, Entries, Error, Form, Hint, Names, Sink, Source, Variant, keep, take};
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};
use serde::de::{Error as _, Expected, Unexpected};
use std::fmt;

/// Calls the method of a visitor that belongs to a form.
type Offer<'de, V> = fn(V, Form<'_, 'de>) -> Result<<V as Visitor<'de>>::Value, Error>;

/// Holds a visitor, and then its value.
struct Slot<'de, V: Visitor<'de>> {
    visitor: Option<V>,
    offer: Offer<'de, V>,
    value: Option<V::Value>,
}

impl<'de, V: Visitor<'de>> Sink<'de> for Slot<'de, V> {
    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.visitor {
            Some(visitor) => visitor.expecting(formatter),
            None => Ok(()),
        }
    }

    fn accept(&mut self, form: Form<'_, 'de>) -> Result<(), Error> {
        keep((self.offer)(take(&mut self.visitor), form), &mut self.value)
    }
}

/// Offers every form. Few visitors ask for a scalar or for any value, and some of them take several forms.
fn any<'de, V: Visitor<'de>>(visitor: V, form: Form<'_, 'de>) -> Result<V::Value, Error> {
    match form {
        Form::Bool(value) => visitor.visit_bool(value),
        Form::I64(number) => visitor.visit_i64(number),
        Form::I128(number) => visitor.visit_i128(number),
        Form::U64(number) => visitor.visit_u64(number),
        Form::U128(number) => visitor.visit_u128(number),
        Form::F64(number) => visitor.visit_f64(number),
        Form::Str(text) => visitor.visit_str(text),
        Form::BorrowedStr(text) => visitor.visit_borrowed_str(text),
        Form::String(text) => visitor.visit_string(text),
        Form::Bytes(bytes) => visitor.visit_bytes(bytes),
        Form::BorrowedBytes(bytes) => visitor.visit_borrowed_bytes(bytes),
        Form::None => visitor.visit_none(),
        Form::Some(source) => visitor.visit_some(source),
        Form::Unit => visitor.visit_unit(),
        Form::Newtype(source) => visitor.visit_newtype_struct(source),
        Form::Seq(elements) => visitor.visit_seq(elements),
        Form::Map(entries) => visitor.visit_map(entries),
        Form::Enum(variant) => visitor.visit_enum(variant),
    }
}

fn identifier<'de, V: Visitor<'de>>(visitor: V, form: Form<'_, 'de>) -> Result<V::Value, Error> {
    match form {
        Form::Str(text) | Form::BorrowedStr(text) => visitor.visit_str(text),
        Form::String(text) => visitor.visit_str(&text),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn option<'de, V: Visitor<'de>>(visitor: V, form: Form<'_, 'de>) -> Result<V::Value, Error> {
    match form {
        Form::None | Form::Unit => visitor.visit_none(),
        Form::Some(source) => visitor.visit_some(source),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn newtype<'de, V: Visitor<'de>>(visitor: V, form: Form<'_, 'de>) -> Result<V::Value, Error> {
    match form {
        Form::Newtype(source) => visitor.visit_newtype_struct(source),
        // A `RawValue` asks for a newtype, and gets its text as a map of one entry.
        Form::Map(entries) => visitor.visit_map(entries),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn sequence<'de, V: Visitor<'de>>(visitor: V, form: Form<'_, 'de>) -> Result<V::Value, Error> {
    match form {
        Form::Seq(elements) => visitor.visit_seq(elements),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn object<'de, V: Visitor<'de>>(visitor: V, form: Form<'_, 'de>) -> Result<V::Value, Error> {
    match form {
        Form::Map(entries) => visitor.visit_map(entries),
        // Serde also reads a struct from the list of its values.
        Form::Seq(elements) => visitor.visit_seq(elements),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn enumeration<'de, V: Visitor<'de>>(visitor: V, form: Form<'_, 'de>) -> Result<V::Value, Error> {
    match form {
        Form::Enum(variant) => visitor.visit_enum(variant),
        other => Err(mismatch(&other, &visitor)),
    }
}

/// Returns the error of a visitor that lacks the method for this form.
fn mismatch(form: &Form<'_, '_>, expected: &dyn Expected) -> Error {
    let found = match form {
        Form::Bool(value) => Unexpected::Bool(*value),
        Form::I64(number) => Unexpected::Signed(*number),
        Form::U64(number) => Unexpected::Unsigned(*number),
        Form::I128(_) | Form::U128(_) => Unexpected::Other("integer"),
        Form::F64(number) => Unexpected::Float(*number),
        Form::Str(text) | Form::BorrowedStr(text) => Unexpected::Str(text),
        Form::String(text) => Unexpected::Str(text),
        Form::Bytes(bytes) | Form::BorrowedBytes(bytes) => Unexpected::Bytes(bytes),
        Form::None | Form::Some(_) => Unexpected::Option,
        Form::Unit => Unexpected::Unit,
        Form::Newtype(_) => Unexpected::NewtypeStruct,
        Form::Seq(_) => Unexpected::Seq,
        Form::Map(_) => Unexpected::Map,
        Form::Enum(_) => Unexpected::Enum,
    };
    Error::invalid_type(found, expected)
}

macro_rules! methods {
    ($($method:ident($($name:tt: $type:ty),*) => $hint:expr, $offer:ident;)*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, Error> {
            let mut slot = Slot { visitor: Some(visitor), offer: $offer, value: None };
            self.0($hint, &mut slot)?;
            Ok(take(&mut slot.value))
        }
    )*};
}

impl<'de> Deserializer<'de> for Source<'_, 'de> {
    type Error = Error;

    methods! {
        deserialize_any() => Hint::Any, any;
        deserialize_bool() => Hint::Bool, any;
        deserialize_i8() => Hint::I8, any;
        deserialize_i16() => Hint::I16, any;
        deserialize_i32() => Hint::I32, any;
        deserialize_i64() => Hint::I64, any;
        deserialize_i128() => Hint::I128, any;
        deserialize_u8() => Hint::U8, any;
        deserialize_u16() => Hint::U16, any;
        deserialize_u32() => Hint::U32, any;
        deserialize_u64() => Hint::U64, any;
        deserialize_u128() => Hint::U128, any;
        deserialize_f32() => Hint::F32, any;
        deserialize_f64() => Hint::F64, any;
        deserialize_char() => Hint::Char, any;
        deserialize_str() => Hint::Str, any;
        deserialize_string() => Hint::String, any;
        deserialize_bytes() => Hint::Bytes, any;
        deserialize_byte_buf() => Hint::ByteBuf, any;
        deserialize_unit() => Hint::Unit, any;
        deserialize_unit_struct(_: &'static str) => Hint::Unit, any;
        deserialize_ignored_any() => Hint::Ignored, any;
        deserialize_identifier() => Hint::Identifier, identifier;
        deserialize_option() => Hint::Option, option;
        deserialize_newtype_struct(name: &'static str) => Hint::Newtype(name), newtype;
        deserialize_seq() => Hint::Seq, sequence;
        deserialize_tuple(length: usize) => Hint::Tuple(length), sequence;
        deserialize_tuple_struct(_: &'static str, length: usize) => Hint::Tuple(length), sequence;
        deserialize_map() => Hint::Map, object;
        deserialize_struct(name: &'static str, fields: Names) => Hint::Struct(name, fields), object;
        deserialize_enum(name: &'static str, variants: Names) => Hint::Enum(name, variants), enumeration;
    }
}

/// Returns the reader that puts the value of a seed into `place`.
fn seeded<'de, S: DeserializeSeed<'de>>(
    seed: S,
    place: &mut Option<S::Value>,
) -> impl FnMut(Source<'_, 'de>) -> Result<(), Error> {
    let mut seed = Some(seed);
    move |source| keep(take(&mut seed).deserialize(source), place)
}

impl<'de> SeqAccess<'de> for &mut (dyn Elements<'de> + '_) {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let mut element = None;
        (**self).element(&mut seeded(seed, &mut element))?;
        Ok(element)
    }
}

impl<'de> MapAccess<'de> for &mut (dyn Entries<'de> + '_) {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let mut key = None;
        (**self).key(&mut seeded(seed, &mut key))?;
        Ok(key)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let mut value = None;
        (**self).value(&mut seeded(seed, &mut value))?;
        Ok(take(&mut value))
    }
}

impl<'de> EnumAccess<'de> for &mut (dyn Variant<'de> + '_) {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        let mut name = None;
        self.name(&mut seeded(seed, &mut name))?;
        Ok((take(&mut name), self))
    }
}

impl<'de> VariantAccess<'de> for &mut (dyn Variant<'de> + '_) {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.unit()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        let mut value = None;
        self.newtype(&mut seeded(seed, &mut value))?;
        Ok(take(&mut value))
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        let mut slot = Slot { visitor: Some(visitor), offer: sequence, value: None };
        self.tuple(length, &mut slot)?;
        Ok(take(&mut slot.value))
    }

    fn struct_variant<V: Visitor<'de>>(self, names: Names, visitor: V) -> Result<V::Value, Error> {
        let mut slot = Slot { visitor: Some(visitor), offer: object, value: None };
        self.fields(names, &mut slot)?;
        Ok(take(&mut slot.value))
    }
}
