//! The outcomes of the operations that prepare, inspect and shut down the engine.

use crate::word::{Word, word};
use leasehold_core::wire::intern;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use utoipa::ToSchema;

/// The response of `prepare`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum Prepared {
    /// Nothing had to be done.
    NoOp,
    /// Something was.
    Applied {
        /// A description of the applied changes.
        description: String,
    },
}

/// A version of three numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Version {
    /// Incompatible changes.
    pub major: u32,
    /// Additions.
    pub minor: u32,
    /// Repairs.
    pub patch: u32,
}

impl Version {
    /// The version of this build.
    pub const CURRENT: Self = Self {
        major: number(env!("CARGO_PKG_VERSION_MAJOR")),
        minor: number(env!("CARGO_PKG_VERSION_MINOR")),
        patch: number(env!("CARGO_PKG_VERSION_PATCH")),
    };
}

const fn number(text: &str) -> u32 {
    match u32::from_str_radix(text, 10) {
        Ok(number) => number,
        Err(_) => panic!("a part of the package version is not a number"),
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// The store and the version of an engine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = IdentityView)]
pub struct Identity {
    /// `sqlite`, `postgres`, `valkey` or `memory`.
    #[serde(deserialize_with = "word")]
    #[schema(value_type = String)]
    pub family: Word,
    /// The version of the server.
    pub version: Version,
}

/// Which operations this engine carries out, by name. An operation that is
/// listed as true never answers `unavailable`.
pub type Supports = BTreeMap<&'static str, bool>;

/// The response of `capabilities`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = CapabilitiesAnswer)]
pub struct Capabilities {
    /// The store and the version.
    pub identity: Identity,
    /// The operations that the engine carries out, by name.
    #[serde(deserialize_with = "supports")]
    #[schema(value_type = BTreeMap<String, bool>)]
    pub supports: Supports,
}

/// Deserialises [`Supports`]. Its keys are `&'static str`, so each name is interned.
fn supports<'de, D: Deserializer<'de>>(from: D) -> Result<Supports, D::Error> {
    let given = BTreeMap::<String, bool>::deserialize(from)?;
    Ok(given.into_iter().map(|(name, offered)| (intern(&name), offered)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_that_of_the_build() {
        assert_eq!(Version::CURRENT.to_string(), env!("CARGO_PKG_VERSION"));
    }
}
