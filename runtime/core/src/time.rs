//! Defines points in time: `TimestampMs` for rules and records, and `Rfc3339` for the text that people read. Both count
//! milliseconds since the Unix epoch, by the store's clock.
//!
//! The crate never reads a clock; every rule takes the current time as an argument.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// A point in time: milliseconds since the Unix epoch.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    bincode::Encode,
    bincode::Decode,
    utoipa::ToSchema,
)]
#[serde(transparent)]
pub struct TimestampMs(pub i64);

impl TimestampMs {
    /// The time `ms` later. Saturates, so that "never" given as `u64::MAX` stays in the future.
    pub const fn plus(self, ms: u64) -> Self {
        Self(self.0.saturating_add_unsigned(ms))
    }

    /// The time `ms` earlier. Saturates.
    pub const fn minus(self, ms: u64) -> Self {
        Self(self.0.saturating_sub_unsigned(ms))
    }

    /// Milliseconds passed since `earlier`; 0 when `earlier` is not in the past,
    /// because a clock that steps back must not make anything look overdue.
    pub const fn since(self, earlier: Self) -> u64 {
        if self.0 > earlier.0 { self.0.abs_diff(earlier.0) } else { 0 }
    }
}

/// The time types of jiff, chrono and time all convert into a `SystemTime`.
impl From<SystemTime> for TimestampMs {
    fn from(time: SystemTime) -> Self {
        let ms = |length: Duration| u64::try_from(length.as_millis()).unwrap_or(u64::MAX);
        match time.duration_since(UNIX_EPOCH) {
            Ok(after) => Self(0).plus(ms(after)),
            Err(before) => Self(0).minus(ms(before.duration())),
        }
    }
}

impl fmt::Display for TimestampMs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// An instant as RFC 3339 text, in UTC with milliseconds. Instants beyond the year 9999 are clamped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, utoipa::ToSchema)]
#[schema(value_type = String, format = DateTime)]
pub struct Rfc3339(pub TimestampMs);

impl fmt::Display for Rfc3339 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(TimestampMs(ms)) = *self;
        let limit = if ms < 0 { jiff::Timestamp::MIN } else { jiff::Timestamp::MAX };
        write!(f, "{:.3}", jiff::Timestamp::from_millisecond(ms).unwrap_or(limit))
    }
}

impl Serialize for Rfc3339 {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Rfc3339 {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EitherForm)
    }
}

/// Reads RFC 3339 text or milliseconds. In a URL's query, the milliseconds also arrive as text.
struct EitherForm;

impl EitherForm {
    const FORMS: &str = "an RFC 3339 time like 2027-01-05T09:00:00Z, or milliseconds since 1970";
}

impl serde::de::Visitor<'_> for EitherForm {
    type Value = Rfc3339;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::FORMS)
    }

    fn visit_i64<E: serde::de::Error>(self, ms: i64) -> Result<Rfc3339, E> {
        let at = Rfc3339(TimestampMs(ms));
        // A number that gives a time before 1973 or after 9999 is probably a year, or has another unit such as seconds.
        match ms {
            0 | 100_000_000_000..253_402_300_800_000 => Ok(at),
            _ => Err(E::custom(format_args!(
                "{ms} read as milliseconds is {at}, which is probably a mistake; give {}",
                Self::FORMS
            ))),
        }
    }

    fn visit_u64<E: serde::de::Error>(self, ms: u64) -> Result<Rfc3339, E> {
        self.visit_i64(ms.try_into().unwrap_or(i64::MAX))
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Rfc3339, E> {
        match (text.parse::<jiff::Timestamp>(), text.parse()) {
            (Ok(at), _) => Ok(Rfc3339(TimestampMs(at.as_millisecond()))),
            (_, Ok(ms)) => self.visit_i64(ms),
            _ => Err(E::custom(format_args!("give {}; in a URL, write + as %2B", Self::FORMS))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, TimestampMs, UNIX_EPOCH};

    #[test]
    fn a_system_time_converts_on_both_sides_of_1970() {
        assert_eq!(TimestampMs::from(UNIX_EPOCH + Duration::from_micros(1_500_900)), TimestampMs(1500));
        assert_eq!(TimestampMs::from(UNIX_EPOCH - Duration::from_secs(2)), TimestampMs(-2000));
    }

    #[test]
    fn arithmetic_saturates_at_both_ends() {
        assert_eq!(TimestampMs(5).plus(7), TimestampMs(12));
        assert_eq!(TimestampMs(5).minus(7), TimestampMs(-2));
        assert_eq!(TimestampMs(1).plus(u64::MAX), TimestampMs(i64::MAX));
        assert_eq!(TimestampMs(-1).minus(u64::MAX), TimestampMs(i64::MIN));
    }

    #[test]
    fn time_since_a_later_point_is_zero() {
        assert_eq!(TimestampMs(10).since(TimestampMs(4)), 6);
        assert_eq!(TimestampMs(4).since(TimestampMs(10)), 0);
        assert_eq!(TimestampMs(i64::MAX).since(TimestampMs(i64::MIN)), u64::MAX);
    }

    #[test]
    fn the_wire_form_is_the_bare_integer() {
        assert_eq!(TimestampMs(-3).to_string(), "-3");
        assert_eq!(serde_json::to_string(&TimestampMs(1_700_000_000_000)).unwrap(), "1700000000000");
        assert_eq!(serde_json::from_str::<TimestampMs>("42").unwrap(), TimestampMs(42));
    }
}
