//! Writes the CSV, the chart, the comparison in the manual and the table of the README from one sheet.

use super::chart;
use super::figure::{Figure, store_title};
use super::roster::{Kind, TEMPORAL};
use super::sheet::{Series, Sheet};
use super::table::{self, Row, number, value};
use crate::BenchResult;
use std::fs;
use std::path::{Path, PathBuf};

const CSV: &str = "docs/bench.csv";
const CHART: &str = "docs/bench.svg";
const PAGE: &str = "docs/bench.md";
const README: &str = "README.md";

const BEGIN: &str = "<!-- `cargo xtask bench peers` writes this part. -->\n";
const END: &str = "<!-- The written part ends here. -->\n";

/// Returns the path of a file in the repository.
pub(super) fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(name)
}

fn read(name: &str) -> BenchResult<String> {
    Ok(fs::read_to_string(path(name)).map_err(|error| format!("{name}: {error}"))?)
}

/// Returns the sheet that the pages show.
pub(super) fn published() -> BenchResult<Sheet> {
    Ok(Sheet::parse(&read(CSV)?).map_err(|cause| format!("{CSV}: {cause}"))?)
}

/// Writes all four files, or none if one cannot be made.
pub(super) fn publish(sheet: &Sheet) -> BenchResult<()> {
    for (name, text) in files(sheet)? {
        fs::write(path(name), text)?;
    }
    Ok(())
}

fn files(sheet: &Sheet) -> BenchResult<[(&'static str, String); 4]> {
    let rows = table::rows(sheet);
    let with =
        |name, part: String| replace(&read(name)?, &part).ok_or_else(|| format!("{name} lacks its two markers").into());
    let page: BenchResult<_> = with(PAGE, comparison(sheet, &rows));
    let readme = with(README, format!("{}\n\n{}", table::score(&rows), table::mixed(&table::sample(&rows)?)));
    Ok([(CSV, sheet.to_string()), (CHART, chart::draw(&rows)), (PAGE, page?), (README, readme?)])
}

/// Returns the text with `part` between its markers.
fn replace(text: &str, part: &str) -> Option<String> {
    let (before, rest) = text.split_once(BEGIN)?;
    let (_, after) = rest.split_once(END)?;
    Some(format!("{before}{BEGIN}\n{part}\n\n{END}{after}"))
}

fn comparison(sheet: &Sheet, rows: &[Row<'_>]) -> String {
    let paragraphs = [
        table::score(rows),
        "![The ratios of the tables below, on a logarithmic scale](bench.svg)".to_owned(),
        format!(
            "Measured with `{}` on {}. [The CSV](bench.csv) has every peer, setting and round.\nVersions: {}.",
            sheet.command,
            sheet.machine,
            sheet.versions.join(", ")
        ),
        table::by_language(rows),
        temporal(sheet, rows),
    ];
    paragraphs.into_iter().chain(further(sheet)).collect::<Vec<_>>().join("\n\n")
}

/// Returns the table of the settings that are neither a default nor the fastest, if the sheet has any.
fn further(sheet: &Sheet) -> Option<String> {
    let line = |series: &Series| {
        let Series { figure, store, system, setting, .. } = series;
        format!("\n| {} | {} | {system} | {setting} | {} |", figure.title(), store_title(*store), value(series))
    };
    let lines: String = sheet.series.iter().filter(|series| series.kind == Kind::Further).map(line).collect();
    let titles = "| figure | store | system | setting | result |\n|---|---|---|---|---:|";
    (!lines.is_empty()).then(|| format!("### Further settings\n\n{titles}{lines}"))
}

/// Returns the table of Temporal, which users ask for also where it is not the best peer.
fn temporal(sheet: &Sheet, rows: &[Row<'_>]) -> String {
    let mut lines = vec![format!(
        "### Beside {TEMPORAL}\n\n| ten steps on SQLite | our default | its default | its best | ratio to its best |\n\
         |---|---:|---:|---:|---:|"
    )];
    for ours in rows.iter().map(|row| row.default).filter(|ours| ours.figure == Figure::Steps) {
        let theirs = |kind| {
            let mut all = sheet.of(ours.store, ours.figure);
            all.find(|series| series.system == TEMPORAL && series.language == ours.language && series.kind == kind)
        };
        if let (Some(default), Some(tuned)) = (theirs(Kind::Default), theirs(Kind::Tuned)) {
            let best = if tuned.ratio(default) > 1.0 { tuned } else { default };
            let cells = [value(ours), value(default), value(best), number(ours.ratio(best))];
            lines.push(format!("| {} | {} |", ours.language.title(), cells.join(" | ")));
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_show_the_csv() {
        for (name, text) in files(&published().unwrap()).unwrap() {
            assert!(read(name).unwrap() == text, "{name} differs; run `cargo xtask bench peers --rewrite --debug`");
        }
    }

    #[test]
    fn a_further_setting_has_its_own_row() {
        let sheet = super::super::sheet::tests::sheet("Valkey,Rust,drain,A,further,,,20,whole,with locks").unwrap();
        assert!(further(&sheet).unwrap().ends_with("|\n| Drain | Valkey | A | with locks | 20/s |"));
    }

    #[test]
    fn only_the_part_between_the_markers_is_replaced() {
        let replaced = replace(&format!("a\n{BEGIN}old\n{END}b\n"), "new");
        assert_eq!(replaced, Some(format!("a\n{BEGIN}\nnew\n\n{END}b\n")));
        assert_eq!(replace(&format!("a\n{END}{BEGIN}"), "new"), None);
    }
}
