//! `proofs faults --overload`: long outages, slow stores and more calls than a store can answer.
//!
//! ```text
//! callers ──▶ nodes ──▶ link ──▶ store
//! workers ──────┘
//! ```
//!
//! Nodes and workers keep their default leases and timeouts, so a case takes minutes. The link or a trigger sets the
//! store's capacity, far below the processor's, so cases can run side by side. Each also runs a control without its
//! fault, which tells a failure of the product from one of the machine.

mod api;
mod callers;
mod curve;
mod drain;
mod held;
mod large_calls;
mod link;
mod outage;
mod reads;
mod slow_commits;
mod stand;
pub(crate) mod worker;

use crate::options::Faults;
use crate::report::{Report, line};
use crate::rig::options::BackendName::{self, Postgres, Redis, Sqlite};
use crate::rig::time;
use crate::{Fallible, block_on};
use outage::Outage;
use parking_lot::Mutex;
use std::thread;
use tempfile::TempDir;

/// A fault, its store, and the function that plays it.
type Case = (&'static str, BackendName, fn(&mut Trial) -> Fallible);

/// The longest come first.
const CASES: &[Case] = &[
    ("outage of the node", Sqlite, |trial| block_on(outage::shared(trial, Outage::NodeKilled))),
    ("outage of a silent store", Postgres, |trial| block_on(outage::shared(trial, Outage::StoreSilent))),
    ("outage of a killed store", Postgres, |trial| block_on(outage::shared(trial, Outage::StoreKilled))),
    ("outage of a killed store", Redis, |trial| block_on(outage::shared(trial, Outage::StoreKilled))),
    ("load curve", Postgres, |trial| block_on(curve::run(trial))),
    ("large backlog of timers", Postgres, |trial| block_on(large_calls::timers(trial))),
    ("large commits", Redis, |trial| block_on(large_calls::commits(trial))),
    ("slow link of three nodes", Postgres, |trial| block_on(slow_commits::far_cluster(trial))),
    ("slow commits under a quota", Postgres, |trial| block_on(slow_commits::with_quota(trial))),
    ("slow commits", Postgres, |trial| block_on(slow_commits::plain(trial))),
    ("outage of workers alone", Sqlite, |trial| block_on(outage::cut_off(trial))),
    ("reads over a restart", Postgres, |trial| block_on(reads::restart(trial))),
    ("large loads", Postgres, |trial| block_on(large_calls::loads(trial))),
    ("large loads", Redis, |trial| block_on(large_calls::loads(trial))),
    ("reads over a stall", Postgres, |trial| block_on(reads::stall(trial))),
];

/// One run of a case.
struct Trial {
    backend: BackendName,
    report: Report,
    /// Holds the logs of all processes. It is kept after a failure.
    folder: TempDir,
}

fn name((fault, backend, _): &Case) -> String {
    format!("{fault} on {}", backend.as_str())
}

pub(super) fn names() -> impl Iterator<Item = String> {
    CASES.iter().map(name)
}

/// Plays each chosen case once, whatever fails.
pub(super) fn run(asked: &Faults) -> Fallible {
    let chosen = Mutex::new(CASES.iter().filter(|case| asked.chooses(&name(case))));
    let next = || chosen.lock().next();
    let failures = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..asked.jobs.get() {
            scope.spawn(|| {
                while let Some(case) = next() {
                    if let Err(error) = play(case, asked.json) {
                        failures.lock().push(format!("{}: {error}", name(case)));
                    }
                }
            });
        }
    });
    let failures = failures.lock().join("\n");
    if failures.is_empty() { Ok(()) } else { Err(failures.into()) }
}

fn play(&(fault, backend, case): &Case, json: bool) -> Fallible {
    let folder = tempfile::Builder::new().prefix("leasehold-overload-").tempdir()?;
    let mut trial = Trial { backend, report: Report::on(fault, backend.as_str(), json), folder };
    let began = time::now();
    let played = case(&mut trial);
    // Keeps the lines of one report together.
    let _output = std::io::stdout().lock();
    let verdict = played.and(trial.report.verdict());
    let verdict = verdict.map_err(|error| format!("{error}; the logs are in {}", trial.folder.keep().display()));
    if !json {
        let word = verdict.as_ref().map_or_else(|error| format!("FAILED: {error}"), |()| "ok".to_owned());
        line(&format!("  after {} s: {word}\n", time::since(began).as_secs()));
    }
    Ok(verdict?)
}
