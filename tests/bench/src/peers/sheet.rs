//! Holds all measured values, and reads and writes them as CSV.

use super::figure::{Figure, Language, STORES, store_title};
use super::roster::{Kind, OURS, Run};
use crate::BenchResult;
use crate::options::BackendName;
use crate::summary::median;
use std::fmt;

const COLUMNS: &str = "store,language,figure,system,kind,unit,median,rounds,end,setting";

/// A peer's setting is measured again only while it has this share of the best peer's result.
const CONTENDS_FROM: f64 = 0.8;

/// One value of a figure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Sample {
    pub figure: Figure,
    pub value: f64,
    pub cut_off: bool,
}

/// The result of comparing two series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Loss,
    Tie,
    Win,
}

impl Verdict {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Loss => "loss",
            Self::Tie => "tie",
            Self::Win => "win",
        }
    }
}

/// The values of one system with one setting, one for each round.
#[derive(Debug, PartialEq)]
pub(super) struct Series {
    pub store: BackendName,
    pub language: Language,
    pub figure: Figure,
    pub system: String,
    pub kind: Kind,
    pub setting: String,
    /// True if a round was cut off.
    pub cut_off: bool,
    pub values: Vec<f64>,
}

impl Series {
    pub fn median(&self) -> f64 {
        median(&self.values)
    }

    /// Returns how many times better it is than the other.
    pub fn ratio(&self, other: &Self) -> f64 {
        self.figure.ratio(self.median(), other.median())
    }

    /// A side wins only if its worst round beats the other's best.
    pub fn verdict(&self, other: &Self) -> Verdict {
        let beats = |one: &Self, rival: &Self| {
            one.values.iter().all(|&value| rival.values.iter().all(|&theirs| self.figure.ratio(value, theirs) > 1.0))
        };
        if beats(self, other) {
            Verdict::Win
        } else if beats(other, self) {
            Verdict::Loss
        } else {
            Verdict::Tie
        }
    }

    fn is_of(&self, store: BackendName, run: &Run, figure: Figure) -> bool {
        (self.store, self.language, self.figure, self.kind) == (store, run.side.language, figure, run.setting.kind)
            && self.system == run.side.system
    }

    fn parse(line: &str) -> BenchResult<Self> {
        fn named<T: Copy>(all: &[T], name: impl Fn(T) -> &'static str, text: &str) -> BenchResult<T> {
            Ok(all.iter().copied().find(|&one| name(one) == text).ok_or(format!("`{text}` is unknown"))?)
        }
        // Only the setting holds commas, and it comes last.
        let cells: Vec<_> = line.splitn(COLUMNS.split(',').count(), ',').collect();
        let [store, language, figure, system, kind, _unit, _median, rounds, end @ ("whole" | "cut"), setting] =
            cells[..]
        else {
            return Err(format!("its columns are not {COLUMNS}").into());
        };
        let values: Vec<f64> = rounds.split(' ').map(str::parse).collect::<Result<_, _>>()?;
        if !values.iter().all(|value| value.is_finite() && *value > 0.0) {
            return Err("a value is no positive number".into());
        }
        Ok(Self {
            store: named(&STORES, store_title, store)?,
            language: named(&Language::ALL, Language::title, language)?,
            figure: named(&Figure::ALL, Figure::name, figure)?,
            system: system.to_owned(),
            kind: named(&Kind::ALL, Kind::name, kind)?,
            setting: setting.trim_matches('"').to_owned(),
            cut_off: end == "cut",
            values,
        })
    }
}

/// Writes its line of the CSV.
impl fmt::Display for Series {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rounds: Vec<_> = self.values.iter().map(f64::to_string).collect();
        let cells = [
            store_title(self.store),
            self.language.title(),
            self.figure.name(),
            &self.system,
            self.kind.name(),
            self.figure.unit(),
            &self.median().to_string(),
            &rounds.join(" "),
            if self.cut_off { "cut" } else { "whole" },
        ];
        write!(out, "{},\"{}\"", cells.join(","), self.setting)
    }
}

/// Returns the series with the best median.
pub(super) fn best<'a>(series: impl Iterator<Item = &'a Series>) -> Option<&'a Series> {
    series.max_by(|one, other| one.ratio(other).total_cmp(&1.0))
}

/// The results of one run of the bench.
#[derive(Debug, PartialEq)]
pub(super) struct Sheet {
    pub command: String,
    pub machine: String,
    pub versions: Vec<String>,
    pub series: Vec<Series>,
}

