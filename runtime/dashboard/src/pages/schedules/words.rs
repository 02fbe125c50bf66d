//! Describes cron expressions in English. An expression that has no short and exact description gets none.

use crate::parts::figures::listed;
use crate::parts::number::duration;

const DAYS: [&str; 8] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// The maximum number of times of day that are listed.
const TIMES_MAX: usize = 4;

/// Describes an interval.
pub(crate) fn every(ms: u64) -> String {
    match ms {
        60_000 => "Every minute".to_owned(),
        3_600_000 => "Every hour".to_owned(),
        86_400_000 => "Every 24 hours".to_owned(),
        _ => format!("Every {}", duration(ms)),
    }
}

/// Describes a cron expression in the form that the engine stores: `At 02:30 on Monday to Friday`.
pub(crate) fn cron(text: &str) -> Option<String> {
    let text = match text {
        "@yearly" | "@annually" => "0 0 1 1 *",
        "@monthly" => "0 0 1 * *",
        "@weekly" => "0 0 * * 0",
        "@daily" | "@midnight" => "0 0 * * *",
        "@hourly" => "0 * * * *",
        text => text,
    };

    let mut fields: Vec<_> =
        text.split(' ').map(|field| if ["?", "*/1"].contains(&field) { "*" } else { field }).collect();
    if fields.len() == 5 {
        fields.insert(0, "0");
    }
    let [second, minute, hour, day, month, weekday] = fields[..] else { return None };

    let time = time(second, minute, hour)?;
    let days = match (day, weekday) {
        ("*", "*") if time.starts_with("At") => " every day".to_owned(),
        ("*", "*") => String::new(),
        (day, "*") => format!(" on {}", days(day)?),
        ("*", weekday) => format!(" on {}", weekdays(weekday)?),
        (day, weekday) => format!(" on {}, and also on {}", days(day)?, weekdays(weekday)?),
    };
    let months = if month == "*" { String::new() } else { format!(" in {}", spans(month, &MONTHS, 1)?) };
    Some(format!("{time}{days}{months}"))
}

fn numbers(field: &str) -> Option<Vec<u8>> {
    field.split(',').map(|number| number.parse().ok()).collect()
}

/// Describes `*/N` if N divides the period. Any other step restarts with each period, so it is not a regular interval.
fn step(field: &str, period: u8, unit: &str) -> Option<String> {
    if field == "*" {
        return Some(format!("Every {unit}"));
    }
    let step: u8 = field.strip_prefix("*/")?.parse().ok()?;
    (period.checked_rem(step) == Some(0)).then(|| format!("Every {step} {unit}s"))
}

/// Describes the first three fields of a cron expression, such as `At 02:30` or `Every 5 minutes`.
fn time(second: &str, minute: &str, hour: &str) -> Option<String> {
    if second != "0" {
        return step(second, 60, "second").filter(|_| (minute, hour) == ("*", "*"));
    }

    // A step in the minutes, such as `*/5`, possibly limited to one hour or a range of hours.
    let range = hour.split_once('-').and_then(|(from, to)| Some((from.parse::<u8>().ok()?, to.parse::<u8>().ok()?)));
    let Some(minutes) = numbers(minute) else {
        let pace = step(minute, 60, "minute")?;
        let hours = range.or_else(|| hour.parse().ok().map(|only| (only, only)));
        return if hour == "*" {
            Some(pace)
        } else {
            hours.map(|(from, to)| format!("{pace} from {from:02}:00 to {to:02}:59"))
        };
    };

    // Fixed minutes and fixed hours: list the times of day.
    if let Some(hours) = numbers(hour) {
        let times = hours.iter().flat_map(|hour| minutes.iter().map(move |minute| format!("{hour:02}:{minute:02}")));
        let times: Vec<_> = times.take(TIMES_MAX + 1).collect();
        return (times.len() <= TIMES_MAX).then(|| format!("At {}", listed(&times, "and")));
    }

    // Fixed minutes, with a range or a step in the hours.
    match (range, &minutes[..]) {
        (Some((from, to)), [minute]) => Some(format!("Every hour from {from:02}:{minute:02} to {to:02}:{minute:02}")),
        (None, [0]) => step(hour, 24, "hour"),
        (None, _) if minutes.len() <= TIMES_MAX => {
            let past: Vec<_> = minutes.iter().map(|minute| format!(":{minute:02}")).collect();
            Some(format!("{} at {}", step(hour, 24, "hour")?, listed(&past, "and")))
        }
        _ => None,
    }
}

fn days(field: &str) -> Option<String> {
    if field == "L" {
        return Some("the last day of the month".to_owned());
    }
    let days: Vec<_> = numbers(field)?.iter().map(u8::to_string).collect();
    Some(format!("day {} of the month", listed(&days, "and")))
}

/// Describes the weekday field. `1#2` is the second Monday of the month, and `5L` is its last Friday.
fn weekdays(field: &str) -> Option<String> {
    if let Some((day, place)) = field.split_once('#') {
        let place =
            ["first", "second", "third", "fourth", "fifth"].get(place.parse::<usize>().ok()?.checked_sub(1)?)?;
        return Some(format!("the {place} {} of the month", name(day, &DAYS, 0)?));
    }
    match field.strip_suffix('L') {
        Some(day) => Some(format!("the last {} of the month", name(day, &DAYS, 0)?)),
        None => spans(field, &DAYS, 0),
    }
}

/// Returns the full name for a number or a three-letter abbreviation. `first` is the number of the first name.
fn name(word: &str, names: &[&'static str], first: usize) -> Option<&'static str> {
    match word.parse::<usize>() {
        Ok(number) => names.get(number.checked_sub(first)?).copied(),
        Err(_) => names.iter().copied().find(|name| name[..3].eq_ignore_ascii_case(word)),
    }
}

/// Describes a list of names and ranges, such as `1-5,0`: `Monday to Friday and Sunday`.
fn spans(field: &str, names: &[&'static str], first: usize) -> Option<String> {
    let span = |part: &str| match part.split_once('-') {
        Some((from, to)) => {
            let from = name(from, names, first)?;
            let to = name(to, names, first)?;
            (from != to).then(|| format!("{from} to {to}"))
        }
        None => name(part, names, first).map(str::to_owned),
    };
    Some(listed(&field.split(',').map(span).collect::<Option<Vec<_>>>()?, "and"))
}
