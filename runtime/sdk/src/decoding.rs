//! Decodes users' JSON with errors that never repeat a value.
//!
//! Serde quotes the value that it rejects, which may be a card number. Failure reasons and logs are read by people who
//! may not read payloads. So an error keeps only the kind of the value, what was expected, and the path.

use serde::de::{DeserializeOwned, Error as _};
use serde_json::{Error, Result};
use serde_path_to_error::{Path, Segment};

/// Begins the error for an enum variant that the type lacks.
pub(crate) const UNKNOWN_VARIANT: &str = "unknown variant";

/// Begin the messages of serde that name only parts of the type.
const WITHOUT_VALUE: [&str; 4] = ["missing field `", "duplicate field `", "invalid length ", "data did not match any "];

/// Decodes JSON that a user has supplied.
pub(crate) fn decode<T: DeserializeOwned>(json: &[u8]) -> Result<T> {
    serde_json::from_slice(json).map_err(|error| {
        // Tracking the path is slower, so it is done only in a second pass after a failure.
        let traced = serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_slice(json));
        without_value(error, traced.err().map(|traced| path_without_data(traced.path())))
    })
}

/// Returns a path without the keys that look like data, such as a card number or an address in a map.
fn path_without_data(path: &Path) -> String {
    let is_data = |key: &str| key.contains('@') || key.bytes().filter(u8::is_ascii_digit).count() > 3;
    let part = |segment: &Segment| match segment {
        Segment::Seq { .. } => segment.to_string(),
        Segment::Map { key } if is_data(key) => ".?".to_owned(),
        _ => format!(".{segment}"),
    };
    path.iter().map(part).collect::<String>().trim_start_matches('.').to_owned()
}

fn without_value(error: Error, path: Option<String>) -> Error {
    // An error of syntax has only a position.
    if !error.is_data() {
        return error;
    }

    let message = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    let fault = fault(message.strip_suffix(&position).unwrap_or(&message));
    match path.filter(|path| !path.is_empty()) {
        Some(path) => Error::custom(format_args!("{fault}, at `{path}`")),
        None => Error::custom(fault),
    }
}

/// Returns the parts of a message that cannot hold a value. Serde's errors differ only in their text.
fn fault(message: &str) -> String {
    if WITHOUT_VALUE.iter().any(|start| message.starts_with(start)) {
        return message.to_owned();
    }

    // Serde puts the value in quotes or backticks, before what it expected.
    let is_of_serde = ["invalid type: ", "invalid value: ", "unknown field ", UNKNOWN_VARIANT]
        .iter()
        .any(|it| message.starts_with(it));
    match message.rsplit_once(", expected ").filter(|_| is_of_serde) {
        Some((found, expected)) => {
            let kind = found.split(['"', '`']).next().unwrap_or_default();
            format!("{}, expected {expected}", kind.trim_end())
        }
        // The message of a custom `Deserialize` can have the value anywhere.
        _ => "the type rejects the value".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;

    #[derive(Debug, Deserialize)]
    enum Brand {
        Visa,
    }

    #[derive(Debug, Deserialize)]
    #[serde(try_from = "String")]
    struct Iban;

    impl TryFrom<String> for Iban {
        type Error = String;

        fn try_from(text: String) -> std::result::Result<Self, String> {
            Err(format!("{text} is no IBAN"))
        }
    }

    #[derive(Debug, Deserialize)]
    #[expect(dead_code, reason = "only the errors matter")]
    struct Card {
        number: u8,
        brand: Option<Brand>,
        iban: Option<Iban>,
    }

    #[test]
    fn an_error_has_the_path_and_the_expected_type_but_no_value() {
        for (json, expected) in [
            (r#"[{"number": "4111, expected 4111"}]"#, "invalid type: string, expected u8, at `[0].number`"),
            (r#"[{"number": 4111}]"#, "invalid value: integer, expected u8, at `[0].number`"),
            (r#"[{"brand": "4111"}]"#, "unknown variant, expected `Visa`, at `[0].brand`"),
            (r#"[{"iban": "4111"}]"#, "the type rejects the value, at `[0].iban`"),
            ("[{}]", "missing field `number`, at `[0]`"),
            ("41.11", "invalid type: floating point, expected a sequence"),
            ("[x4111", "expected value at line 1 column 2"),
        ] {
            assert_eq!(decode::<Vec<Card>>(json.as_bytes()).unwrap_err().to_string(), expected);
        }

        let error = decode::<std::collections::BTreeMap<String, Card>>(br#"{"4111": {"number": ""}}"#).unwrap_err();
        assert_eq!(error.to_string(), "invalid type: string, expected u8, at `?.number`");
    }
}
