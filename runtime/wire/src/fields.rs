//! Parses the ids and checks the numbers in a request, so that an error names its field.

use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::capability::CapabilitySet;
use std::fmt;
use std::str::FromStr;

/// The entries of a page unless the caller says otherwise.
pub const PAGE_DEFAULT: usize = 50;

/// Parses a lane or a namespace, which is `default` if absent.
pub fn or_default<T>(field: &str, text: Option<&str>) -> EngineResult<T>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    parse(field, text.unwrap_or("default"))
}

/// Checks the range of a priority.
pub fn priority(field: &str, given: i64) -> EngineResult<i32> {
    leasehold_input::priority(given).map_err(|error| EngineError::invalid_input(format!("{field}: {error}")))
}

/// Reads an identifier.
pub fn parse<T>(field: &str, text: &str) -> EngineResult<T>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    text.parse().map_err(|error| EngineError::invalid_input(format!("{field}: {error}")))
}

/// As [`parse`], for a field that may be absent.
pub fn parse_optional<T>(field: &str, text: Option<&str>) -> EngineResult<Option<T>>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    text.map(|text| parse(field, text)).transpose()
}

/// Reads a worker's or a process's name. Stricter than the engine: a name
/// with a space or a control character has been configured by mistake.
pub fn worker<T>(field: &str, text: &str) -> EngineResult<T>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    if text.contains(|c: char| c.is_whitespace() || c.is_control()) {
        return Err(EngineError::invalid_input(format!("{field}: must not contain whitespace or a control character")));
    }
    parse(field, text)
}

/// Parses a worker's capabilities.
pub fn offered(tokens: &[String]) -> EngineResult<CapabilitySet> {
    CapabilitySet::parse_offered(tokens.iter().map(String::as_str))
}

/// Checks that a number is between `least` and `most`.
pub fn within(field: &str, value: u64, least: u64, most: u64) -> EngineResult<u64> {
    if (least..=most).contains(&value) {
        return Ok(value);
    }
    Err(EngineError::invalid_input(format!("{field}: must be from {least} to {most}, but is {value}")))
}
