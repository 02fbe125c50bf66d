//! Joins any parser to any type through trait objects, so that each of the two is compiled once.
//!
//! A derived `Deserialize` is compiled again for each deserializer. Here it meets only [`Source`], which stands for
//! bodies, queries, the search for an error's path and the probe for known fields.
//!
//! ```text
//! type ──▶ Source ── Hint ──▶ parser          `types` is compiled for each type,
//! type ◀── Sink ◀─── Form ─── parser          and `parsers` for each parser.
//! ```
//!
//! `erased-serde` does the same, but compiles all thirty methods of every visitor, even `visit_i128` for a field's name.
//! That nearly doubles the functions of the HTTP server. Here a visitor gets only the forms that fit its hint.

mod parsers;
mod types;

pub(crate) use parsers::read;

use serde::Deserialize;
use std::fmt;

/// Carries the text of an error. This type words a wrong value as JSON does, such as `null` for the unit.
type Error = serde_json::Error;

type Names = &'static [&'static str];

/// Reads a value and keeps it for the caller.
pub(crate) type Reader<'r, 'de> = dyn FnMut(Source<'_, 'de>) -> Result<(), Error> + 'r;

/// Parses one value into a sink.
type Parse<'p, 'de> = dyn FnMut(Hint, &mut dyn Sink<'de>) -> Result<(), Error> + 'p;

/// A deserializer without its type.
pub(crate) struct Source<'a, 'de>(&'a mut Parse<'a, 'de>);

/// The method of `Deserializer` that a type has called.
#[derive(Clone, Copy)]
enum Hint {
    Any,
    Bool,
    I8,
    I16,
    I32,
    I64,
    I128,
    U8,
    U16,
    U32,
    U64,
    U128,
    F32,
    F64,
    Char,
    Str,
    String,
    Bytes,
    ByteBuf,
    Option,
    Unit,
    Newtype(&'static str),
    Seq,
    Tuple(usize),
    Map,
    Struct(&'static str, Names),
    Enum(&'static str, Names),
    Identifier,
    Ignored,
}

/// The method of `Visitor` that a parser has called, with its argument.
enum Form<'a, 'de> {
    Bool(bool),
    I64(i64),
    I128(i128),
    U64(u64),
    U128(u128),
    F64(f64),
    Str(&'a str),
    BorrowedStr(&'de str),
    String(String),
    Bytes(&'a [u8]),
    BorrowedBytes(&'de [u8]),
    None,
    Some(Source<'a, 'de>),
    Unit,
    Newtype(Source<'a, 'de>),
    Seq(&'a mut dyn Elements<'de>),
    Map(&'a mut dyn Entries<'de>),
    Enum(&'a mut dyn Variant<'de>),
}

/// A visitor without its type. It keeps the value that it makes.
trait Sink<'de> {
    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result;
    fn accept(&mut self, form: Form<'_, 'de>) -> Result<(), Error>;
}

/// A `SeqAccess` without its type. After the last element the reader is not called.
trait Elements<'de> {
    fn element(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error>;
}

/// A `MapAccess` without its type. After the last key the reader is not called.
trait Entries<'de> {
    fn key(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error>;
    fn value(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error>;
}

/// An `EnumAccess` without its type. One of the other methods follows `name`.
trait Variant<'de> {
    fn name(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error>;
    fn unit(&mut self) -> Result<(), Error>;
    fn newtype(&mut self, reader: &mut Reader<'_, 'de>) -> Result<(), Error>;
    fn tuple(&mut self, length: usize, sink: &mut dyn Sink<'de>) -> Result<(), Error>;
    fn fields(&mut self, names: Names, sink: &mut dyn Sink<'de>) -> Result<(), Error>;
}

/// Returns the reader that puts a `T` into `place`.
pub(crate) fn into<'de, T: Deserialize<'de>>(
    place: &mut Option<T>,
) -> impl FnMut(Source<'_, 'de>) -> Result<(), Error> {
    |source| keep(T::deserialize(source), place)
}

fn keep<T>(read: Result<T, Error>, place: &mut Option<T>) -> Result<(), Error> {
    *place = Some(read?);
    Ok(())
}

/// Empties a place. Serde passes parsers, visitors and their values by value, so each is taken exactly once.
pub(crate) fn take<T>(place: &mut Option<T>) -> T {
    let Some(value) = place.take() else { unreachable!("a place is filled once and emptied once") };
    value
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use std::collections::BTreeMap;

    #[derive(Debug, PartialEq, Deserialize)]
    enum Shape {
        Unit,
        Tuple(i8, char),
        Fields { on: bool, note: Option<String> },
        Wide(i128, u128),
        Float(f64),
        Wrapped(Wrapped),
        Pair(Pair),
        Nothing(()),
        List(Vec<Shape>),
        Map(BTreeMap<u16, Shape>),
        Any(Value),
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Wrapped(u32);

    #[derive(Debug, PartialEq, Deserialize)]
    struct Pair(i8, String);

    fn erased<'de, D: serde::Deserializer<'de>>(parser: D) -> Result<Shape, String> {
        let mut place = None;
        read(parser, &mut into(&mut place)).map_err(|error| error.to_string())?;
        Ok(take(&mut place))
    }

    #[test]
    fn each_shape_reads_each_value_as_it_does_without_erasure() {
        let values =
            r#"null true -1 7 1.5 "a\n" [] [1,"a"] [1,2] [true,null] ["Unit"] {"1":"Unit"} {"on":true,"x":[]}"#;
        for name in "Unit Tuple Fields Wide Float Wrapped Pair Nothing List Map Any".split(' ') {
            let mut accepted = 0;
            for value in values.split(' ') {
                let json = format!(r#"{{"{name}": {value}}}"#);
                let direct = serde_json::from_str(&json).map_err(|error| error.to_string());
                assert_eq!(erased(&mut serde_json::Deserializer::from_str(&json)), direct, "{json}");
                accepted += u32::from(direct.is_ok());

                let tree: Value = serde_json::from_str(&json).unwrap();
                let direct = serde_json::from_value(tree.clone()).map_err(|error| error.to_string());
                assert_eq!(erased(tree), direct, "{json}");
            }
            assert!(accepted > 0, "{name}");
        }
    }
}
