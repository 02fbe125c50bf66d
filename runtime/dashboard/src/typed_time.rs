//! Reads the times that people type into a filter or a form.
//!
//! Every field takes a duration such as `2h`, an instant, or a date or time of day in the viewer's time zone. The field
//! decides whether a duration and a time of day lie in the past or in the future.

use crate::fields::refused;
use crate::prelude::*;
use jiff::civil::{DateTime, Time};
use leasehold_core::time::TimestampMs;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Past,
    Future,
}

/// Reads a time in which `2h` is an age, and `13:20` is the last such time.
pub(crate) fn past(cx: &Cx, name: &str, text: &str) -> EngineResult<TimestampMs> {
    read(cx, text, Direction::Past).ok_or_else(|| not_a_time(name, text, "an age"))
}

/// Reads a time in which `2h` is a delay, and `13:20` is the next such time.
pub(crate) fn future(cx: &Cx, name: &str, text: &str) -> EngineResult<TimestampMs> {
    read(cx, text, Direction::Future).ok_or_else(|| not_a_time(name, text, "a delay"))
}

fn not_a_time(name: &str, text: &str, duration: &str) -> EngineError {
    let remedy = format!("enter {duration} like 2h, a time of day like 13:20, or a date like 2027-01-05T09:00");
    refused(name, &format!("`{}` is not a time; {remedy}", leasehold_input::shown(text)))
}

fn read(cx: &Cx, text: &str, direction: Direction) -> Option<TimestampMs> {
    let local = |civil: DateTime| Some(TimestampMs(cx.zones.shown.to_timestamp(civil).ok()?.as_millisecond()));

    // A time of day comes first, because `13:20:05` is also a duration. `9:30` is padded to `09:30`.
    if let Some((hour, rest)) = text.split_once(':').filter(|(hour, _)| hour.len() <= 2) {
        let time: Time = format!("{hour:0>2}:{rest}").parse().ok()?;
        let today: DateTime = format!("{}T{time}", cx.format(cx.now, "%F")).parse().ok()?;
        return match (direction, local(today)?) {
            (Direction::Past, at) if at > cx.now => local(today.yesterday().ok()?),
            (Direction::Future, at) if at < cx.now => local(today.tomorrow().ok()?),
            (_, at) => Some(at),
        };
    }

    if let Ok(distance) = leasehold_input::duration(text) {
        let ms = u64::try_from(distance.as_millis()).unwrap_or(u64::MAX);
        return Some(if direction == Direction::Past { cx.now.minus(ms) } else { cx.now.plus(ms) });
    }

    // A number with fewer than ten digits is more likely a duration without its unit than a Unix time.
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return leasehold_input::instant(text).ok().filter(|_| text.len() > 9);
    }
    leasehold_input::instant(text).ok().or_else(|| local(text.parse().ok()?))
}
