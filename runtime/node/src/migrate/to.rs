//! `leasehold migrate --to` moves all data from the configured store to a new one, and `--abandon` gives up an
//! unfinished move. This file opens the two stores, and prints the progress and the result. `store_move` does the work.
//!
//! During a move, each store has a *mark*, which keeps nodes from serving it and says how far the move has come.

use super::{MigrateError, Plan, Target};
use crate::config::{Config, StoreKind};
use crate::options::partitions;
use leasehold::SqliteOptions;
use leasehold::embed::Synchronous;
use leasehold::store_move::{self, Counts, Move, Progress};
use leasehold_backend::transfer::{Stage, Transfer};
use leasehold_backend::{Clock as _, StoreError, SystemClock};
use leasehold_cli::doctor::Verdict;
use leasehold_cli::output;
use serde_json::json;
use std::mem::discriminant;
use std::time::Duration;

/// The least time between two lines about the same phase.
const REPORT_EVERY: Duration = Duration::from_secs(2);

/// Enough for the inner pages of the indexes.
const READER_CACHE_KIB: u32 = 2048;

/// The source or the target of a move, once an inspection has found that this program can use it.
struct StoreLocation {
    options: Target,
    plan: Plan,
    /// True if the location already holds a Leasehold store.
    has_store: bool,
}

impl StoreLocation {
    async fn inspect(config: &Config) -> Result<Self, MigrateError> {
        let Some(mut options) = Target::of(config)? else {
            return Err(StoreError::refused("A store in memory cannot be moved. Check store.kind.").into());
        };
        if let Target::Sqlite(options) = &mut options {
            adapt_to_move(options);
        }

        let plan =
            options.inspect(&partitions(config), "Stop all servers and embedded nodes that use it first").await?;
        if let Some(obstacle) = &plan.obstacle {
            return Err(StoreError::from(obstacle.clone()).into());
        }
        // The plan's last step describes the store itself, and has a current version only if the store exists.
        let has_store = plan.steps.last().is_some_and(|store| store.from.is_some());
        Ok(Self { options, plan, has_store })
    }

    /// Rejects a target that cannot hold the data, and warns of one that may lose it.
    async fn target(config: &Config) -> Result<Self, MigrateError> {
        let place = Self::inspect(config).await?;
        // Reject an unsuitable text encoding only while the target is empty: a move that has begun must be able to
        // finish.
        if let Some(risk) = place.plan.encoding_risk.clone().filter(|_| !place.has_store) {
            return Err(StoreError::from(risk).into());
        }
        for risk in place.plan.durability.iter().filter(|finding| finding.verdict != Verdict::Ok) {
            output::note(&output::printable(&format!("warning: in the target, {}; {}", risk.detail, risk.remedy)));
        }
        Ok(place)
    }

    async fn source(config: &Config) -> Result<Self, MigrateError> {
        let place = Self::inspect(config).await?;
        if !place.has_store {
            let message =
                format!("There is no store in {}. Pass the old store's settings with --config.", place.plan.name);
            return Err(StoreError::refused(message).into());
        }
        Ok(place)
    }
}

/// Overrides the tuning of a server.
///
/// A move gains little from caches or a reserved log, and its marks must survive a loss of power.
fn adapt_to_move(options: &mut SqliteOptions) {
    let defaults = SqliteOptions::new(&options.path);
    options.readers = defaults.readers;
    options.writer_cache_kib = defaults.writer_cache_kib;
    options.reader_cache_kib = READER_CACHE_KIB;
    options.wal_reserve_bytes = 0;
    options.synchronous = Synchronous::Full;
}

/// Moves the configured store.
pub(super) async fn run(config: &Config, url: &str, as_json: bool) -> Result<(), MigrateError> {
    let target_config = with_store_at(config, url)?;
    let to = StoreLocation::target(&target_config).await?;
    let from = StoreLocation::source(config).await?;
    crate::log::init(&config.log).map_err(MigrateError::Setting)?;

    let source = from.options.open().await?;
    let moved = async {
        let target = to.options.open().await?;
        let job = Move {
            source: &*source,
            source_name: &from.plan.name,
            target: &*target,
            target_name: &to.plan.name,
            target_exists: to.has_store,
            config: partitions(config),
        };
        let moved = Box::pin(job.run(&mut progress_printer(job.config.all().count()))).await;
        target.close().await;
        moved
    };
    let moved = moved.await;
    if moved.is_err() {
        explain_state(&*source).await;
    }
    source.close().await;

    print_result(&from.plan.name, &to.plan.name, moved?, as_json);
    print_next_steps(config.store.kind, target_config.store.kind);
    Ok(())
}

