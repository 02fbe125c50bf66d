//! Sets our default and our best beside the best peer, and writes these rows as Markdown.

use super::figure::{Figure, Language, STORES, store_title};
use super::roster::{Kind, OURS};
use super::sheet::{Series, Sheet, Verdict, best};
use crate::BenchResult;
use crate::options::BackendName;

const COLUMNS: &str = "our default | our best | best peer | ratios |";

/// The number of rows in the README.
const SAMPLED: usize = 8;

/// The README has these figures from Rust, won or lost. They cover jobs, workflows and actors, and every store.
const ALWAYS: [(BackendName, Figure); 4] = [
    (BackendName::Postgres, Figure::Drain),
    (BackendName::Redis, Figure::Drain),
    (BackendName::Sqlite, Figure::Steps),
    (BackendName::Sqlite, Figure::Ask),
];

/// One figure on one store, from one language.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Row<'a> {
    pub default: &'a Series,
    /// Another setting of ours, if it beats the default.
    pub tuned: Option<&'a Series>,
    pub peer: &'a Series,
}

/// Returns the rows by language, figure and store.
pub(super) fn rows(sheet: &Sheet) -> Vec<Row<'_>> {
    let row = |language: Language, figure: Figure, store| {
        let ours = || sheet.of(store, figure).filter(|series| series.system == OURS && series.language == language);
        let peers = || {
            sheet.of(store, figure.of_peers()).filter(|series| series.system != OURS && language.meets(series.language))
        };
        let default = ours().find(|series| series.kind == Kind::Default)?;
        let tuned = best(ours()).filter(|series| series.ratio(default) > 1.0);
        let peer = best(peers().filter(|series| series.language == language)).or_else(|| best(peers()))?;
        Some(Row { default, tuned, peer })
    };
    let mut rows = Vec::new();
    for language in Language::ALL {
        for figure in Figure::ALL {
            rows.extend(STORES.into_iter().filter_map(|store| row(language, figure, store)));
        }
    }
    rows
}

impl Row<'_> {
    pub fn default_ratio(&self) -> f64 {
        self.default.ratio(self.peer)
    }

    pub fn best_ratio(&self) -> f64 {
        self.tuned.unwrap_or(self.default).ratio(self.peer)
    }

    fn default_verdict(&self) -> Verdict {
        self.default.verdict(self.peer)
    }

    fn best_verdict(&self) -> Verdict {
        self.tuned.unwrap_or(self.default).verdict(self.peer).max(self.default_verdict())
    }

    /// Returns false if the sides use different languages, so that the ratio partly compares those.
    pub fn counts(&self) -> bool {
        self.peer.language == self.default.language
    }

    /// Returns the peer's name, with its language if that is not ours.
    pub fn peer_name(&self) -> String {
        if self.counts() {
            return self.peer.system.clone();
        }
        format!("{} ({})", self.peer.system, self.peer.language.title())
    }

    /// Returns the cells of [`COLUMNS`].
    fn cells(&self) -> String {
        let ratio = |ours: &Series| {
            let ratio = number(ours.ratio(self.peer));
            match ours.verdict(self.peer) {
                _ if !self.counts() => format!("({ratio})"),
                Verdict::Loss => format!("**{ratio}**"),
                Verdict::Tie => format!("{ratio} tie"),
                Verdict::Win => ratio,
            }
        };
        let ratios: Vec<_> = [self.default].into_iter().chain(self.tuned).map(ratio).collect();
        let tuned = self.tuned.map_or_default(value);
        format!(
            "{} | {tuned} | {} {} | {} |",
            value(self.default),
            self.peer_name(),
            value(self.peer),
            ratios.join(", ")
        )
    }
}

