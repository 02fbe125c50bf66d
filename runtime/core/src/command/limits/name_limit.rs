//! Stores the name of a budget or quota policy, so that lists can show it. The limit's id is derived from that name.
//!
//! The name is an optional field of the limit's record.

use crate::error::EngineError;
use crate::record::{Extension, Extensions, Tag};

/// A limit's name. An id has only one possible name, so it stays valid when the limit is redefined.
#[derive(bincode::Encode, bincode::Decode)]
struct LimitName(String);

impl Extension for LimitName {
    const TAG: u16 = Tag::LimitName as u16;
}

impl Extensions {
    /// Returns the name of a budget or a quota policy. An unreadable one counts as none, since no rule depends on it.
    pub fn limit_name(&self) -> Option<String> {
        self.get::<LimitName>().unwrap_or_default().map(|name| name.0)
    }

    /// Adds the name of a limit, unless it has one.
    pub(super) fn name_limit(&mut self, name: Option<&str>) -> Result<(), EngineError> {
        match name {
            Some(name) if !self.contains::<LimitName>() => self.set(&LimitName(name.to_owned())),
            _ => Ok(()),
        }
    }
}
