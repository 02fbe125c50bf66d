//! Reads the fields of a query or a form.

use leasehold_contract::{EngineError, EngineResult};
use std::fmt::Display;
use std::str::FromStr;

/// The name and value pairs, in the order in which they were sent.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fields(Vec<(String, String)>);

impl Fields {
    pub fn decode(bytes: &[u8]) -> Self {
        Self(form_urlencoded::parse(bytes).into_owned().collect())
    }

    pub fn pairs(&self) -> &[(String, String)] {
        &self.0
    }

    /// Returns a value as it was sent.
    pub fn raw(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    /// Returns all values of a name, as they were sent.
    pub fn all(&self, name: &str) -> Vec<&str> {
        self.0.iter().filter(|(given, _)| given == name).map(|(_, value)| value.as_str()).collect()
    }

    /// Returns a value without the space around it. An empty one counts as absent.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.raw(name).map(str::trim).filter(|value| !value.is_empty())
    }

    /// Like [`Self::get`], but keeps the space, so that the line numbers in an error match the text area.
    pub fn lines(&self, name: &str) -> Option<&str> {
        self.get(name).and(self.raw(name))
    }

    /// Parses an optional value. The error includes the field's name.
    pub fn parse<T: FromStr<Err: Display>>(&self, name: &str) -> EngineResult<Option<T>> {
        self.read(name, str::parse)
    }

    /// Like [`Self::parse`], but with a custom parser.
    pub fn read<T, E: Display>(&self, name: &str, read: fn(&str) -> Result<T, E>) -> EngineResult<Option<T>> {
        self.get(name).map(|value| read(value).map_err(|error| refused(name, &error))).transpose()
    }

    /// Parses a required value.
    pub fn need<T: FromStr<Err: Display>>(&self, name: &str) -> EngineResult<T> {
        self.parse(name)?.ok_or_else(|| missing(name))
    }

    /// Returns a required value as it was sent.
    pub fn need_raw(&self, name: &str) -> EngineResult<&str> {
        self.raw(name).ok_or_else(|| missing(name))
    }

    /// Returns a value that must be one of the known words. The error suggests the nearest one.
    pub fn one_of(&self, name: &str, known: &[&str]) -> EngineResult<&str> {
        match self.get(name).unwrap_or_default() {
            word if known.contains(&word) => Ok(word),
            other => Err(leasehold_input::unknown(name, other, known).into()),
        }
    }
}

impl From<Vec<(String, String)>> for Fields {
    fn from(pairs: Vec<(String, String)>) -> Self {
        Self(pairs)
    }
}

/// Returns the error for a required field without a value.
pub(crate) fn missing(name: &str) -> EngineError {
    refused(name, &"a value is required")
}

/// Returns the error for an invalid field.
pub(crate) fn refused(name: &str, cause: &dyn Display) -> EngineError {
    let cause = cause.to_string();
    EngineError::invalid_input(format!("{name}: {}", cause.trim_start_matches("invalid_input: ")))
}