/// Returns one table for each language, under its heading.
pub(super) fn by_language(rows: &[Row<'_>]) -> String {
    let table = |rows: &[Row<'_>]| {
        let heading = format!("### From {}\n", rows[0].default.language.title());
        let mut lines = vec![heading, format!("| figure | store | {COLUMNS}\n|---|---|---:|---:|---:|---:|")];
        for row in rows {
            lines.push(format!(
                "| {} | {} | {}",
                row.default.figure.title(),
                store_title(row.default.store),
                row.cells()
            ));
        }
        lines.join("\n")
    };
    let tables: Vec<_> = rows.chunk_by(|one, next| one.default.language == next.default.language).map(table).collect();
    tables.join("\n\n")
}

/// Returns one table for all languages.
pub(super) fn mixed(rows: &[Row<'_>]) -> String {
    let mut lines = vec![format!("| benchmark | {COLUMNS}\n|---|---:|---:|---:|---:|")];
    for row in rows {
        let Series { figure, language, store, .. } = *row.default;
        let label = format!("{} ({}, {})", figure.description(), language.title(), store_title(store));
        lines.push(format!("| {label} | {}", row.cells()));
    }
    lines.join("\n")
}

/// Returns the sentences that count wins, ties and losses.
pub(super) fn score<'a>(rows: &[Row<'a>]) -> String {
    let counted = || rows.iter().filter(|row| row.counts());
    let tally = |verdict: fn(&Row<'a>) -> Verdict| {
        let count = |wanted| counted().filter(|row| verdict(row) == wanted).count();
        format!("win {}, tie {} and lose {}", count(Verdict::Win), count(Verdict::Tie), count(Verdict::Loss))
    };
    format!(
        "Of {} comparisons in the same language, our defaults {}. Our best settings {}.",
        counted().count(),
        tally(Row::default_verdict),
        tally(Row::best_verdict)
    )
}

/// Returns the rows of the README. Its defaults lose and tie as often as in the score, as far as [`ALWAYS`] allows.
///
/// Nobody picks the others: they lie at even distances among the losses, the ties and the wins, by their ratios.
pub(super) fn sample<'a>(rows: &[Row<'a>]) -> BenchResult<Vec<Row<'a>>> {
    let is_fixed = |row: &Row<'_>| {
        row.default.language == Language::Rust && ALWAYS.contains(&(row.default.store, row.default.figure))
    };
    let counted: Vec<_> = rows.iter().copied().filter(Row::counts).collect();
    let (mut chosen, mut others): (Vec<_>, Vec<_>) = counted.iter().copied().partition(is_fixed);
    if chosen.len() < ALWAYS.len() {
        return Err(format!("the README needs a peer in Rust for each of {ALWAYS:?}").into());
    }

    others.sort_by(|one, other| one.default_ratio().total_cmp(&other.default_ratio()));
    for verdict in [Verdict::Loss, Verdict::Tie, Verdict::Win] {
        // Rounding the running total makes the three shares add up.
        let no_better = |rows: &[Row<'_>]| rows.iter().filter(|row| row.default_verdict() <= verdict).count();
        let share = (SAMPLED as f64 * no_better(&counted) as f64 / counted.len() as f64).round() as usize;
        let count = share.saturating_sub(no_better(&chosen)).min(SAMPLED - chosen.len());

        let group: Vec<_> = others.iter().copied().filter(|row| row.default_verdict() == verdict).collect();
        chosen.extend((0..count).filter_map(|place| group.get((2 * place + 1) * group.len() / (2 * count))));
    }

    Ok(counted.into_iter().filter(|row| chosen.contains(row)).collect())
}

/// Returns the median with its unit.
pub(super) fn value(series: &Series) -> String {
    format!("{}{}", number(series.median()), if series.figure.is_rate() { "/s" } else { " ms" })
}

