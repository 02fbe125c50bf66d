//! Renders small charts. Sizes are attributes, because the content security policy allows no inline style.

use super::mark::Tone;
use maud::{Html, html};

/// Renders the share that a part has of a whole.
pub(crate) fn gauge(part: u64, whole: u64, tone: Tone) -> Html {
    let share = (part as f64 * 100.0 / whole.max(1) as f64).min(100.0);
    html! { svg.gauge.(tone) aria-hidden="true" { rect.fill width=(format!("{share:.0}%")) height="6" rx="3" {} } }
}

/// Renders values as a line with its area, 88 by 20 pixels, oldest first.
pub(crate) fn spark(values: &[u64], tone: Tone) -> Html {
    let top = values.iter().copied().max().unwrap_or(0).max(1) as f64;
    let step = 88.0 / (values.len().max(2) - 1) as f64;
    let point =
        |(index, value): (usize, &u64)| format!("{:.1},{:.1}", index as f64 * step, 20.0 - *value as f64 * 19.0 / top);
    let points = values.iter().enumerate().map(point).collect::<Vec<_>>().join(" ");
    html! {
        svg.spark.(tone) width="88" height="20" aria-hidden="true" {
            @if values.len() > 1 {
                polygon.area points={ "0,20 " (points) " 88,20" } {}
                polyline.trend points=(points) {}
            }
        }
    }
}

/// Renders values as bars, five pixels for each, oldest first.
pub(crate) fn bars(values: &[u64], tone: Tone) -> Html {
    let top = values.iter().copied().max().unwrap_or(0).max(1);
    html! {
        svg.spark.(tone) width=((values.len() * 5).saturating_sub(2)) height="14" aria-hidden="true" {
            @for (index, value) in values.iter().enumerate() {
                @let height = if *value == 0 { 1 } else { (value.saturating_mul(14) / top).max(2) };
                rect class=(if *value == 0 { "span" } else { "fill" }) x=(index * 5) y=(14 - height) width="3"
                    height=(height) rx=".5" {}
            }
        }
    }
}
