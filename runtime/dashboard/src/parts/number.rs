//! Formats numbers, durations and sizes for people.

use maud::{Html, ToHtml, html};

/// Groups the digits: `1,052`.
pub(crate) fn grouped(number: u64) -> String {
    let mut text = number.to_string();
    for at in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(at, ',');
    }
    text
}

/// Shows a number. A zero is faint.
pub(crate) fn count(number: u64) -> Html {
    html! { @if number == 0 { span.faint { "0" } } @else { (grouped(number)) } }
}

/// Shows that there is no value.
pub(crate) fn dash() -> Html {
    html! { span.faint { "–" } }
}

/// Shows a value, or a dash if there is none.
pub(crate) fn or_dash(value: Option<impl ToHtml>) -> Html {
    value.map_or_else(dash, |value| value.to_html())
}

/// Counts things whose plural ends in s: `1 lane`, `1,052 executions`.
pub(crate) fn plural(number: u64, thing: &str) -> String {
    format!("{} {thing}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// Formats a percentage: `1.0 %`, `62 %`. A non-zero share is never rounded to zero.
pub(crate) fn percent(part: u64, whole: u64) -> String {
    match part as f64 * 100.0 / whole.max(1) as f64 {
        _ if part == 0 => "0 %".to_owned(),
        share if share < 0.1 => "under 0.1 %".to_owned(),
        share if share < 9.95 => format!("{share:.1} %"),
        share => format!("{} %", share.floor().max(10.0)),
    }
}

const UNITS: [(u64, &str); 4] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")];

/// Formats a duration in at most two units: `84 ms`, `1.9 s`, `3 h 39 min`.
pub(crate) fn duration(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        1000..10_000 => format!("{}.{} s", ms / 1000, ms % 1000 / 100),
        _ => match UNITS.windows(2).find(|pair| ms >= pair[0].0) {
            Some(&[(large, _), (small, unit)]) if ms % large >= small => {
                format!("{} {} {unit}", rough(ms), ms % large / small)
            }
            _ => rough(ms),
        },
    }
}

/// Formats a duration in one unit, seconds or larger: `14 min`.
pub(crate) fn rough(ms: u64) -> String {
    let (size, unit) = UNITS.into_iter().find(|(size, _)| ms >= *size).unwrap_or(UNITS[3]);
    format!("{} {unit}", grouped(ms / size))
}

/// Formats a size: `70 bytes`, `1.5 KiB`.
pub(crate) fn size(bytes: usize) -> String {
    match bytes {
        0..1024 => plural(bytes as u64, "byte"),
        1024..1_048_576 => format!("{:.1} KiB", bytes as f64 / 1024.0),
        _ => format!("{:.1} MiB", bytes as f64 / 1_048_576.0),
    }
}
