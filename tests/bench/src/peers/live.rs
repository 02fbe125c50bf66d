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

const ONE_THREAD: &str = "--one-thread";

/// The runs of each round, in their order. A side whose name ends with "1" has one thread.
const RUNS: [Run; 25] = [
    ("Leasehold", ACTORS, &["leasehold"]),
    ("ractor", ACTORS, &["ractor"]),
    ("Leasehold pure", ACTORS, &["leasehold", "pure"]),
    ("kameo", ACTORS, &["kameo"]),
    ("Tokio", ACTORS, &["task"]),
    ("Leasehold", ACTORS, &["leasehold", "remote", URL]),
    ("ractor", RACTOR_CLUSTER, &[]),
    ("Leasehold", ACTORS, &["leasehold", "outbox", URL]),
    ("Leasehold 1", ACTORS, &[ONE_THREAD, "leasehold"]),
    ("ractor 1", ACTORS, &[ONE_THREAD, "ractor"]),
    ("Leasehold pure 1", ACTORS, &[ONE_THREAD, "leasehold", "pure"]),
    ("kameo 1", ACTORS, &[ONE_THREAD, "kameo"]),
    ("actix 1", ACTORS, &["actix"]),
    ("Leasehold", ACTORS, &["leasehold", "new"]),
    ("ractor", ACTORS, &["ractor", "new"]),
    ("kameo", ACTORS, &["kameo", "new"]),
    ("Tokio", ACTORS, &["task", "new"]),
    ("Leasehold 1", ACTORS, &[ONE_THREAD, "leasehold", "new"]),
    ("ractor 1", ACTORS, &[ONE_THREAD, "ractor", "new"]),
    ("kameo 1", ACTORS, &[ONE_THREAD, "kameo", "new"]),
    ("actix 1", ACTORS, &["actix", "new"]),
    ("Leasehold", ACTORS, &["leasehold", "topic"]),
    ("Tokio", ACTORS, &["broadcast"]),
    ("100,000", ACTORS, &["leasehold", "many", "100000"]),
    ("1,000,000", ACTORS, &["leasehold", "many", "1000000"]),
];

/// Each lasts longer than a lease, so they run only three times. They come first, on a machine that is still quiet.
const FLOODS: [Run; 2] = [
    ("Leasehold", ACTORS, &["leasehold", "flood", URL]),
    ("Leasehold 1", ACTORS, &[ONE_THREAD, "leasehold", "flood", URL]),
];

