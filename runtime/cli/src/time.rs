//! Formats timestamps for people.

use leasehold_core::steps::NEVER;
use leasehold_core::time::TimestampMs;
use std::time::Duration;

/// Shown in place of the timestamp `NEVER`, the due time of an execution that waits only for a child or a message.
pub(crate) const WAITING: &str = "Waiting";

/// Formats a moment as a date and time in UTC, and none as an empty text.
pub(crate) fn utc(at: impl Into<Option<TimestampMs>>) -> String {
    match at.into() {
        Some(NEVER) => WAITING.to_owned(),
        at => at.map_or_default(|at| leasehold_input::rfc3339(at).replace('T', " ")),
    }
}

/// Formats a moment as [`utc`] does, without its seconds.
pub(crate) fn minute(at: TimestampMs) -> String {
    let whole = utc(at);
    whole.rsplit_once(':').map_or_else(|| whole.clone(), |(minute, _)| format!("{minute}Z"))
}

/// Formats a moment as the clocks of a zone show it. Returns nothing for a zone that this program does not know.
pub(crate) fn in_zone(at: TimestampMs, zone: &str) -> Option<String> {
    let zoned = jiff::Timestamp::from_millisecond(at.0).ok()?.in_tz(zone).ok()?;
    Some(zoned.strftime("%a %Y-%m-%d %H:%M:%S %Z").to_string())
}

/// Formats a span of milliseconds in its largest unit.
pub fn age(ms: i64) -> String {
    match ms.max(0) / 1000 {
        seconds @ ..60 => format!("{seconds}s"),
        seconds @ 60..3600 => format!("{}m", seconds / 60),
        seconds @ 3600..86_400 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

#[expect(clippy::disallowed_methods, reason = "the command line waits in real time")]
pub(crate) async fn pause(time: Duration) {
    tokio::time::sleep(time).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_dates() {
        for (ms, text) in [
            (0, "1970-01-01 00:00:00.000Z"),
            (-1, "1969-12-31 23:59:59.999Z"),
            (951_782_400_000, "2000-02-29 00:00:00.000Z"),
            (1_700_000_000_123, "2023-11-14 22:13:20.123Z"),
            (NEVER.0, "Waiting"),
            (4_107_542_400_000, "2100-03-01 00:00:00.000Z"),
        ] {
            assert_eq!(utc(TimestampMs(ms)), text);
        }
    }

    #[test]
    fn an_age_has_its_largest_unit() {
        assert_eq!([-5000, 59_999, 60_000, 7_200_000, 86_400_000].map(age), ["0s", "59s", "1m", "2h", "1d"]);
    }
}
