//! Renders the bars of a timeline and its axis. Work is solid, waiting is dashed, and a group is thin.

use super::scale::{Scale, Stretch};
use crate::prelude::*;
use leasehold_core::time::TimestampMs;

/// The minimum width of a bar, in percent.
const WIDTH_MIN: f64 = 0.9;

/// The meaning of a bar, which decides how it is drawn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Work,
    /// The lifetime of a child, during which this execution may be idle.
    Child,
    Wait,
    /// The span of several steps or tries, such as an attempt with steps.
    Group,
}

pub(super) struct Bar {
    pub form: Form,
    pub tone: Tone,
    pub start: TimestampMs,
    pub end: TimestampMs,
}

/// Renders bars and the axis on the time scale of one page of the timeline.
pub(super) struct Ruler {
    scale: Scale,
    /// The position of the "now" line, or `None` if everything on the page has finished.
    now: Option<f64>,
}

fn share(percent: f64) -> String {
    format!("{percent:.2}%")
}

impl Ruler {
    pub fn new<'a>(bars: impl Iterator<Item = &'a Bar>, now: Option<TimestampMs>) -> Self {
        let stretch = |bar: &Bar| Stretch { start: bar.start, end: bar.end, is_work: bar.form == Form::Work };
        let stretches: Vec<_> = bars.map(stretch).collect();
        let scale = Scale::new(&stretches);
        let now = now.filter(|now| stretches.iter().any(|it| it.end >= *now)).map(|now| scale.position(now));
        Self { scale, now }
    }

    /// Returns true if the scale has a *fold*: a long gap that is drawn at a small fixed width.
    pub fn is_folded(&self) -> bool {
        self.scale.folds().next().is_some()
    }

    /// Renders the time labels above the bars, counted from `origin`.
    pub fn axis(&self, origin: TimestampMs) -> Html {
        let mut ticks: Vec<_> = self.scale.ticks(origin).into_iter().map(|(ms, x)| (label(ms), x)).collect();
        ticks.dedup_by(|a, b| a.0 == b.0);

        // Positions are percentages. A label near the left edge is left-aligned so that it is not clipped, and the last
        // 16 % are kept free for the label "now".
        html! {
            svg.axis aria-hidden="true" {
                (self.ground())
                @for (text, x) in ticks {
                    text x=(share(x)) y="20" text-anchor=(if x < 4.0 { "start" } else { "middle" }) { (text) }
                }
                @for fold in self.scale.folds().filter(|fold| self.now.is_none() || fold.left < 84.0) {
                    text x=(share(fold.left + fold.width / 2.0)) y="20" text-anchor="middle" { "···" }
                }
                @if let Some(now) = self.now.filter(|now| *now > 95.0) {
                    text.present x=(share(now - 1.5)) y="20" text-anchor="end" { "now" }
                }
            }
        }
    }

    /// Renders the bars of one row. The first is always drawn, and the others only if they are wider than 2 %, which
    /// the dashes of a wait need.
    pub fn track(&self, bars: &[Bar]) -> Html {
        let is_wide = |bar: &Bar| self.scale.position(bar.end) - self.scale.position(bar.start) > 2.0;
        html! {
            svg.track aria-hidden="true" {
                (self.ground())
                @for (_, bar) in bars.iter().enumerate().filter(|(at, bar)| *at == 0 || is_wide(bar)) {
                    @let left = self.scale.position(bar.start).min(100.0 - WIDTH_MIN);
                    @let width = (self.scale.position(bar.end) - left).max(WIDTH_MIN);
                    @let (class, y, height) = match bar.form {
                        Form::Work | Form::Child => ("fill", 10.0, 12),
                        Form::Wait => ("pause", 10.5, 11),
                        Form::Group => ("span", 13.0, 6),
                    };
                    rect.(class).(bar.tone) x=(share(left)) y=(y) width=(share(width)) height=(height)
                        rx=(if width < 2.0 { "1.5" } else { "3" }) {}
                }
            }
        }
    }

    /// Renders the background of a row: the shortened gaps and the "now" line.
    fn ground(&self) -> Html {
        html! {
            @for fold in self.scale.folds() {
                rect.fold x=(share(fold.left)) width=(share(fold.width)) height="100%" {}
            }
            @if let Some(now) = self.now { line.now x1=(share(now)) x2=(share(now)) y2="100%" {} }
        }
    }
}

fn label(ms: u64) -> String {
    if ms == 0 { "0".to_owned() } else { duration(ms).replace(".0 ", " ") }
}
