//! Deserializes through `erased-serde`, to shorten the build.
//!
//! A derived `Deserialize` is normally compiled again for each deserializer. This crate has several: for bodies, for
//! queries, for finding the path of an error, and for listing a type's fields. Behind a trait object they all count as
//! one, so each type and each deserializer is compiled once.
//!
//! A caller creates an empty `Option<T>`, passes `into(&mut option)` to `read`, and takes the value with `filled`.

use crate::whole::WholeFloats;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// A closure that deserializes a value. It stores the value instead of returning it, so its type does not name `T`.
pub(crate) type Reader<'r, 'de> =
    dyn FnMut(&mut dyn erased_serde::Deserializer<'de>) -> Result<(), erased_serde::Error> + 'r;

/// Runs a reader on a parser. `WholeFloats` lets an integer field accept a number such as `5.0`.
///
/// The error keeps its text, but not its kind.
pub(crate) fn read<'de, D: Deserializer<'de>>(parser: D, reader: &mut Reader<'_, 'de>) -> Result<(), D::Error> {
    reader(&mut <dyn erased_serde::Deserializer>::erase(WholeFloats(parser))).map_err(D::Error::custom)
}

/// Returns the reader that puts a `T` into `place`.
pub(crate) fn into<'de, T: Deserialize<'de>>(
    place: &mut Option<T>,
) -> impl FnMut(&mut dyn erased_serde::Deserializer<'de>) -> Result<(), erased_serde::Error> {
    |parser| erased_serde::deserialize(parser).map(|value| *place = Some(value))
}

/// Returns the value of a reader that has succeeded.
pub(crate) fn filled<T>(place: Option<T>) -> T {
    place.expect("a reader that succeeds fills its place")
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
        Ok(filled(place))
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
