//! Reads a timeout of a store.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use std::ops::RangeInclusive;
use std::time::Duration;

/// A lower value was probably meant as seconds, or as "no timeout".
const RANGE_MS: RangeInclusive<i64> = 100..=3_600_000;

/// A timeout in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct TimeoutMs(pub u32);

impl<'de> Deserialize<'de> for TimeoutMs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match toml::Value::deserialize(deserializer)? {
            toml::Value::Integer(ms) if RANGE_MS.contains(&ms) => Ok(Self(ms as u32)),
            other => Err(D::Error::custom(format!(
                "{other} is not a whole number of milliseconds from {} to {}; write 5000 for five seconds",
                RANGE_MS.start(),
                RANGE_MS.end()
            ))),
        }
    }
}

impl From<TimeoutMs> for Duration {
    fn from(timeout: TimeoutMs) -> Self {
        Self::from_millis(timeout.0.into())
    }
}
