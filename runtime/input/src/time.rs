//! Parses the instants and durations that people write in requests and on the command line. It rejects a timestamp that
//! seems to be in the wrong unit.

use crate::{InputError, shown};
use jiff::{Span, SpanRelativeTo, Timestamp};
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::de::{Deserializer, Error, Visitor};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;
use utoipa::openapi::schema::SchemaType;
use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};

const FORMS: &str = "milliseconds since 1970 or an RFC 3339 time with its offset, like 2027-01-05T09:00:00Z";

/// Formats an instant in UTC with milliseconds. Instants beyond the year 9999 are clamped.
pub fn rfc3339(at: TimestampMs) -> String {
    Rfc3339(at).to_string()
}

/// Accepts milliseconds since 1970. Rejects a number that is a plausible date only as seconds, microseconds or
/// nanoseconds.
///
/// Small numbers ("already due") and the largest ones ("never") pass.
pub fn instant_ms(ms: i64) -> Result<TimestampMs, InputError> {
    let (unit, meant) = match ms {
        // The years 2001 to 5138 in seconds; 1970 to 1973 in milliseconds.
        1_000_000_000..100_000_000_000 => ("seconds", ms * 1000),
        // The years 2017 to 2096.
        1_500_000_000_000_000..4_000_000_000_000_000 => ("microseconds", ms / 1000),
        1_500_000_000_000_000_000..4_000_000_000_000_000_000 => ("nanoseconds", ms / 1_000_000),
        _ => return Ok(TimestampMs(ms)),
    };
    let literal = if ms < meant { rfc3339(TimestampMs(ms)) } else { "after the year 9999".to_owned() };
    let date = rfc3339(TimestampMs(meant));
    Err(InputError(format!(
        "{ms} seems to be in the wrong unit: it is {literal} as milliseconds and {date} as {unit}; \
         use {meant} or {date}"
    )))
}

/// Reads milliseconds since 1970, or an RFC 3339 time whose seconds may be left out.
pub fn instant(text: &str) -> Result<TimestampMs, InputError> {
    let text = text.trim();
    if let Ok(ms) = text.parse() {
        return instant_ms(ms);
    }
    text.parse::<Timestamp>().map(|at| TimestampMs(at.as_millisecond())).map_err(|_| {
        let cause = if text.parse::<jiff::civil::DateTime>().is_ok() { "has no UTC offset" } else { "is not a time" };
        InputError(format!("`{}` {cause}; use {FORMS}", shown(text)))
    })
}

/// Reads a duration such as `500ms`, `10m`, `1h30m` or `2d`. A day has 24 hours.
pub fn duration(text: &str) -> Result<Duration, InputError> {
    let text = text.trim();
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let span = text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    span.and_then(Duration::try_from).map_err(|_| {
        let remedy = "use a positive number with a unit, like 500ms, 30s, 10m, 1h30m or 2d";
        InputError(format!("`{}` is not a duration; {remedy}", shown(text)))
    })
}

/// An instant in a request: a number as in [`instant_ms`], or a text as in [`instant`].
///
/// A number that looks like seconds, microseconds or nanoseconds is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Instant(pub TimestampMs);

impl From<Instant> for TimestampMs {
    fn from(instant: Instant) -> Self {
        instant.0
    }
}

impl<'de> Deserialize<'de> for Instant {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NumberOrText).map(Self)
    }
}

impl utoipa::PartialSchema for Instant {
    fn schema() -> RefOr<Schema> {
        let forms = SchemaType::from_iter([Type::Integer, Type::Number, Type::String]);
        ObjectBuilder::new().schema_type(forms).description(Some(FORMS)).into()
    }
}

impl utoipa::ToSchema for Instant {}

struct NumberOrText;

impl Visitor<'_> for NumberOrText {
    type Value = TimestampMs;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(FORMS)
    }

    fn visit_i64<E: Error>(self, ms: i64) -> Result<TimestampMs, E> {
        instant_ms(ms).map_err(E::custom)
    }

    fn visit_u64<E: Error>(self, ms: u64) -> Result<TimestampMs, E> {
        self.visit_i64(i64::try_from(ms).map_err(|_| E::custom(format!("{ms} is too large; use {FORMS}")))?)
    }

    /// Accepts the fraction that `time.time() * 1000` leaves.
    fn visit_f64<E: Error>(self, ms: f64) -> Result<TimestampMs, E> {
        if ms.abs() < i64::MAX as f64 {
            return self.visit_i64(ms as i64);
        }
        Err(E::custom(format!("{ms:e} is too large; use {FORMS}")))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<TimestampMs, E> {
        instant(text).map_err(E::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(json: &str) -> Result<i64, String> {
        serde_json::from_str::<Instant>(json).map(|at| at.0.0).map_err(|error| error.to_string())
    }

    #[test]
    fn every_spelling_gives_the_same_instant() {
        for json in [
            "1799136000000",
            "1799136000000.25",
            r#""1799136000000""#,
            r#""2027-01-05T08:00:00Z""#,
            r#""2027-01-05T09:00+01:00""#,
            r#""2027-01-05 08:00:00.000123+00:00""#,
        ] {
            assert_eq!(read(json), Ok(1_799_136_000_000), "{json}");
        }
        for ms in [0, 1, -1, (1 << 53) - 1, i64::MAX] {
            assert_eq!(read(&ms.to_string()), Ok(ms));
        }
    }

    #[test]
    fn another_unit_or_a_missing_offset_is_refused() {
        for (json, cause) in [
            ("1799136000", "1970-01-21T19:45:36.000Z as milliseconds and 2027-01-05T08:00:00.000Z as seconds"),
            ("1799136000.5", "use 1799136000000"),
            ("1799136000000000", "as microseconds"),
            ("1799136000000000000", "as nanoseconds"),
            ("1e30", "too large"),
            (r#""2027-01-05T09:00""#, "has no UTC offset"),
            (r#""tomorrow""#, "is not a time"),
        ] {
            let message = read(json).unwrap_err();
            assert!(message.contains(cause), "{message}");
        }
    }

    #[test]
    fn a_duration_needs_a_unit_of_fixed_length() {
        for (text, ms) in [("0", 0), ("500ms", 500), ("10 min", 600_000), ("1h30m", 5_400_000), ("2d", 172_800_000)] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)));
        }
        for text in ["10", "-5m", "1 month", ""] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}
