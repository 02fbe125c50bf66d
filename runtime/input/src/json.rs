//! Parses the JSON that people write, such as policies. It rejects unknown fields, and rewrites serde's errors so that
//! they name the field's path and no Rust type.

use crate::erased::{self, Reader};
use crate::{JsonError, fields, unknown};
use leasehold_core::error::RefusedField;
use serde::Deserialize;

/// The most bytes of an offending value that an error message repeats.
const FOUND_MAX: usize = 120;

/// The message that `serde_json` gives for a number or a list where an enum belongs. It counts that as a syntax error.
const NO_VARIANT: &str = "expected value";

impl JsonError {
    fn new(path: &str, error: &serde_json::Error) -> Self {
        let line = error.line();
        let column = error.column();
        let text = error.to_string();
        let message = text.strip_suffix(&format!(" at line {line} column {column}")).unwrap_or(&text);
        Self {
            path: path.trim_end_matches(['.', '?']).chars().take(FOUND_MAX).flat_map(char::escape_debug).collect(),
            message: reworded(message).unwrap_or_else(|| message.to_owned()),
            line,
            column,
            is_syntax: !error.is_data(),
            refused: RefusedField::unknown_to_serde(error).map(Box::new),
        }
    }
}

/// Rewrites a message of serde: suggests the closest known name for an unknown one, and replaces the names of Rust
/// types. Returns `None` if the message does not say what was expected.
fn reworded(message: &str) -> Option<String> {
    let (found, expected) = message.rsplit_once(", expected ")?;
    for (opening, what) in [("unknown field `", "field"), ("unknown variant `", "value")] {
        if let Some(given) = found.strip_prefix(opening) {
            // Serde lists the known names between backticks.
            let known: Vec<_> = expected.split('`').skip(1).step_by(2).collect();
            return Some(unknown(what, given.trim_end_matches('`'), &known).0);
        }
    }
    let expected = match expected {
        "u16" => "a whole number from 0 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" | "usize" => "a whole number, 0 or more",
        "i32" | "i64" => "a whole number",
        "f64" => "a number",
        "a sequence" => "a list",
        other if other == "a map" || other.starts_with("struct ") => "an object",
        other => other,
    };
    Some(format!("{}, expected {expected}", &found[..found.floor_char_boundary(FOUND_MAX)]))
}

/// Reads `T` and refuses unknown fields at any depth.
///
/// Serde hides the fields of flattened structs and of untagged or internally
/// tagged enums. Mark such enums with `deny_unknown_fields`, and do not flatten.
/// A field of the type `IgnoredAny` counts as unknown.
pub fn from_json<'de, T: Deserialize<'de>>(json: &'de [u8]) -> Result<T, JsonError> {
    from_json_ignoring(json, &[])
}

/// Reads like [`from_json`], but skips the given fields at the top level.
pub fn from_json_ignoring<'de, T: Deserialize<'de>>(json: &'de [u8], ignored: &[&str]) -> Result<T, JsonError> {
    let mut place = None;
    read(json, ignored, &mut erased::into(&mut place))?;
    Ok(erased::filled(place))
}

/// Parses the whole document. `reader` deserializes the target type and keeps the value for the caller.
fn read<'de>(json: &'de [u8], ignored: &[&str], reader: &mut Reader<'_, 'de>) -> Result<(), JsonError> {
    let mut parser = serde_json::Deserializer::from_slice(json);
    match fields::check(&mut parser, "field", ignored, reader) {
        Ok(Ok(())) => parser.end().map_err(|error| JsonError::new("", &error)),
        Ok(Err(error)) => Err(locate(json, &error, reader)),
        Err(unknown) => Err(unknown),
    }
}

