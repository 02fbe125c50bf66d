//! Finds the instants at which a cron expression matches in a time zone.
//!
//! A *reading* is the local time that a wall clock shows. The library `croner` searches only readings, and this file
//! maps them to instants, because the library's own mapping skips runs of `30 2,14 * * *` when the clocks go forward.
//!
//! A search visits one *stretch* after another, each of which lasts from one change of the zone's offset to the next.
//! Between two stretches, the clocks skip readings or repeat them:
//!
//! | The expression | A stretch owns the readings | If they are skipped, it fires | If repeated, it fires |
//! |---|---|---|---|
//! | Has fixed times, like `30 2 * * *` | From the end of the previous stretch | Once, at the end | The first time |
//! | Repeats, like `*/10 * * * *` | That its clock shows | Never | Both times |

use super::text::{self, Text};
use crate::error::EngineError;
use crate::time::TimestampMs;
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};

/// The latest instant that a search returns, in the year 4900. `croner` searches until 5000.
const SECOND_MAX: i64 = 92_462_000_000;

/// The most stretches of one search. A fifth Monday in February can be 40 years away, with up to four changes in each.
const STRETCHES_MAX: usize = 200;

/// An expression is valid only if it matches after this instant in 2040, so that a zone's abandoned rules do not count.
const PROBE: TimestampMs = TimestampMs(2_208_988_800_000);

/// A cron text in a zone. Instants and readings are seconds since 1970.
#[derive(Clone, Debug)]
pub(super) struct Cron {
    text: Text,
    zone: TimeZone,
}

#[derive(Clone, Copy)]
enum Direction {
    Forward,
    Backward,
}

/// A time during which a zone keeps its offset.
struct Stretch {
    /// The instant at which the offset begins, in seconds since 1970.
    start: i64,
    /// The seconds by which the zone's clocks are ahead of UTC.
    offset: i64,
    /// The first reading that it owns.
    first_reading: i64,
}

impl Stretch {
    /// Returns the instant of a reading that the stretch owns. A reading in the gap before it maps to its start.
    fn instant(&self, reading: i64) -> i64 {
        (reading - self.offset).max(self.start)
    }
}

impl Cron {
    /// Parses an expression. Its zone comes from a leading `CRON_TZ=` or from `time_zone`, and is UTC by default.
    pub(super) fn new(text: &str, time_zone: Option<&str>) -> Result<Self, EngineError> {
        let (text, leading) = Text::read(text)?;
        let zone = match (leading.as_deref().map(zone).transpose()?, time_zone.map(zone).transpose()?) {
            (Some(one), Some(other)) if name(&one) != name(&other) => {
                let one = name(&one);
                let other = name(&other);
                return Err(text::refusal(&format!(
                    "the cron expression names the time zone {one}, but time_zone is {other}; give only one"
                )));
            }
            (one, other) => one.or(other).unwrap_or(TimeZone::UTC),
        };

        let cron = Self { text, zone };
        if cron.next_after(PROBE).is_none() {
            return Err(text::refusal(&format!(
                "`{}` never matches in {}; name a day and an hour that exist, or L for a month's last day",
                cron.text(),
                cron.time_zone()
            )));
        }
        Ok(cron)
    }

    /// Rejects a name that is not a known time zone.
    pub(super) fn check_zone(name: &str) -> Result<(), EngineError> {
        zone(name).map(drop)
    }

    pub(super) fn text(&self) -> &str {
        &self.text.clean
    }

    pub(super) fn time_zone(&self) -> &str {
        name(&self.zone)
    }

    /// Returns the first matching instant after `at`, or `None` if the search reaches its bounds.
    pub(super) fn next_after(&self, at: TimestampMs) -> Option<TimestampMs> {
        let mut from = (at.0.div_euclid(1000) + 1).max(0);
        for _ in 0..STRETCHES_MAX {
            let stretch = self.stretch(from)?;
            // At the start of a stretch, the search also covers the readings that the clocks have just skipped.
            let shown = if from == stretch.start { i64::MIN } else { from + stretch.offset };
            let found = stretch.instant(self.search(shown.max(stretch.first_reading), Direction::Forward)?);
            // If the offset changes before the match, search again in the next stretch.
            match self.zone.following(timestamp(from)?).next().map(|change| change.timestamp().as_second()) {
                Some(end) if end <= found => from = end,
                _ => return time(found),
            }
        }
        None
    }

    /// Returns the last matching instant up to and including `at`, or `None` if the search reaches its bounds.
    pub(super) fn latest_at_or_before(&self, at: TimestampMs) -> Option<TimestampMs> {
        let mut until = at.0.div_euclid(1000).min(SECOND_MAX);
        for _ in 0..STRETCHES_MAX {
            let stretch = self.stretch(until)?;
            let reading = self.search(until + stretch.offset, Direction::Backward)?;
            if reading >= stretch.first_reading {
                return time(stretch.instant(reading));
            }
            // The match lies before this stretch, so search again from the end of the previous one.
            until = stretch.start - 1;
        }
        None
    }

    /// Returns the stretch that holds an instant. There is none outside the range of times.
    fn stretch(&self, second: i64) -> Option<Stretch> {
        time(second)?;
        let offset_at = |second| Some(i64::from(self.zone.to_offset(timestamp(second)?).seconds()));
        let change = self.zone.preceding(timestamp(second + 1)?).next();
        let start = change.map_or(0, |change| change.timestamp().as_second());
        let offset = offset_at(second)?;
        // Fixed times continue from the reading at which the previous stretch ended, as the table above says.
        let first_offset = if self.text.names_times_of_day { offset_at(start - 1)? } else { offset };
        Some(Stretch { start, offset, first_reading: start + first_offset })
    }

    /// Returns the nearest reading that matches, which may be the given one.
    fn search(&self, reading: i64, direction: Direction) -> Option<i64> {
        let pattern = &self.text.pattern;
        let from = Offset::UTC.to_datetime(timestamp(reading)?);
        let found = match direction {
            Direction::Forward => pattern.find_next_occurrence(&from, true),
            Direction::Backward => pattern.find_previous_occurrence(&from, true),
        };
        // A search fails only at the end of the years that `croner` knows.
        Offset::UTC.to_timestamp(found.ok()?).ok().map(Timestamp::as_second)
    }
}

fn timestamp(second: i64) -> Option<Timestamp> {
    Timestamp::from_second(second).ok()
}

/// Converts seconds since 1970. Returns `None` outside the range that searches cover.
fn time(second: i64) -> Option<TimestampMs> {
    (0..=SECOND_MAX).contains(&second).then(|| TimestampMs(second * 1000))
}

/// Finds a zone among the bundled ones, so that no machine's own files decide a time.
fn zone(name: &str) -> Result<TimeZone, EngineError> {
    crate::text::label("time_zone", name)?;
    let name = text::plain(name);
    let name = name.trim();
    TimeZoneDatabase::bundled().get(name).ok().filter(|zone| !zone.is_unknown()).ok_or_else(|| {
        let name = name.escape_debug();
        EngineError::invalid_input(format!(
            "time_zone: `{name}` is not a known time zone; give an IANA name, such as America/New_York or UTC"
        ))
    })
}

fn name(zone: &TimeZone) -> &str {
    zone.iana_name().unwrap_or("UTC")
}
