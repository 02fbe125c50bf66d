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
mod matrix;
pub mod process;
mod programs;
mod proxy;
mod script;
mod server;
mod soak;
mod stage;
mod table;
mod throttle;
mod waits;
mod world;

pub use matrix::{Selection, matrix};
pub use programs::{Plan, programs};
pub use soak::soak;

use futures::stream::{self, StreamExt};
use process::{Driver, Language, Pool};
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
    /// The source tree of an earlier release. Runs only the cases that mix its workers with ours.
    #[arg(long, global = true)]
    older: Option<PathBuf>,
    /// Runs a fixed sample of the scenarios or the matrix, as CI does.
    #[arg(long, global = true, conflicts_with = "older")]
    sample: bool,
    /// The scenarios that run at once.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: u16,
    /// The real seconds after which a wait fails.
    #[arg(long, global = true, default_value_t = 60)]
    patience: u64,
    /// Names each case that passes, with its time.
    #[arg(long, global = true)]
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
    drivers: Vec<Driver>,
}

impl Case<'_> {
    async fn play(&self, pool: &Pool<'_>, options: &Options) -> Outcome {
        let drivers: Vec<_> = self.drivers.iter().map(Driver::to_string).collect();
        let name = format!("{}: {}", drivers.join(" then "), self.scenario.name);
        let group = if self.scenario.is_mixed() { "mixed" } else { self.drivers[0].language.name() };
        Outcome::of(group, name, options, script::play(self.scenario, &self.drivers, pool, options)).await
    }
}

/// Returns true if a driver starts this scenario in the sample. Rust starts all, and each other driver one in twelve.
const fn is_in_sample(language: Language, scenario: usize) -> bool {
    matches!(language, Language::Rust) || scenario % 12 == language as usize
}

fn cases<'a>(scenarios: &'a [Scenario], options: &Options) -> Vec<Case<'a>> {
    let mut drivers: Vec<_> = options.driver.iter().copied().map(Driver::from).collect();
    if options.older.is_some() {
        drivers.extend(options.driver.iter().copied().map(Driver::older));
    }

    let mut cases = Vec::new();
    for (position, &first) in drivers.iter().enumerate() {
        let others = [&drivers[position + 1..], &drivers[..position]].concat();
        // In the sample, a mixed scenario has one partner for each driver that starts it, and the partners rotate.
        let pairs = if options.sample { 1 } else { others.len() };
        let mut partners = others.iter().cycle();

        for (index, scenario) in scenarios.iter().enumerate() {
            if options.sample && !is_in_sample(first.language, index) {
                continue;
            }

            if scenario.is_mixed() {
                let seconds = partners.by_ref().take(pairs);
                cases.extend(seconds.map(|&second| Case { scenario, drivers: vec![first, second] }));
            } else {
                cases.push(Case { scenario, drivers: vec![first] });
            }
        }
    }

    if options.older.is_some() {
        cases.retain(|case| !case.scenario.needs_current_sdks);
        cases.retain(|case| matches!(case.drivers[..], [first, second] if first.is_older != second.is_older));
    }
    cases
}

/// Plays each scenario whose name contains one of the filters, or all if there is none.
pub async fn scenarios(options: Options, filters: &[String]) -> Verdict {
    let mut scenarios = table::read(&options.root.join("tests/sdks/scenarios"))?;
    scenarios.retain(|scenario| is_selected(&scenario.name, filters));
    let cases = cases(&scenarios, &options);
    if cases.is_empty() {
        return Err("no scenario is chosen; a mixed one needs two drivers".to_owned());
    }

    let pool = Pool::new(&options);
    let plays = stream::iter(&cases).map(|case| case.play(&pool, &options));
    summarise(plays.buffer_unordered(options.jobs.into()).collect().await)
}

fn is_selected(name: &str, filters: &[String]) -> bool {
    filters.is_empty() || filters.iter().any(|part| name.contains(part))
}

/// The result of one case.
struct Outcome {
    /// The line of the summary that counts it.
    group: &'static str,
    name: String,
    has_failed: bool,
}

impl Outcome {
    /// Runs a case, and prints a failure immediately.
    async fn of(group: &'static str, name: String, options: &Options, case: impl Future<Output = Verdict>) -> Self {
        let begun = Instant::now();
        let verdict = case.await;
        match &verdict {
            Ok(()) if options.verbose => println!("ok {:5.2} s  {name}", begun.elapsed().as_secs_f64()),
            Ok(()) => {}
            Err(report) => println!("\nFAILED {name}\n{report}"),
        }
        Self { group, name, has_failed: verdict.is_err() }
    }
}

/// Prints the counts, and fails if any case has failed.
fn summarise(outcomes: Vec<Outcome>) -> Verdict {
    let mut counts = BTreeMap::<_, [usize; 2]>::new();
    for outcome in &outcomes {
        counts.entry(outcome.group).or_default()[usize::from(outcome.has_failed)] += 1;
    }
    for (group, [passed, failed]) in counts {
        println!("{group:<10} {passed:>4} passed {failed:>4} failed");
    }

    let failed: Vec<_> =
        outcomes.into_iter().filter(|outcome| outcome.has_failed).map(|outcome| outcome.name).collect();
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
