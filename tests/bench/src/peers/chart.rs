//! Draws the ratios as an SVG with a logarithmic axis.
//!
//! It has no background, and only colours of middle brightness, so that it is readable on light and dark pages.

use super::figure::store_title;
use super::sheet::{Series, Verdict};
use super::table::Row;

const WIDTH: f64 = 820.0;
const LINE: f64 = 17.0;
/// The ends of the axis.
const LEFT: f64 = 205.0;
const RIGHT: f64 = 650.0;
/// The height of the legend and the axis' labels.
const TOP: f64 = 52.0;

const INK: &str = "#7a7f87";
const WON: &str = "#2f81f7";
const LOST: &str = "#db6d28";

/// Returns the chart of the rows.
pub(super) fn draw(rows: &[Row<'_>]) -> String {
    // The axis ends at powers of two, and always shows both sides of 1.
    let lowest = rows.iter().map(Row::default_ratio).fold(0.5, f64::min).log2().floor();
    let highest = rows.iter().map(Row::best_ratio).fold(2.0, f64::max).log2().ceil();
    let x = |ratio: f64| (LEFT + (RIGHT - LEFT) * (ratio.log2() - lowest) / (highest - lowest)).round();

    let mut marks = Vec::new();
    let mut y = TOP;
    for group in rows.chunk_by(|one, next| one.default.language == next.default.language) {
        y += LINE;
        marks.push(text(0.0, y, r#" font-weight="bold""#, &format!("From {}", group[0].default.language.title())));
        for row in group {
            y += LINE;
            let (default, best) = (row.default_ratio(), row.best_ratio());
            marks.push(text(10.0, y, "", row.default.figure.title()));
            marks.push(text(112.0, y, "", store_title(row.default.store)));
            marks.push(line([LEFT, y, RIGHT, y], 0.15));
            if let Some(tuned) = row.tuned {
                marks.push(line([x(default), y, x(best), y], 1.0));
                marks.push(ring(x(best), y, colour(row, tuned)));
            }
            marks.push(dot(x(default), y, colour(row, row.default)));
            marks.push(text(RIGHT + 14.0, y, "", &row.peer_name()));
        }
        y += LINE / 2.0;
    }

    let mut parts = vec![
        format!(r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" viewBox="0 0 {WIDTH} {}">"#, y + LINE),
        "<title>Leasehold against the best peer, as ratios</title>".to_owned(),
        format!(r#"<g font-family="sans-serif" font-size="12" fill="{INK}">"#),
        text(0.0, 12.0, "", "Grey: a tie, or not counted"),
        dot(LEFT, 12.0, INK),
        text(LEFT + 10.0, 12.0, "", "our default"),
        ring(LEFT + 100.0, 12.0, INK),
        text(LEFT + 110.0, 12.0, "", "our best"),
        text(RIGHT, 12.0, r#" text-anchor="end""#, "Right of 1, Leasehold is better"),
        text(RIGHT + 14.0, TOP - 10.0, r#" font-weight="bold""#, "Best peer"),
    ];
    for power in lowest as i32..=highest as i32 {
        let ratio = 2_f64.powi(power);
        let label = if power < 0 { format!("1/{}", ratio.recip()) } else { ratio.to_string() };
        parts.push(text(x(ratio), TOP - 10.0, r#" text-anchor="middle""#, &label));
        parts.push(line([x(ratio), TOP, x(ratio), y], if power == 0 { 1.0 } else { 0.25 }));
    }
    parts.extend(marks);
    parts.push("</g>\n</svg>\n".to_owned());
    parts.join("\n")
}

fn colour(row: &Row<'_>, ours: &Series) -> &'static str {
    match ours.verdict(row.peer) {
        Verdict::Loss if row.counts() => LOST,
        Verdict::Win if row.counts() => WON,
        _ => INK,
    }
}

/// Returns a text whose middle lies at the height `y`.
fn text(x: f64, y: f64, attributes: &str, words: &str) -> String {
    let words = words.replace('&', "&amp;").replace('<', "&lt;");
    format!(r#"<text x="{x}" y="{}"{attributes}>{words}</text>"#, y + 4.0)
}

fn line([x1, y1, x2, y2]: [f64; 4], opacity: f64) -> String {
    format!(r#"<path d="M{x1} {y1}L{x2} {y2}" stroke="{INK}" stroke-opacity="{opacity}"/>"#)
}

fn dot(x: f64, y: f64, colour: &str) -> String {
    format!(r#"<circle cx="{x}" cy="{y}" r="4.5" fill="{colour}"/>"#)
}

fn ring(x: f64, y: f64, colour: &str) -> String {
    format!(r#"<circle cx="{x}" cy="{y}" r="4.5" fill="none" stroke="{colour}" stroke-width="2"/>"#)
}
