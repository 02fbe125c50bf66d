//! `bench peers --live`: live actors beside other actor libraries.
//!
//! All sides, including ours, are in `tests/bench/peers/actors`. They therefore share a profile and an allocator, and
//! the profile of this launcher does not matter.

use super::install::{self, ACTORS, Installed, RACTOR_CLUSTER};
use super::table::number;
use super::{Args, host, program};
use crate::options::BackendName;
use crate::report::line;
use crate::summary::median;
use crate::{BenchResult, stores};
use std::collections::BTreeMap;

/// Stands for the URL of an empty Valkey server.
const URL: &str = "URL";

/// The name of a side, its executable and its arguments.
type Run = (&'static str, &'static str, &'static [&'static str]);

/// The runs of each round, in their order.
const RUNS: [Run; 11] = [
    ("Leasehold", ACTORS, &["leasehold"]),
    ("ractor", ACTORS, &["ractor"]),
    ("kameo", ACTORS, &["kameo"]),
    ("actix", ACTORS, &["actix"]),
    ("Tokio", ACTORS, &["task"]),
    ("Leasehold", ACTORS, &["leasehold", "remote", URL]),
    ("ractor", RACTOR_CLUSTER, &[]),
    ("Leasehold", ACTORS, &["leasehold", "topic"]),
    ("Tokio", ACTORS, &["broadcast"]),
    ("100,000", ACTORS, &["leasehold", "many", "100000"]),
    ("1,000,000", ACTORS, &["leasehold", "many", "1000000"]),
];

/// It lasts longer than a lease, so it runs only once.
const FLOOD: Run = ("Leasehold", ACTORS, &["leasehold", "flood", URL]);

/// The name and the title of each figure that peers have too.
const ROWS: [(&str, &str); 7] = [
    ("ask", "Asks per second, one caller"),
    ("asks", "Asks per second, 64 callers and actors"),
    ("tell", "Tells per second to one actor"),
    ("new", "New actors per second"),
    ("idle", "Bytes per idle actor"),
    ("remote", "Asks per second between two nodes, 64 callers and actors"),
    ("topic", "Items received per second by 1,000 subscribers"),
];

/// The values of all rounds, by side and figure.
#[derive(Default)]
struct Results(BTreeMap<(String, String), Vec<f64>>);

pub(super) async fn run(args: &Args) -> BenchResult<()> {
    let installed = Installed::prepare(&args.peers_folder(), &[]).await?;
    installed.build_actors().await?;
    let place = stores::open(&args.common(BackendName::Redis))?;
    let url = place.server_url().ok_or("Valkey has no URL")?;
    let mut valkey = redis::Client::open(url.as_str())?.get_multiplexed_async_connection().await?;

    let mut results = Results::default();
    for (side, executable, arguments) in RUNS.repeat(args.rounds.get()).into_iter().chain([FLOOD]) {
        let arguments = arguments.iter().map(|&word| if word == URL { url.clone() } else { word.to_owned() });
        let command: Vec<_> = std::iter::once(installed.path(executable)).chain(arguments).collect();
        let output = program::run(&command, 1).await?;
        results.add(side, &output.text).map_err(|cause| format!("`{}`: {cause}", command.join(" ")))?;
        redis::cmd("FLUSHALL").exec_async(&mut valkey).await?;
    }

    let version = |package| install::version(package).map(|version| format!("{package} {version}"));
    let versions = ["ractor", "ractor_cluster", "kameo", "actix"].into_iter().map(version);
    line(&format!("{}; {}", host::description()?, versions.collect::<BenchResult<Vec<_>>>()?.join(", ")));
    line(&format!("\n{}\n\n{}", results.comparison(), results.limits()?));
    Ok(())
}

impl Results {
    /// Reads the lines `figure NAME VALUE` of a program, which ends with `done` if all its checks have passed.
    fn add(&mut self, side: &str, output: &str) -> BenchResult<()> {
        if output.lines().last() != Some("done") {
            return Err(format!("it has failed:\n{output}").into());
        }
        for (name, value) in output.lines().filter_map(|line| line.strip_prefix("figure ")?.split_once(' ')) {
            self.0.entry((side.to_owned(), name.to_owned())).or_default().push(value.parse()?);
        }
        Ok(())
    }

    fn median(&self, side: &str, figure: &str) -> Option<f64> {
        self.0.get(&(side.to_owned(), figure.to_owned())).map(|values| median(values))
    }

    /// Returns the table of the peers. A ratio compares our median with the best of some sides, and above 1 is better.
    fn comparison(&self) -> String {
        let header = "| | Leasehold | ractor | kameo | actix | Tokio alone | Ratio to ractor and kameo | Ratio to actix |\n\
                      |---|---:|---:|---:|---:|---:|---:|---:|";
        let row = |(figure, title): (&str, &str)| {
            let ratio = |peers: &[&str]| {
                let ours = self.median("Leasehold", figure)?;
                let theirs = peers.iter().filter_map(|peer| self.median(peer, figure));
                theirs.map(|theirs| if figure == "idle" { theirs / ours } else { ours / theirs }).reduce(f64::min)
            };
            let values = ["Leasehold", "ractor", "kameo", "actix", "Tokio"].map(|side| self.median(side, figure));
            let ratios = [ratio(&["ractor", "kameo"]), ratio(&["actix"])];
            let cells: Vec<_> =
                values.into_iter().chain(ratios).map(|cell| cell.map_or(String::new(), number)).collect();
            format!("| {title} | {} |", cells.join(" | "))
        };
        format!("{header}\n{}", ROWS.map(row).join("\n"))
    }

    /// Returns the figures for many actors and for a flood.
    fn limits(&self) -> BenchResult<String> {
        let get = |side, figure| self.median(side, figure).ok_or_else(|| format!("{side} has no figure {figure}"));
        let mut lines = vec!["| Actors | Memory | Start-up | Graceful shutdown |\n|---:|---:|---:|---:|".to_owned()];
        for count in ["100,000", "1,000,000"] {
            let (mib, start, stop) = (get(count, "memory")? / 1_048_576.0, get(count, "start")?, get(count, "stop")?);
            lines.push(format!("| {count} | {} MiB | {} s | {} s |", number(mib), number(start), number(stop)));
        }

        let (p99, longest) = (number(get("Leasehold", "p99")?), number(get("Leasehold", "longest")?));
        lines.push(format!("\nBeside a flooded actor, asks take {p99} ms at p99, and at most {longest} ms."));
        Ok(lines.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_to_the_best_peer_and_less_memory_is_better() {
        let mut results = Results::default();
        for (side, asks, bytes) in [("Leasehold", 600, 100), ("ractor", 200, 800), ("kameo", 300, 400)] {
            results.add(side, &format!("figure ask {asks}\nfigure idle {bytes}\ndone\n")).unwrap();
        }
        let table = results.comparison();
        assert!(table.contains("one caller | 600 | 200 | 300 |  |  | 2.00 |  |"), "{table}");
        assert!(table.contains("idle actor | 100 | 800 | 400 |  |  | 4.00 |  |"), "{table}");
    }

    #[test]
    fn a_program_that_fails_after_its_figures_is_rejected() {
        assert!(Results::default().add("Leasehold", "figure stop 1\nError: got 9 in place of 10\n").is_err());
    }
}
