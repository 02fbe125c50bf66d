//! The parser's half of the type erasure that the parent module describes. It passes a [`Hint`] to a deserializer, and
//! turns what that visits into a [`Form`].

use super::{Elements, Entries, Error, Form, Hint, Names, Reader, Sink, Source, Variant, take};
use crate::whole::exact;
use serde::de::{self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};
use std::fmt;

/// Runs a reader on a parser. The error keeps its text, but not its kind.
pub(crate) fn read<'de, D: Deserializer<'de>>(parser: D, reader: &mut Reader<'_, 'de>) -> Result<(), D::Error> {
    let mut parser = Some(parser);
    converted(reader(Source(&mut |hint, sink| converted(parse(take(&mut parser), hint, sink)))))
}

/// Passes an error across the erasure, in either direction. Values travel in sinks and readers.
fn converted<T, E: de::Error>(result: Result<T, impl fmt::Display>) -> Result<(), E> {
    result.map(drop).map_err(E::custom)
}

/// Calls the method of the parser that the hint stands for.
fn parse<'de, D: Deserializer<'de>>(parser: D, hint: Hint, sink: &mut dyn Sink<'de>) -> Result<(), D::Error> {
    let relay = Relay::to(sink);
    match hint {
        Hint::Any => parser.deserialize_any(relay),
        Hint::Bool => parser.deserialize_bool(relay),
        Hint::I8 => parser.deserialize_i8(relay.whole()),
        Hint::I16 => parser.deserialize_i16(relay.whole()),
        Hint::I32 => parser.deserialize_i32(relay.whole()),
        Hint::I64 => parser.deserialize_i64(relay.whole()),
        Hint::I128 => parser.deserialize_i128(relay),
        Hint::U8 => parser.deserialize_u8(relay.whole()),
        Hint::U16 => parser.deserialize_u16(relay.whole()),
        Hint::U32 => parser.deserialize_u32(relay.whole()),
        Hint::U64 => parser.deserialize_u64(relay.whole()),
        Hint::U128 => parser.deserialize_u128(relay),
        Hint::F32 => parser.deserialize_f32(relay),
        Hint::F64 => parser.deserialize_f64(relay),
        Hint::Char => parser.deserialize_char(relay),
        Hint::Str => parser.deserialize_str(relay),
        Hint::String => parser.deserialize_string(relay),
        Hint::Bytes => parser.deserialize_bytes(relay),
        Hint::ByteBuf => parser.deserialize_byte_buf(relay),
        Hint::Option => parser.deserialize_option(relay),
        Hint::Unit => parser.deserialize_unit(relay),
        Hint::Newtype(name) => parser.deserialize_newtype_struct(name, relay),
        Hint::Seq => parser.deserialize_seq(relay),
        Hint::Tuple(length) => parser.deserialize_tuple(length, relay),
        Hint::Map => parser.deserialize_map(relay),
        Hint::Struct(name, fields) => parser.deserialize_struct(name, fields, relay),
        Hint::Enum(name, variants) => parser.deserialize_enum(name, variants, relay),
        Hint::Identifier => parser.deserialize_identifier(relay),
        Hint::Ignored => parser.deserialize_ignored_any(relay),
    }
}

/// The only visitor that a parser meets.
struct Relay<'a, 'de> {
    sink: &'a mut dyn Sink<'de>,
    /// True if the type expects an integer, so that a float such as `60000.0` is passed on as one.
    wants_whole_number: bool,
}

impl<'a, 'de> Relay<'a, 'de> {
    fn to(sink: &'a mut dyn Sink<'de>) -> Self {
        Self { sink, wants_whole_number: false }
    }

    fn whole(self) -> Self {
        Self { wants_whole_number: true, ..self }
    }

    fn pass<E: de::Error>(self, form: Form<'_, 'de>) -> Result<(), E> {
        converted(self.sink.accept(form))
    }
}

macro_rules! pass_values {
    ($($method:ident($type:ty) => $form:ident,)*) => {$(
        fn $method<E: de::Error>(self, value: $type) -> Result<(), E> {
            self.pass(Form::$form(value))
        }
    )*};
}

// The narrower numbers, `char` and owned bytes reach these methods by serde's defaults.
impl<'de> Visitor<'de> for Relay<'_, 'de> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sink.expecting(formatter)
    }

    pass_values! {
        visit_bool(bool) => Bool,
        visit_i64(i64) => I64,
        visit_i128(i128) => I128,
        visit_u64(u64) => U64,
        visit_u128(u128) => U128,
        visit_str(&str) => Str,
        visit_borrowed_str(&'de str) => BorrowedStr,
        visit_string(String) => String,
        visit_bytes(&[u8]) => Bytes,
        visit_borrowed_bytes(&'de [u8]) => BorrowedBytes,
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<(), E> {
        match exact(number) {
            Some(whole) if self.wants_whole_number => self.pass(Form::I64(whole)),
            _ => self.pass(Form::F64(number)),
        }
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        self.pass(Form::None)
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.pass(Form::Unit)
    }

    fn visit_some<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        read(parser, &mut |source| self.sink.accept(Form::Some(source)))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        read(parser, &mut |source| self.sink.accept(Form::Newtype(source)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<(), A::Error> {
        self.pass(Form::Seq(&mut access))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<(), A::Error> {
        self.pass(Form::Map(&mut access))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<(), A::Error> {
        self.pass(Form::Enum(&mut EnumParts { name: Some(access), content: None }))
    }
}

/// The only seed that a parser meets.
struct Seed<'a, 'de>(&'a mut Reader<'a, 'de>);

impl<'de> DeserializeSeed<'de> for Seed<'_, 'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        read(parser, self.0)
    }
}

impl<'de, A: SeqAccess<'de>> Elements<'de> for A {
    fn element(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error> {
        converted(self.next_element_seed(Seed(reader)))
    }
}

impl<'de, A: MapAccess<'de>> Entries<'de> for A {
    fn key(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error> {
        converted(self.next_key_seed(Seed(reader)))
    }

    fn value(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error> {
        converted(self.next_value_seed(Seed(reader)))
    }
}

/// The two accesses of an enum. Reading the name yields the second.
struct EnumParts<'de, A: EnumAccess<'de>> {
    name: Option<A>,
    content: Option<A::Variant>,
}

impl<'de, A: EnumAccess<'de>> Variant<'de> for EnumParts<'de, A> {
    fn name(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error> {
        converted(take(&mut self.name).variant_seed(Seed(reader)).map(|((), content)| self.content = Some(content)))
    }

    fn unit(&mut self) -> Result<(), Error> {
        converted(take(&mut self.content).unit_variant())
    }

    fn newtype(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error> {
        converted(take(&mut self.content).newtype_variant_seed(Seed(reader)))
    }

    fn tuple(&mut self, length: usize, sink: &mut dyn Sink<'de>) -> Result<(), Error> {
        converted(take(&mut self.content).tuple_variant(length, Relay::to(sink)))
    }

    fn fields(&mut self, names: Names, sink: &mut dyn Sink<'de>) -> Result<(), Error> {
        converted(take(&mut self.content).struct_variant(names, Relay::to(sink)))
    }
}
