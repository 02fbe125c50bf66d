//! Reads the advice in an HTTP 429, and gives the shared retry rules their clock.

use futures::future::BoxFuture;
use hyper::HeaderMap;
use hyper::header::{DATE, RETRY_AFTER};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use leasehold_contract::EngineError;
use leasehold_contract::retry::{Timer, is_overload};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Tokio's clock, for the retry rules.
#[derive(Debug)]
pub struct TokioTimer(Instant);

impl Default for TokioTimer {
    fn default() -> Self {
        Self(Instant::now())
    }
}

impl Timer for TokioTimer {
    fn now(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        Box::pin(sleep_until(Instant::now() + time))
    }
}

/// Returns true for an overload, and for a commit that a slow store has rolled back, as can happen at the start of a
/// burst. Neither has had any effect.
pub(crate) fn is_busy(error: &EngineError) -> bool {
    is_overload(error) || error.code() == "retry_exhausted"
}

/// Reads `Retry-After`. A date counts from the response's `Date`, because this machine's clock may be wrong.
pub(crate) fn retry_after_ms(headers: &HeaderMap) -> Option<u64> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = text.parse::<u64>() {
        return Some(seconds.saturating_mul(1000));
    }

    let parser = DateTimeParser::new();
    let until = parser.parse_timestamp(text).ok()?;
    let now = headers.get(DATE).and_then(|date| parser.parse_timestamp(date).ok()).unwrap_or_else(Timestamp::now);
    Some(u64::try_from(until.as_millisecond() - now.as_millisecond()).unwrap_or(0))
}
