//! Lets an integer field accept a float without a fraction, such as `60000.0`. Python computes durations in that form,
//! and serde would reject them.
//!
//! `erased.rs` wraps each parser in `WholeFloats`. The conversion is in `Relay::visit_f64`, and the rest of this file
//! only forwards serde's calls.

use serde::de::{DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};
use std::fmt;

/// From here on, several whole numbers share one float.
const EXACT_END: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

type Names = &'static [&'static str];

/// Returns the whole number that a float stands for without doubt.
pub(crate) fn exact(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < EXACT_END).then_some(number as i64)
}

/// Wraps a deserializer, so that it gives an [`exact`] float to a type that asks for an integer.
///
/// To reach every depth, it also wraps the seeds and the accesses that serde passes between a parser and a type.
pub(crate) struct WholeFloats<T>(pub T);

/// Wraps a type's visitor, and remembers whether the type has asked for an integer.
struct Relay<V> {
    visitor: V,
    wants_integer: bool,
}

macro_rules! forward_requests {
    (wants_integer: $wants_integer:literal, $($method:ident($($name:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$method($($name,)* Relay { visitor, wants_integer: $wants_integer })
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for WholeFloats<D> {
    type Error = D::Error;

    forward_requests! {
        wants_integer: true,
        deserialize_i8()
        deserialize_i16()
        deserialize_i32()
        deserialize_i64()
        deserialize_u8()
        deserialize_u16()
        deserialize_u32()
        deserialize_u64()
    }

    forward_requests! {
        wants_integer: false,
        deserialize_any()
        deserialize_ignored_any()
        deserialize_identifier()
        deserialize_bool()
        deserialize_i128()
        deserialize_u128()
        deserialize_f32()
        deserialize_f64()
        deserialize_char()
        deserialize_str()
        deserialize_string()
        deserialize_bytes()
        deserialize_byte_buf()
        deserialize_option()
        deserialize_unit()
        deserialize_seq()
        deserialize_map()
        deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str)
        deserialize_tuple(length: usize)
        deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_struct(name: &'static str, fields: Names)
        deserialize_enum(name: &'static str, variants: Names)
    }
}

macro_rules! forward_values {
    ($($method:ident($($name:ident: $type:ty)?))*) => {$(
        fn $method<E: Error>(self, $($name: $type)?) -> Result<V::Value, E> {
            self.visitor.$method($($name)?)
        }
    )*};
}

// The narrower numbers, `char` and owned bytes reach these methods by serde's defaults.
impl<'de, V: Visitor<'de>> Visitor<'de> for Relay<V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.visitor.expecting(formatter)
    }

    forward_values! {
        visit_none()
        visit_unit()
        visit_bool(value: bool)
        visit_i64(number: i64)
        visit_i128(number: i128)
        visit_u64(number: u64)
        visit_u128(number: u128)
        visit_str(text: &str)
        visit_borrowed_str(text: &'de str)
        visit_string(text: String)
        visit_bytes(bytes: &[u8])
        visit_borrowed_bytes(bytes: &'de [u8])
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<V::Value, E> {
        match exact(number) {
            Some(whole) if self.wants_integer => self.visitor.visit_i64(whole),
            _ => self.visitor.visit_f64(number),
        }
    }

    fn visit_some<D: Deserializer<'de>>(self, parser: D) -> Result<V::Value, D::Error> {
        self.visitor.visit_some(WholeFloats(parser))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, parser: D) -> Result<V::Value, D::Error> {
        self.visitor.visit_newtype_struct(WholeFloats(parser))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.visitor.visit_seq(WholeFloats(access))
    }

    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.visitor.visit_map(WholeFloats(access))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.visitor.visit_enum(WholeFloats(access))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for WholeFloats<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(WholeFloats(parser))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for WholeFloats<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(WholeFloats(seed))
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for WholeFloats<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(WholeFloats(seed))
    }
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for WholeFloats<A> {
    type Error = A::Error;
    type Variant = WholeFloats<A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        self.0.variant_seed(seed).map(|(name, content)| (name, WholeFloats(content)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for WholeFloats<A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(WholeFloats(seed))
    }

    forward_requests! {
        wants_integer: false,
        tuple_variant(length: usize)
        struct_variant(fields: Names)
    }
}
