//! Renders times in the zone that the viewer has chosen: UTC or the browser's local zone.
//!
//! The tooltip has the full date and time, in both zones if they differ.

use super::number::rough;
use crate::context::Cx;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use leasehold_core::steps::NEVER;
use leasehold_core::time::{Rfc3339, TimestampMs};
use maud::{Html, html};

const WHOLE: &str = "%Y-%m-%d %H:%M:%S %Z";

fn written(at: TimestampMs, zone: &TimeZone, format: &str) -> String {
    let limit = if at.0 < 0 { Timestamp::MIN } else { Timestamp::MAX };
    Timestamp::from_millisecond(at.0).unwrap_or(limit).to_zoned_datetime(zone.clone()).strftime(format).to_string()
}

impl Cx {
    /// Formats a time in the viewer's zone, with a `strftime` pattern.
    pub fn format(&self, at: TimestampMs, format: &str) -> String {
        written(at, &self.zones.shown, format)
    }

    /// Shows the distance from now, for lists: `3 s ago`, `in 3 min`.
    pub fn ago(&self, at: TimestampMs) -> Html {
        let text = match (at.since(self.now), self.now.since(at)) {
            (0..1000, 0..1000) => "just now".to_owned(),
            (0, past) => format!("{} ago", rough(past)),
            (ahead, _) => format!("in {}", rough(ahead)),
        };
        self.time(at, &text)
    }

    /// Shows the minute, with the date unless it is today: `14:24`, `5 Jan 14:24`.
    pub fn minute(&self, at: TimestampMs) -> Html {
        self.dated(at, "%H:%M")
    }

    /// Shows the second, for details: `13:41:07`.
    pub fn exact(&self, at: TimestampMs) -> Html {
        self.dated(at, "%H:%M:%S")
    }

    /// Shows the millisecond: `13:41:43.710`.
    pub fn precise(&self, at: TimestampMs) -> Html {
        self.dated(at, "%H:%M:%S%.3f")
    }

    /// Shows a time beside a cron expression: in that expression's zone, which it names. `02:30 CET`.
    ///
    /// It uses the viewer's zone if there is no other, or if this server does not know it.
    pub fn zoned(&self, at: TimestampMs, zone: Option<&str>, time: &str) -> Html {
        let own = zone.and_then(|name| TimeZone::get(name).ok());
        self.time(at, &self.dated_in(own.as_ref().unwrap_or(&self.zones.shown), at, &format!("{time} %Z")))
    }

    fn dated(&self, at: TimestampMs, time: &str) -> Html {
        self.time(at, &self.dated_text(at, time))
    }

    /// Formats the time of day with a `strftime` pattern, and puts the date before it unless it is today.
    pub fn dated_text(&self, at: TimestampMs, time: &str) -> String {
        self.dated_in(&self.zones.shown, at, time)
    }

    fn dated_in(&self, zone: &TimeZone, at: TimestampMs, time: &str) -> String {
        let shares = |format| written(at, zone, format) == written(self.now, zone, format);
        let date = if shares("%F") {
            ""
        } else if shares("%Y") {
            "%-d %b "
        } else {
            "%-d %b %Y "
        };
        written(at, zone, &format!("{date}{time}"))
    }

    fn time(&self, at: TimestampMs, text: &str) -> Html {
        if at >= NEVER {
            return html! { "never" };
        }
        let other = self.zones.other.as_ref().map(|zone| written(at, zone, WHOLE));
        html! {
            time datetime=(Rfc3339(at)) title={ (self.format(at, WHOLE)) @if let Some(other) = other { "\n" (other) } } {
                (text)
            }
        }
    }
}