/// The title of a row, the name of our figure, and that of the peers' figure.
type Row = (&'static str, &'static str, &'static str);

/// The asks, which also have a row for a pure method.
const ASKS: [Row; 4] = [
    ("Asks, one caller", "ask", "ask"),
    ("Asks, 64 callers and actors", "asks", "asks"),
    ("Asks by key, one caller", "key", "key"),
    ("Asks by key, 64 callers", "keys", "keys"),
];

const OTHER_ROWS: [Row; 13] = [
    ("Asks of a method that awaits, 64 callers", "awaiting", "awaiting"),
    ("Asks with 1 KiB, 64 callers", "large", "large"),
    ("Tells, one sender", "tell", "tell"),
    ("Tells, 64 senders to one actor", "senders", "senders"),
    ("Hops in a ring, one message", "hop", "hop"),
    ("Hops in a ring, 64 messages", "hops", "hops"),
    ("New actors", "new", "new"),
    ("Bytes per idle actor", "idle", "idle"),
    ("Asks between nodes, 64 callers", "remote", "remote"),
    ("Asks between nodes with 1 KiB", "remote-large", "remote-large"),
    ("Tells between nodes, through 64 handles", "remote-tells", "remote-tells"),
    // An actor of ractor sends with the same call as any other task.
    ("Tells between nodes, from 64 actors", "outbox", "remote-tells"),
    ("Items received by 1,000 subscribers", "topic", "topic"),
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
    for (side, executable, arguments) in [FLOODS.repeat(3), RUNS.repeat(args.rounds.get())].concat() {
        let arguments = arguments.iter().map(|&word| if word == URL { url.clone() } else { word.to_owned() });
        let command: Vec<_> = std::iter::once(installed.path(executable)).chain(arguments).collect();
        let output = program::run(&command, 1).await?;
        results.add(side, &output.text).map_err(|cause| format!("`{}`: {cause}", command.join(" ")))?;
        redis::cmd("FLUSHALL").exec_async(&mut valkey).await?;
    }

    let version = |package| install::version(package).map(|version| format!("{package} {version}"));
    let versions = ["ractor", "ractor_cluster", "kameo", "actix"].into_iter().map(version);
    line(&format!("{}; {}", host::description()?, versions.collect::<BenchResult<Vec<_>>>()?.join(", ")));
    line(&format!("\n{}", results.comparison("", &["ractor", "kameo", "Tokio"], &["ractor", "kameo"])));
    line(&format!("\nOn one thread:\n\n{}", results.comparison(" 1", &["ractor", "kameo", "actix"], &["actix"])));
    line(&format!("\n{}", results.limits()?));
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

    /// Returns the table of the sides with this suffix. A ratio is the median of the rounds' ratios to the best of the
    /// `rivals`, and above 1 is better.
    fn comparison(&self, suffix: &str, peers: &[&str], rivals: &[&str]) -> String {
        let median = |side: &str, figure| self.median(&format!("{side}{suffix}"), figure);
        let rounds = |side: &str, figure: &str| self.0.get(&(format!("{side}{suffix}"), figure.to_owned()));
        let row = |side: &str, remark: &str, (title, our_figure, figure): Row| {
            let ours = median(side, our_figure)?;
            let ratio = |(ours, theirs): (&f64, &f64)| if figure == "idle" { theirs / ours } else { ours / theirs };
            let ratio_to = |rival| {
                let ratios: Vec<_> = rounds(side, our_figure)?.iter().zip(rounds(rival, figure)?).map(ratio).collect();
                Some(crate::summary::median(&ratios))
            };
            let ratio = rivals.iter().copied().filter_map(ratio_to).reduce(f64::min);

            let values = [Some(ours)].into_iter().chain(peers.iter().map(|peer| median(peer, figure))).chain([ratio]);
            let cells: Vec<_> = values.map(|value| value.map_or(String::new(), number)).collect();
            Some(format!("| {title}{remark} | {} |", cells.join(" | ")))
        };

        let titles = format!("| Per second | Leasehold | {} | Ratio to {} |", peers.join(" | "), rivals.join(" and "));
        let mut lines = vec![titles, format!("|---|{}", "---:|".repeat(peers.len() + 2))];
        lines.extend(ASKS.into_iter().filter_map(|ask| row("Leasehold", "", ask)));
        lines.extend(ASKS.into_iter().filter_map(|ask| row("Leasehold pure", ", pure method", ask)));
        lines.extend(OTHER_ROWS.into_iter().filter_map(|other| row("Leasehold", "", other)));
        lines.join("\n")
    }

    /// Returns the figures for many actors, and the latencies beside other loads.
    fn limits(&self) -> BenchResult<String> {
        let get = |side, figure| self.median(side, figure).ok_or_else(|| format!("{side} has no figure {figure}"));
        let mut lines = vec!["| Actors | Memory | Start-up | Graceful shutdown |\n|---:|---:|---:|---:|".to_owned()];
        for count in ["100,000", "1,000,000"] {
            let (mib, start, stop) = (get(count, "memory")? / 1_048_576.0, get(count, "start")?, get(count, "stop")?);
            lines.push(format!("| {count} | {} MiB | {} s | {} s |", number(mib), number(start), number(stop)));
        }

        lines.push(
            "
| p99 of another actor's asks | Alone | Beside the load |
|---|---:|---:|"
                .to_owned(),
        );
        for (title, side, quiet, disturbed) in [
            ("A flood of empty methods", "Leasehold", "quiet", "flooded-0"),
            ("A flood of 9 µs methods", "Leasehold", "quiet", "flooded-9"),
            ("A flood of empty methods, one thread", "Leasehold 1", "quiet", "flooded-0"),
            ("A flood of 9 µs methods, one thread", "Leasehold 1", "quiet", "flooded-9"),
            ("Messages of 16 MiB and a full mailbox, between nodes", "Leasehold", "remote-quiet", "remote-disturbed"),
        ] {
            lines.push(format!(
                "| {title} | {} ms | {} ms |",
                number(get(side, quiet)?),
                number(get(side, disturbed)?)
            ));
        }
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
        let table = results.comparison("", &["ractor", "kameo", "Tokio"], &["ractor", "kameo"]);
        assert!(table.contains("one caller | 600 | 200 | 300 |  | 2.00 |"), "{table}");
        assert!(table.contains("idle actor | 100 | 800 | 400 |  | 4.00 |"), "{table}");
    }

    #[test]
    fn a_ratio_compares_the_rates_of_one_round() {
        let mut results = Results::default();
        for (side, rates) in [("Leasehold", [200, 300, 800]), ("ractor", [100, 400, 400])] {
            for rate in rates {
                results.add(side, &format!("figure ask {rate}\ndone\n")).unwrap();
            }
        }
        let table = results.comparison("", &["ractor"], &["ractor"]);
        assert!(table.contains("one caller | 300 | 400 | 2.00 |"), "{table}");
    }

    #[test]
    fn a_program_that_fails_after_its_figures_is_rejected() {
        assert!(Results::default().add("Leasehold", "figure stop 1\nError: got 9 in place of 10\n").is_err());
    }
}