/// Parses a rejected document again, to find the path and the kind of its error. Valid documents thus avoid the cost of
/// tracking the path.
fn locate<'de>(json: &'de [u8], error: &serde_json::Error, reader: &mut Reader<'_, 'de>) -> JsonError {
    let mut parser = serde_json::Deserializer::from_slice(json);
    let mut track = serde_path_to_error::Track::new();
    let is_tracked = erased::read(serde_path_to_error::Deserializer::new(&mut parser, &mut track), reader).is_err();
    let mut located = JsonError::new(&if is_tracked { track.path().to_string() } else { String::new() }, error);
    // It is a syntax error if parsing into an untyped `Value` fails at the same position.
    let stop = serde_json::from_slice::<serde_json::Value>(json).err();
    located.is_syntax = stop.is_some_and(|stop| (stop.line(), stop.column()) == (error.line(), error.column()))
        || located.message == NO_VARIANT;
    located
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::value::RawValue;

    #[derive(Debug, Deserialize)]
    struct Flow {
        members: Option<Vec<Member>>,
    }

    #[derive(Debug, Deserialize)]
    struct Member {
        count: u16,
        payload: Option<Box<RawValue>>,
        run: Option<Run>,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(rename_all = "snake_case")]
    enum Run {
        Always,
    }

    #[test]
    fn raw_values_keep_their_text_and_their_own_fields() {
        let json = br#"{"now": 1, "members": [{"count": 2, "run": "always", "payload": {"n": 1.10}}]}"#;
        let member = from_json_ignoring::<Flow>(json, &["now"]).unwrap().members.unwrap().remove(0);
        assert_eq!((member.count, member.run), (2, Some(Run::Always)));
        assert_eq!(member.payload.unwrap().get(), r#"{"n": 1.10}"#);
    }

    #[test]
    fn a_float_without_a_fraction_is_a_whole_number_where_one_is_wanted() {
        let json = br#"{"members": [{"count": 6.0e4, "payload": 60000.0}]}"#;
        let member = from_json::<Flow>(json).unwrap().members.unwrap().remove(0);
        assert_eq!((member.count, member.payload.unwrap().get()), (60_000, "60000.0"));
        assert!(from_json::<serde_json::Value>(b"[2.0]").unwrap()[0].is_f64());
        assert_eq!(from_json::<i64>(b"-3.0"), Ok(-3));
        for refused in ["1.5", "-1.0", "9007199254740992.0"] {
            assert!(from_json::<u64>(refused.as_bytes()).is_err(), "{refused}");
        }
        let error = from_json::<Flow>(br#"{"members": [{"count": 1.0}, {"count": 1.5}]}"#).unwrap_err();
        assert_eq!(error.path, "members[1].count");
    }

    #[test]
    fn broken_text_is_told_from_a_wrong_value() {
        for (json, is_syntax) in [
            (r#"{"members": [{"count": 1,}]}"#, true),
            (r#"{"members": [{"count": 1"#, true),
            (r#"{"members": [{"count": 1, "payload": {a}}]}"#, true),
            (r#"{"members": [{"count": "1"}]}"#, false),
            (r#"{"members": [{"count": "1"}],}"#, false),
            (r#"{"members": [{"run": 1}]}"#, true),
            (r#"{"members": [{}]}"#, false),
        ] {
            assert_eq!(from_json::<Flow>(json.as_bytes()).unwrap_err().is_syntax, is_syntax, "{json}");
        }
    }

    #[test]
    fn an_error_names_the_place_and_the_possible_values() {
        for (json, expected) in [
            (r#"{"member": []}"#, "unknown field `member`; did you mean `members`? Known: members"),
            (r#"{"members": [{"count": 1}, {"cuont": 1}]}"#, "members[1]: unknown field `cuont`; did you mean `count`"),
            (r#"{"members": [{"run": "Always"}]}"#, "members[0].run: unknown value `Always`; did you mean `always`"),
            (r#"{"members": [{"count": "1"}]}"#, r#"members[0].count: invalid type: string "1", expected a whole"#),
            ("{}\n x", "trailing characters at line 2 column 2"),
        ] {
            let message = from_json::<Flow>(json.as_bytes()).unwrap_err().to_string();
            assert!(message.starts_with(expected), "{message}");
        }
    }
}
