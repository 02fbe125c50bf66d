//! Splits the JSON of a policy into its top-level members without parsing their values, so that each reader parses only
//! the ones that it needs.
//!
//! An invalid member then fails only the code that reads it. A create relies on that: it finds a duplicate before it
//! validates the other options.

use super::invalid;
use crate::error::{EngineError, RefusedField};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::fmt;

/// The name of a member. It is copied only if it has an escape.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

/// The members at the top of a policy, each with the text of its value.
#[derive(Default)]
pub(crate) struct Members<'a>(Vec<(Name<'a>, &'a RawValue)>);

impl<'a> Members<'a> {
    /// Splits a policy. Refuses a text that is no JSON object with `invalid_policy_json`.
    pub fn split(json: &'a [u8]) -> Result<Self, EngineError> {
        let mut parser = serde_json::Deserializer::from_slice(json);
        let members = parser.deserialize_map(Self::default()).and_then(|members| parser.end().map(|()| members));
        members.map_err(|error| invalid(&error.to_string()))
    }

    /// Splits a policy, and treats an empty or malformed one as having no members. `ExecutionPolicy::from_json` reports
    /// such a text later.
    pub fn of(json: &'a [u8]) -> Self {
        if json.is_empty() { Self::default() } else { Self::split(json).unwrap_or_default() }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the values of one name. JSON may repeat a name.
    pub fn texts(&self, name: &str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(own, _)| own.0 == name).map(|&(_, value)| value.get())
    }

    /// Parses a member, unless it is absent or `null`. Refuses a wrong or repeated one with `invalid_policy_json`.
    pub fn get<T: Deserialize<'a>>(&self, name: &str) -> Result<Option<T>, EngineError> {
        let mut texts = self.texts(name);
        let Some(text) = texts.next() else { return Ok(None) };
        if texts.next().is_some() {
            return Err(invalid(&format!("duplicate field `{name}`")));
        }
        serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(text))
            .map_err(|error| refusal(name, &error))
    }
}

/// Returns the error for an invalid value, with its path. It omits the line and the column, because serde counts them
/// from the start of the member and not of the policy.
fn refusal(name: &str, error: &serde_path_to_error::Error<serde_json::Error>) -> EngineError {
    let path = format!("{name}.{}", error.path());
    let message = error.inner().to_string();
    let position = format!(" at line {} column {}", error.inner().line(), error.inner().column());
    invalid(&format!("{}: {}", path.trim_end_matches('.'), message.trim_end_matches(&position)))
        .refusing(RefusedField::unknown_to_serde(error.inner()))
}

impl<'a> Visitor<'a> for Members<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}
