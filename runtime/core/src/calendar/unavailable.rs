//! Stands in for `cron.rs` in a program without the Cargo feature `calendar`, and rejects all cron expressions and time
//! zones. The rest of the crate then needs no conditional code.

use crate::error::EngineError;
use crate::time::TimestampMs;

const UNAVAILABLE: EngineError = EngineError::Unavailable { op: "the calendar" };

/// Has no variants, so no value exists, and the methods that take `self` can never be called.
#[derive(Clone, Debug)]
pub(super) enum Cron {}

impl Cron {
    pub(super) fn new(_: &str, _: Option<&str>) -> Result<Self, EngineError> {
        Err(UNAVAILABLE)
    }

    pub(super) fn check_zone(_: &str) -> Result<(), EngineError> {
        Err(UNAVAILABLE)
    }

    pub(super) fn text(&self) -> &str {
        match *self {}
    }

    pub(super) fn time_zone(&self) -> &str {
        match *self {}
    }

    pub(super) fn next_after(&self, _: TimestampMs) -> Option<TimestampMs> {
        match *self {}
    }

    pub(super) fn latest_at_or_before(&self, _: TimestampMs) -> Option<TimestampMs> {
        match *self {}
    }
}
