//! `cargo xtask kills`: kills a node on SQLite at random moments under load. Nothing acknowledged may be lost.
//!
//! A round's seed chooses the moment of its kill. The work done by then depends on the machine, so a seed repeats the
//! plan and not the run.

use crate::Fallible;
use crate::options::Kills;
use crate::report::line;
use crate::rig::audit::Audit;
use crate::rig::ledger::Outcome;
use crate::rig::load::{Load, RATE};
use crate::rig::nodes::{self, Seat};
use crate::rig::site::Store;
use crate::rig::time::{self, Patience};
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_core::partition::PartitionConfig;
use leasehold_generators::Dice;
use rustix::process::Signal;
use std::ops::Range;
use std::time::Duration;

/// The longest life of a node once it listens.
const LIFE_MAX_MS: u64 = 900;

const WORK_LEASE: Duration = Duration::from_secs(3);

pub(crate) async fn run(args: &Kills) -> Fallible {
    let (rounds, from) = (args.rounds, args.from.unwrap_or_else(|| SystemEntropy::default().next_u64() >> 32));
    line(&format!("the plan repeats with: cargo xtask kills --rounds {rounds} --from {from}"));
    let (folder, config) = (tempfile::tempdir()?, PartitionConfig::default());
    let store = Store::Sqlite(folder.path().join("store.db"));
    let mut seats = [Seat::new(&nodes::program(None)?, config, store.settings())];
    let start = seats[0].listen().await?;
    let load = Load::through(&[nodes::bare_route(&seats)?], config, WORK_LEASE, RATE)?.with_operators();
    let proof = async {
        kill(&mut seats[0], &load, from..from.saturating_add(rounds), start).await?;
        load.settle().await;
        seats[0].end(Signal::TERM).await?;
        let audit = Audit::run(store.prepared(config).await?, config, &load.ledger().entries()).await?;
        line(&format!("{audit}\n  calls in doubt: {}", load.ledger().count(|entry| entry.outcome == Outcome::Unknown)));
        audit.verdict()
    };
    let result = Box::pin(proof).await;
    if result.is_err() {
        load.ledger().save(folder.path())?;
        line(&format!("the store and the ledger are kept in {}", folder.keep().display()));
    }
    nodes::explain(&seats, result)
}

/// Kills the serving node once for each seed, and in every second round also while it starts again.
async fn kill(node: &mut Seat, load: &Load, seeds: Range<u64>, mut start: Duration) -> Fallible {
    let (patience, mut kills, mut early) = (Patience::default(), 0, 0);
    while !load.ledger().is_warm() {
        node.running()?;
        patience.wait_for("a load under way").await?;
    }
    for seed in seeds {
        let dice = Dice::new(seed);
        time::pause(Duration::from_millis(dice.below(LIFE_MAX_MS))).await;
        node.end(Signal::KILL).await?;
        kills += 1;
        if seed % 2 == 1 {
            node.launch()?;
            // Up to a little longer than a start takes, so that some kills meet a node that has just begun to serve.
            time::pause(start * dice.below(120) as u32 / 100).await;
            node.end(Signal::KILL).await?;
            early += 1;
        }
        start = node.listen().await?;
    }
    line(&format!("kills of a serving node: {kills}, of a starting one: {early}; the last start took {start:.1?}"));
    Ok(())
}
