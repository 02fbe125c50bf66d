//! Runs drawn programs in real time, many at once on the same workers, and has each judged.

mod courier;
mod operator;
mod site;
mod trial;

use super::{Language, Options, Verdict};
use crate::proof::program::{KINDS, NEW_KINDS};
use crate::proof::{draw, errands};
use courier::Courier;
use futures::stream::{self, StreamExt};
use site::Site;
use std::collections::BTreeMap;
use tokio::time::Instant;
use trial::Trial;

/// The faults and their consequences that each run must meet.
#[rustfmt::skip]
const FAULTS: [&str; 11] = [
    "lost lease", "lost answer", "cancel", "replacement", "new code", "replay", "replay from a step", "undo",
    "failed undo", "untaken message", "undone ask",
];

/// The choices of `sdks programs`.
#[derive(Debug, clap::Args)]
pub struct Plan {
    /// The programs for each driver.
    #[arg(long, default_value_t = 150)]
    count: u64,
    /// The seed of the first program. The others follow it.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// So many of the programs run on three nodes with PostgreSQL. The others run on one node in memory.
    #[arg(long, default_value_t = 0)]
    on_cluster: u64,
    /// Runs only the program of this seed, `--count` times.
    #[arg(long, conflicts_with = "first")]
    repeat: Option<u64>,
    /// Leaves out the lines that the SDKs of 0.2.0 lack.
    #[arg(long)]
    released: bool,
    /// The programs that run at once.
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: u16,
}

/// The counts of one driver's programs.
#[derive(Default)]
struct Tally {
    passed: u64,
    failed: u64,
    violations: BTreeMap<&'static str, u64>,
    seen: BTreeMap<&'static str, u64>,
}

/// Runs the programs with each driver in turn.
pub async fn programs(options: Options, plan: Plan) -> Verdict {
    let end = plan.first.checked_add(plan.count).ok_or("--first is too large")?;
    let split = plan.first + plan.count.checked_sub(plan.on_cluster).ok_or("--on-cluster exceeds --count")?;
    let mut faults = Vec::new();

    for &language in &options.driver {
        let (begun, name, mut tally) = (Instant::now(), language.name(), Tally::default());
        for (numbers, is_cluster) in [(plan.first..split, false), (split..end, true)] {
            let numbers: Vec<_> = numbers.collect();
            if !numbers.is_empty() {
                run(&options, &plan, (language, is_cluster), numbers, &mut tally).await?;
            }
        }

        let Tally { passed, failed, violations, seen } = tally;
        println!("{name}: {passed} programs hold, {failed} fail, in {:.0?}\n  {seen:?}", begun.elapsed());
        if failed > 0 {
            faults.push(format!("{name}: {violations:?}"));
        }
        faults.extend(check_coverage(&plan, name, &seen).err());
    }

    if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
}

/// Fails if a kind of line, fault or errand never occurred.
fn check_coverage(plan: &Plan, driver: &str, seen: &BTreeMap<&'static str, u64>) -> Verdict {
    let of_handlers = KINDS.into_iter().chain(FAULTS).filter(|kind| !(plan.released && NEW_KINDS.contains(kind)));
    let of_errands = errands::KINDS.into_iter().chain(errands::kinds_of_sizes()).filter(|_| !plan.released);
    let missing: Vec<_> = of_handlers.chain(of_errands).filter(|kind| !seen.contains_key(kind)).collect();
    if missing.is_empty() || plan.repeat.is_some() {
        return Ok(());
    }
    Err(format!("{driver}: these never occurred: {missing:?}"))
}

async fn run(
    options: &Options,
    plan: &Plan,
    (language, is_cluster): (Language, bool),
    numbers: Vec<u64>,
    tally: &mut Tally,
) -> Verdict {
    let site = &Site::start(options, language, is_cluster, plan).await?;
    let trials = stream::iter(numbers).map(|number| async move {
        let seed = plan.repeat.unwrap_or(number);
        let program = draw::program(seed, plan.released);
        let mut trial = Trial::new(site, &program, number);
        let (errands, size) = if plan.released { Default::default() } else { errands::draw::errands(seed) };
        let mut courier = Courier::new(site, &errands, number);
        let (ended, mut findings) = tokio::join!(trial.run(options.patience()), courier.run(options.patience()));
        if let Err(fault) = ended {
            trial.findings.add("no end", fault);
        }
        let mut reports = Vec::new();
        if !trial.findings.violations.is_empty() {
            reports.push(trial.report().await);
        }
        if findings.violations.is_empty() {
            findings.seen.extend(size);
        } else {
            reports.push(courier.report(&findings).await);
        }
        if !reports.is_empty() {
            let (name, report) = (language.name(), reports.join("\n"));
            let [server, python, root] = [&options.server, &options.python, &options.root].map(|path| path.display());
            println!(
                "\nFAILED {name}: seed {seed}\n{report}\n-- to repeat it\nsdks programs --driver {name} --repeat {seed} \
                 --count 20{}{} --server {server} --python {python} --root {root}",
                if is_cluster { " --on-cluster 20" } else { "" },
                if plan.released { " --released" } else { "" },
            );
        }
        findings.violations.extend(trial.findings.violations);
        findings.seen.extend(trial.findings.seen);
        findings
    });
    let mut trials = trials.buffer_unordered(plan.jobs.into());
    while let Some(findings) = trials.next().await {
        tally.passed += u64::from(findings.violations.is_empty());
        tally.failed += u64::from(!findings.violations.is_empty());
        findings.violations.into_keys().for_each(|kind| *tally.violations.entry(kind).or_default() += 1);
        findings.seen.into_iter().for_each(|kind| *tally.seen.entry(kind).or_default() += 1);
        if site.driver.has_ended() {
            return Err(format!("the driver {} has ended:\n{}", language.name(), site.driver.log.take()));
        }
    }
    Ok(())
}
