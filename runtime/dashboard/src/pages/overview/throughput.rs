//! Renders a chart of the executions created and finished in each minute of the last hour.
//!
//! The bars stretch with the card. The labels are outside that `viewBox` and are positioned in percent, so their text
//! is not stretched.

use crate::prelude::*;
use leasehold_contract::ThroughputSeries;

/// The height of the chart in pixels.
const HEIGHT: f64 = 138.0;
/// The width of one minute in `viewBox` units.
const STEP: usize = 12;

pub(crate) fn show(cx: &Cx, series: &EngineResult<ThroughputSeries>) -> Html {
    let series = match series {
        Ok(series) => series,
        Err(error) => return card("Throughput", html! {}, failed(error)),
    };
    let beside = html! {
        small { "per minute" }
        small.end { span.key.line { "Created" } " " span.key { "Completed" } " " span.key.bad { "Failed" } }
    };
    card("Throughput", beside, chart(cx, series))
}

/// Returns the smallest round distance between grid lines for which three of them reach `most`.
fn rule_step(most: u64) -> u64 {
    let sizes =
        (0..16).flat_map(|power| [10, 15, 20, 25, 30, 40, 50, 60, 80].map(|tenths| tenths * 10_u64.pow(power) / 10));
    sizes.into_iter().find(|step| step * 3 >= most).unwrap_or(most)
}

fn chart(cx: &Cx, series: &ThroughputSeries) -> Html {
    let minutes = &series.total;
    // The number of minutes at the start for which the nodes have no counts.
    let unknown = series.unknown_minutes();
    let step =
        rule_step(minutes.iter().map(|minute| minute.created.max(minute.completed + minute.failed)).max().unwrap_or(0));

    // Three grid steps fill the height. A count above zero gets at least 1.5 pixels, so that it stays visible.
    let height = |count: u64| if count == 0 { 0.0 } else { (count as f64 * HEIGHT / (step * 3) as f64).max(1.5) };
    let pixels = |value: f64| format!("{value:.1}");
    let share = |index: f64| format!("{:.2}%", index * 100.0 / minutes.len() as f64);
    let start = |index: usize| series.start_at.0.plus(index as u64 * 60_000);

    // The line shows the created executions. The current minute is incomplete and would look like a drop, so it is
    // drawn as a separate dash.
    let line = (unknown..minutes.len().saturating_sub(1))
        .map(|index| format!("{},{:.1}", index * STEP + STEP / 2, HEIGHT - height(minutes[index].created)));
    let line: Vec<_> = line.collect();

    let (created, completed, failed) = minutes
        .iter()
        .fold((0, 0, 0), |sum, minute| (sum.0 + minute.created, sum.1 + minute.completed, sum.2 + minute.failed));
    let words = |created, completed, failed| {
        format!("{} created, {} completed, {} failed", grouped(created), grouped(completed), grouped(failed))
    };

    html! {
        div.plot {
            svg.minutes role="img"
                aria-label={ "Executions per minute. In total: " (words(created, completed, failed)) "." } {
                // The grid lines, with their labels.
                @for rule in 0..=3_u64 {
                    @let y = HEIGHT - height(rule * step);
                    line.rule x2="100%" y1=(y + 0.5) y2=(y + 0.5) {}
                    text x="-8" y=(y + 4.0) text-anchor="end" { (short(rule * step)) }
                }

                // The minutes without counts are hatched.
                @if unknown > 0 {
                    pattern #hatch width="7" height="7" patternUnits="userSpaceOnUse" patternTransform="rotate(45)" {
                        line.rule y2="7" stroke-width="2" {}
                    }
                    rect width=(share(unknown as f64)) height=(HEIGHT) fill="url(#hatch)" {}
                    @if unknown >= 30 {
                        text.unknown x=(share(unknown as f64 / 2.0)) y="73" text-anchor="middle" {
                            "Not counted before " (cx.format(series.known_since_at.0, "%H:%M"))
                        }
                    }
                }

                // A time label every ten minutes. Phones show only every other one.
                @for index in 1..minutes.len() {
                    @let time = cx.format(start(index), "%H:%M");
                    @if time.ends_with('0') {
                        text.extra[index / 10 % 2 == 1] x=(share(index as f64 + 0.5)) y=(HEIGHT + 18.0) text-anchor="middle" {
                            (time)
                        }
                    }
                }

                // One bar for each minute, with the failures on top of the completions.
                svg height=(HEIGHT) viewBox={ "0 0 " (minutes.len() * STEP) " " (HEIGHT) } preserveAspectRatio="none" {
                    @for (index, minute) in minutes.iter().enumerate().skip(unknown) {
                        @let (x, done, lost) = (index * STEP, height(minute.completed), height(minute.failed));
                        @let is_present = index + 1 == minutes.len();
                        g.present[is_present] {
                            title {
                                (cx.format(start(index), "%H:%M")) @if is_present { " so far" } ": "
                                (words(minute.created, minute.completed, minute.failed))
                            }
                            rect.slot x=(x) width=(STEP) height=(HEIGHT) {}
                            @if done > 0.0 {
                                rect.done x={ (x + 1) ".5" } y=(pixels(HEIGHT - done)) width="9" height=(pixels(done)) rx="1.5" {

                                }
                            }
                            @if lost > 0.0 {
                                rect.fill.bad x={ (x + 1) ".5" } y=(pixels(HEIGHT - done - lost - 1.0)) width="9" height=(pixels(lost)) rx="1" {

                                }
                            }
                        }
                    }
                    polyline.trend points=(line.join(" ")) {}
                    @if let Some(present) = minutes.last().filter(|minute| minute.created > 0) {
                        path.trend d={ "M" (minutes.len() * STEP - 10) " " (pixels(HEIGHT - height(present.created))) "h8" } {}
                    }
                }
            }
        }
    }
}

/// Formats an axis label in at most five characters.
fn short(number: u64) -> String {
    match number {
        0..10_000 => grouped(number),
        10_000..1_000_000 => format!("{}k", number / 1000),
        _ => format!("{}M", number as f64 / 1e6),
    }
}