/// Lets the configured store be served again after an interrupted move.
pub(super) async fn abandon(config: &Config, as_json: bool) -> Result<(), MigrateError> {
    let source = StoreLocation::source(config).await?.options.open().await?;
    let abandoned = store_move::abandon(&*source).await;
    source.close().await;

    match abandoned?.map(|mark| mark.peer) {
        target if as_json => output::json(&json!({ "abandoned": target.is_some(), "to": target })),
        Some(target) => output::data(&output::printable(&format!(
            "the move is abandoned, and the store can be served again; delete the unfinished copy in {target}"
        ))),
        None => output::data("the store is not being moved"),
    }
    Ok(())
}

/// Returns the configuration that will serve the target. The schema, the prefix and the timeouts stay as configured.
fn with_store_at(config: &Config, url: &str) -> Result<Config, StoreError> {
    let mut config = config.clone();
    let store = &mut config.store;
    match url.split_once(':').map(|(scheme, rest)| (scheme, rest.strip_prefix("//").unwrap_or(rest))) {
        Some(("sqlite", path)) if !matches!(path, "" | ":memory:") => {
            store.kind = StoreKind::Sqlite;
            store.path = path.into();
        }
        Some(("postgres" | "postgresql", _)) => {
            store.kind = StoreKind::Postgres;
            url.clone_into(&mut store.postgres.url.0);
        }
        Some(("redis" | "rediss" | "valkey" | "valkeys", _)) => {
            store.kind = StoreKind::Redis;
            url.clone_into(&mut store.redis.url.0);
        }
        // The value is not repeated, because it may hold a password.
        _ => return Err(StoreError::refused("--to must be sqlite:PATH, or a postgres://, redis:// or rediss:// URL.")),
    }
    Ok(config)
}

/// Returns a callback that prints each new phase, and the progress within a phase every `REPORT_EVERY`.
fn progress_printer(partitions: usize) -> impl FnMut(Progress) {
    let clock = SystemClock::default();
    let mut printed = None;
    move |progress| {
        let now = clock.monotonic();
        let phase = discriminant(&progress);
        if printed.is_some_and(|(last_phase, at)| last_phase == phase && now < at + REPORT_EVERY) {
            return;
        }
        printed = Some((phase, now));

        let so_far = |counts: Counts| format!("{} of {partitions} partitions, {}", counts.partitions, totals(counts));
        output::note(&match progress {
            Progress::Checked => "checked both stores".to_owned(),
            Progress::Frozen => "closed the source to servers and submits".to_owned(),
            Progress::Created => "prepared the target".to_owned(),
            Progress::Copying(counts) => format!("copying: {}", so_far(counts)),
            Progress::Verifying(counts) => format!("verifying: {}", so_far(counts)),
            Progress::Verified => "verified the copy".to_owned(),
            Progress::Retired => "retired the source".to_owned(),
            Progress::WaitingForReplicas => "waiting for replicas".to_owned(),
        });
    }
}

fn totals(Counts { executions, records, events, .. }: Counts) -> String {
    format!("{executions} executions, {records} other records and {events} events")
}

/// Tells the operator how to go on if a failure has left the source marked.
async fn explain_state(source: &dyn Transfer) {
    match source.mark().await {
        Ok(Some(mark)) if mark.stage == Stage::Frozen => output::note(
            "the move is unfinished, so no server can start on the source store; run this command again to finish the \
             move, or run `leasehold migrate --abandon` to keep using the source store",
        ),
        Ok(Some(mark)) if mark.stage == Stage::Retired => output::note(&output::printable(&format!(
            "the source is retired, so no server can start on that store; if the move to {} has not finished, run \
             this command again",
            mark.peer
        ))),
        Ok(_) => {}
        Err(error) => output::note(&output::printable(&format!("the state of the source is unknown: {error}"))),
    }
}

fn print_result(from: &str, to: &str, moved: Option<Counts>, as_json: bool) {
    if as_json {
        let counts = |of: Counts| json!({ "executions": of.executions, "records": of.records, "events": of.events });
        return output::json(&json!({ "from": from, "to": to, "moved": moved.map(counts) }));
    }
    output::data(&output::printable(&match moved {
        Some(counts) => format!("moved {} to {to}", totals(counts)),
        None => format!("the store was already moved to {to}"),
    }));
}

fn print_next_steps(source: StoreKind, target: StoreKind) {
    let settings = match target {
        StoreKind::Postgres => "\"postgres\", point store.postgres.url",
        StoreKind::Redis => "\"redis\", point store.redis.url",
        StoreKind::Sqlite | StoreKind::Memory => "\"sqlite\", point store.path",
    };
    let unset = if source == target || source == StoreKind::Sqlite { "" } else { " remove the old store's URL," };
    output::note(&format!("next, set store.kind to {settings} at the new store,{unset} and start the server"));
    if source != StoreKind::Redis {
        output::note("your own tables stay in the old database: `transact` still works there, but `within` now fails");
    }
}