impl Sheet {
    pub fn parse(text: &str) -> BenchResult<Self> {
        let mut lines = text.lines();
        let mut opened = |opening: &str| {
            lines.next().and_then(|line| line.strip_prefix(opening)).ok_or(format!("the line `{opening}` is missing"))
        };
        let command = opened("# command: ")?.to_owned();
        let machine = opened("# machine: ")?.to_owned();
        let versions = opened("# versions: ")?.split("; ").map(str::to_owned).collect();
        opened(COLUMNS)?;
        let series = lines.map(|line| Series::parse(line).map_err(|cause| format!("`{line}`: {cause}")));
        Ok(Self { command, machine, versions, series: series.collect::<Result<_, _>>()? })
    }

    pub fn add_version(&mut self, version: String) {
        if !self.versions.contains(&version) {
            self.versions.push(version);
        }
    }

    /// Adds the value of a further round, rounded to three decimals.
    pub fn add(&mut self, store: BackendName, run: &Run, sample: Sample) {
        let Sample { figure, value, cut_off } = sample;
        let value = (value * 1000.0).round() / 1000.0;
        if let Some(series) = self.series.iter_mut().find(|series| series.is_of(store, run, figure)) {
            series.values.push(value);
            series.cut_off |= cut_off;
            return;
        }
        self.series.push(Series {
            store,
            language: run.side.language,
            figure,
            system: run.side.system.to_owned(),
            kind: run.setting.kind,
            setting: run.setting.text.to_owned(),
            cut_off,
            values: vec![value],
        });
    }

    /// Returns the series of a figure on a store, without those that measure a polling interval.
    pub fn of(&self, store: BackendName, figure: Figure) -> impl Iterator<Item = &Series> {
        self.series
            .iter()
            .filter(move |series| (series.store, series.figure) == (store, figure) && series.kind != Kind::Polling)
    }

    /// Returns true if a round still needs this figure. A peer that cannot be the best of its language gets one round.
    pub fn needs(&self, store: BackendName, run: &Run, figure: Figure, round: usize) -> bool {
        let Some(series) = self.series.iter().find(|series| series.is_of(store, run, figure)) else { return true };
        let mut rivals =
            self.of(store, figure).filter(|other| other.system != OURS && other.language == series.language);
        let contends = series.kind != Kind::Polling && rivals.all(|rival| series.ratio(rival) >= CONTENDS_FROM);
        series.values.len() < round && (series.system == OURS || series.kind == Kind::Further || contends)
    }
}

/// Writes the CSV.
impl fmt::Display for Sheet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "# command: {}\n# machine: {}", self.command, self.machine)?;
        writeln!(out, "# versions: {}\n{COLUMNS}", self.versions.join("; "))?;
        self.series.iter().try_for_each(|series| writeln!(out, "{series}"))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::roster;
    use super::*;

    /// Returns a sheet with these lines.
    pub fn sheet(lines: &str) -> BenchResult<Sheet> {
        Sheet::parse(&format!("# command: c\n# machine: m\n# versions: a 1; b 2\n{COLUMNS}\n{lines}"))
    }

    #[test]
    fn a_sheet_reads_what_it_writes() {
        let line = "Valkey,Node,drain,A,polling interval,1/s,2.5,9 2.5 0.125,cut,\"one, two\"\n";
        let sheet = sheet(line).unwrap();
        assert_eq!(sheet.series[0].setting, "one, two");
        assert!(sheet.to_string().ends_with(line));
        assert_eq!(Sheet::parse(&sheet.to_string()).unwrap(), sheet);
    }

    #[test]
    fn a_damaged_sheet_is_refused() {
        let line = "Valkey,Node,drain,A,tuned,1/s,2,2,whole,\"s\"";
        assert!(sheet(line).is_ok());
        for (good, bad) in [("Valkey", "Other"), ("2,whole", "0,whole"), ("2,whole", ",whole"), (",whole", "")] {
            assert!(sheet(&line.replace(good, bad)).is_err(), "{bad}");
        }
        assert!(Sheet::parse(line).is_err());
    }

    #[test]
    fn a_second_round_has_us_and_the_peers_that_can_be_the_best() {
        let store = BackendName::Postgres;
        let runs = roster::runs(store, None);
        let drains =
            || runs.iter().filter(|run| run.side.language == Language::Node && run.figures.contains(&Figure::Drain));
        let needed = |sheet: &Sheet, round| -> Vec<_> {
            drains().map(|run| sheet.needs(store, run, Figure::Drain, round)).collect()
        };
        let mut sheet = sheet("").unwrap();
        assert_eq!(needed(&sheet, 1), [true; 6]);
        // We, graphile-worker and pg-boss, each with the default first.
        for (run, value) in drains().zip([1.0, 500.0, 79.0, 100.0, 100.0, 81.0]) {
            sheet.add(store, run, Sample { figure: Figure::Drain, value, cut_off: false });
        }
        assert_eq!(needed(&sheet, 1), [false; 6]);
        assert_eq!(needed(&sheet, 2), [true, true, false, true, false, true]);
    }
}
