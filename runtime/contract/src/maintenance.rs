//! The outcomes of the operations that prepare, inspect and shut down the engine.

use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The response of `prepare`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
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

/// Which engine on which store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Identity {
    /// The store's family: `sqlite`, `postgres`, `valkey` or `memory`.
    pub family: &'static str,
    /// The version of the build.
    pub version: Version,
}

/// Which operations this engine carries out, by name. An operation that is
/// listed as true never answers `unavailable`.
pub type Supports = BTreeMap<&'static str, bool>;

/// Answer of `capabilities`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Capabilities {
    /// Which engine on which store.
    pub identity: Identity,
    /// The supported features.
    pub supports: Supports,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_that_of_the_build() {
        assert_eq!(Version::CURRENT.to_string(), env!("CARGO_PKG_VERSION"));
    }
}
