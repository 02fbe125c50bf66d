//! Plays scenarios with the drivers of the SDKs, each on a server of its own.
//!
//! ```text
//! script ── calls ──> driver ── HTTP ──> proxy ──> leasehold dev --test
//!    │                  │ questions        │                ^
//!    └──────────────> world <──────────────┘                │
//!    └── facts, and the clock ──────────────────────────────┘
//! ```

#![expect(clippy::print_stdout, reason = "the runner reports to its terminal")]

mod facts;
mod process;
mod programs;
mod proxy;
mod script;
mod server;
mod soak;
mod stage;
mod table;
mod waits;
mod world;

pub use programs::{Plan, programs};
pub use soak::soak;

use futures::stream::{self, StreamExt};
use process::{Language, Pool};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use table::Scenario;
use tokio::time::Instant;

/// A value, or the description of a fault.
pub type Verdict<T = ()> = Result<T, String>;

/// The choices of the command line.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The drivers. Mixed scenarios run for each ordered pair of them.
    #[arg(long, global = true, value_delimiter = ',', default_value = "rust,python,asyncio,typescript")]
    driver: Vec<Language>,
    /// The program `leasehold`.
    #[arg(long, global = true, env = "LEASEHOLD_BINARY", default_value = "target/debug/leasehold")]
    server: PathBuf,
    /// A Python that can import the SDK.
    #[arg(long, global = true, default_value = "python3")]
    python: PathBuf,
    /// The root of the repository.
    #[arg(long, global = true, default_value = ".")]
    root: PathBuf,
    /// The scenarios that run at once.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: u16,
    /// The real seconds after which a wait fails.
    #[arg(long, global = true, default_value_t = 60)]
    patience: u64,
    /// Names each case that passes, with its time.
    #[arg(long)]
    verbose: bool,
}

impl Options {
    const fn patience(&self) -> Duration {
        Duration::from_secs(self.patience)
    }
}

/// A scenario with its drivers. Only a mixed one has two.
struct Case<'a> {
    scenario: &'a Scenario,
    languages: Vec<Language>,
}

impl Case<'_> {
    fn drivers(&self) -> String {
        self.languages.iter().map(|language| language.name()).collect::<Vec<_>>().join(" then ")
    }
}

fn cases<'a>(scenarios: &'a [Scenario], languages: &[Language]) -> Vec<Case<'a>> {
    let mut cases = Vec::new();
    for &first in languages {
        for scenario in scenarios {
            if scenario.is_mixed() {
                let others = languages.iter().filter(|second| **second != first);
                cases.extend(others.map(|&second| Case { scenario, languages: vec![first, second] }));
            } else {
                cases.push(Case { scenario, languages: vec![first] });
            }
        }
    }
    cases
}

/// Plays each scenario whose name contains one of the filters, or all if there is none.
pub async fn scenarios(options: Options, filters: &[String]) -> Verdict {
    let mut scenarios = table::read(&options.root.join("tests/sdks/scenarios"))?;
    scenarios.retain(|scenario| filters.is_empty() || filters.iter().any(|part| scenario.name.contains(part)));
    let cases = cases(&scenarios, &options.driver);
    if cases.is_empty() {
        return Err("no scenario is chosen; a mixed one needs two drivers".to_owned());
    }
    let pool = Pool::new(&options);
    let plays = stream::iter(&cases).map(|case| async {
        let begun = Instant::now();
        let verdict = script::play(case.scenario, &case.languages, &pool, &options).await;
        let name = format!("{}: {}", case.drivers(), case.scenario.name);
        match &verdict {
            Ok(()) if options.verbose => println!("ok {:5.2} s  {name}", begun.elapsed().as_secs_f64()),
            Ok(()) => {}
            Err(report) => println!("\nFAILED {name}\n{report}"),
        }
        let group = if case.scenario.is_mixed() { "mixed" } else { case.languages[0].name() };
        (group, verdict.is_err().then_some(name))
    });
    let outcomes: Vec<_> = plays.buffer_unordered(options.jobs.into()).collect().await;
    let mut counts = BTreeMap::<_, [usize; 2]>::new();
    for (group, failure) in &outcomes {
        counts.entry(group).or_default()[usize::from(failure.is_some())] += 1;
    }
    for (group, [passed, failed]) in counts {
        println!("{group:<10} {passed:>4} passed {failed:>4} failed");
    }
    let failed: Vec<_> = outcomes.into_iter().filter_map(|(_, failure)| failure).collect();
    if failed.is_empty() { Ok(()) } else { Err(format!("these cases failed:\n{}", failed.join("\n"))) }
}

/// Waits for something that needs no more than the patience.
async fn within<T>(patience: Duration, what: &str, work: impl Future<Output = T>) -> Verdict<T> {
    tokio::time::timeout(patience, work).await.map_err(|_| format!("{what} took more than {patience:?}"))
}

/// Returns the start of a text, for a report.
fn brief(text: impl ToString) -> String {
    text.to_string().chars().take(400).collect()
}