/// Formats with two decimals below 10, and otherwise as a whole number in groups of three digits.
pub(super) fn number(value: f64) -> String {
    if value < 10.0 {
        return format!("{value:.2}");
    }
    let mut text = format!("{value:.0}");
    for place in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(place, ',');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::sheet::tests::sheet;
    use super::*;

    #[test]
    fn our_default_and_our_best_meet_the_best_peer() {
        let sheet = sheet(
            "Valkey,Node,drain,Leasehold,default,1/s,0,100 200 300,whole,s\n\
             Valkey,Node,drain,Leasehold,tuned,1/s,0,4000,whole,s\n\
             Valkey,Node,drain,A,default,1/s,0,50,cut,s\n\
             Valkey,Node,drain,B,tuned,1/s,0,400 2000 1000,whole,s\n\
             Valkey,Node,p99,Leasehold,default,ms,0,25,whole,s\n\
             Valkey,Node,p99,Leasehold,tuned,ms,0,26,whole,s\n\
             Valkey,Node,p99,A,tuned,ms,0,50,whole,s\n\
             Valkey,Node,p99,B,tuned,ms,0,75,whole,s\n\
             Valkey,Python,drain,Leasehold,default,1/s,0,500,whole,s\n\
             Valkey,Python,drain,C,polling interval,1/s,0,1,cut,s\n\
             Valkey,Rust,drain,Leasehold,default,1/s,0,2500,whole,s",
        )
        .unwrap();
        let table = mixed(&rows(&sheet));
        let expected = [
            "| Jobs completed (Rust, Valkey) | 2,500/s |  | B (Node) 1,000/s | (2.50) |",
            "| Jobs completed (Node, Valkey) | 200/s | 4,000/s | B 1,000/s | **0.20**, 4.00 |",
            "| p99 latency under steady load (Node, Valkey) | 25 ms |  | A 50 ms | 2.00 |",
        ];
        assert_eq!(table.lines().skip(2).collect::<Vec<_>>(), expected);
        assert_eq!(
            score(&rows(&sheet)),
            "Of 2 comparisons in the same language, our defaults win 1, tie 0 and lose 1. \
             Our best settings win 2, tie 0 and lose 0."
        );
    }

    #[test]
    fn overlapping_rounds_are_a_tie_on_either_side_of_one() {
        use Verdict::{Loss, Tie, Win};
        let cases = [("1 2 3", [Loss, Win]), ("1 2 4", [Tie, Tie]), ("5 8 9", [Tie, Tie]), ("7 8 9", [Win, Loss])];
        for (ours, verdicts) in cases {
            for (figure, expected) in ["drain", "p99"].into_iter().zip(verdicts) {
                let opening = format!("Valkey,Node,{figure}");
                let lines = format!("{opening},Leasehold,default,,,{ours},whole,s\n{opening},A,tuned,,,4 5 6,whole,s");
                assert_eq!(rows(&sheet(&lines).unwrap())[0].default_verdict(), expected, "{figure} {ours}");
            }
        }
    }

    #[test]
    fn a_peer_in_our_language_goes_before_a_faster_one_in_another() {
        let lines = "Valkey,Rust,bulk,Leasehold,default,,,2,whole,s\n\
                     Valkey,Rust,bulk,A,tuned,,,1,whole,s\n\
                     Valkey,Node,bulk,B,tuned,,,3,whole,s";
        assert_eq!(rows(&sheet(lines).unwrap())[0].peer_name(), "A");
    }

    #[test]
    fn our_drain_after_a_restart_meets_the_ordinary_drain_of_a_peer() {
        let lines = "Valkey,Rust,restarted,Leasehold,default,,,3,whole,s\nValkey,Rust,drain,A,tuned,,,2,whole,s";
        assert!(
            by_language(&rows(&sheet(lines).unwrap())).ends_with("restart | Valkey | 3.00/s |  | A 2.00/s | 1.50 |")
        );
    }

    #[test]
    fn the_readme_loses_as_often_as_the_page() {
        let cases = STORES.into_iter().flat_map(|store| Figure::ALL.map(|figure| (store_title(store), figure)));
        for (losses, expected) in [(0, 0), (10, 2), (20, 4), (29, 6), (39, 8)] {
            let lines = cases.clone().enumerate().map(|(place, (store, figure))| {
                let ours = if (place < losses) == figure.is_rate() { 1 } else { 3 };
                let opening = format!("{store},Rust,{}", figure.name());
                format!("{opening},Leasehold,default,,,{ours},whole,s\n{opening},A,tuned,,,2,whole,s")
            });
            let sheet = sheet(&lines.collect::<Vec<_>>().join("\n")).unwrap();
            let sample = sample(&rows(&sheet)).unwrap();
            let lost = sample.iter().filter(|row| row.default_verdict() == Verdict::Loss).count();
            assert_eq!((sample.len(), lost), (SAMPLED, expected));
            let table = mixed(&sample);
            assert!(table.contains("Jobs completed (Rust, PostgreSQL)"));
            assert!(table.contains("Jobs completed (Rust, Valkey)"));
            assert!(table.contains("Ten-step workflows completed (Rust, SQLite)"));
            assert!(table.contains("Sequential calls to one durable actor (Rust, SQLite)"));
        }
    }

    #[test]
    fn digits_stand_in_groups_of_three() {
        assert_eq!([999.4, 999.6, 123_456.0, 1_234_567.0].map(number), ["999", "1,000", "123,456", "1,234,567"]);
    }
}
