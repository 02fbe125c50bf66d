//! `leasehold migrate`: brings the configured store up to date, or prints the steps that it would take.
//!
//! The command first inspects the store without changing it, which gives the plan that it prints. It then makes the
//! same calls as a starting node outside a cluster.
//!
//! In the output of `--dry-run --json`, the field `upgrade` contains `to_format`, `partitions` and `waits_for`, or is
//! `null` if there is nothing to do. On PostgreSQL, `triggers` lists the triggers that need restoring.
//!
//! # The format upgrade
//!
//! The upgrade is atomic. So the command can be killed or run several times at once. On PostgreSQL it is one short
//! transaction, and does not wait for `pg_dump`. On SQLite, stop the server before `--dry-run`.
//!
//! The upgrade waits indefinitely for a running older node, and until the lease of a killed one has expired. An older
//! version that starts afterwards exits with both schema versions. One that resumes after a freeze logs
//! `this_store_needs_a_newer_program` on PostgreSQL, or `WRONGTYPE` on Redis, and must be stopped. If a database
//! failover loses the upgrade, a node that has seen the new format upgrades the store again before it serves.
//!
//! # Stores from before 0.1.0
//!
//! The records of formats 1 and 2 must be converted, which can take a long time.
//! Events that were stored in these formats have no namespace, lane, kind or tags. The
//! store keeps all finished executions and events until you set a retention rule.
//!
//! The log shows the progress, except while an index is being built. That can take up to six hours on PostgreSQL, and
//! SQLite sorts the index in memory. After a restart the conversion resumes, but builds an unfinished index from
//! scratch. So make sure that a health check does not restart the node. The `startupProbe` in
//! `deploy/kubernetes.yaml` allows one day.
//!
//! | Event | Result |
//! |---|---|
//! | `pg_dump` is running | The conversion waits for it |
//! | A record cannot be read | It is logged and skipped, and is then reported as not found |
//! | A Redis failover loses a partition's upgrade | Nodes take no partitions until `leasehold migrate` has run again |
//! | A Redis partition is marked `broken` | It is skipped. Repair it, remove the mark and run `leasehold migrate` |
//! | Redis reaches `maxmemory` | The conversion exceeds that limit, which matters only for loading the Lua library |
//!
//! On PostgreSQL the role must own the tables. On Redis the user needs `HSCAN`, and from format 3 on also `XTRIM`,
//! `XREVRANGE`, `ZREVRANGEBYLEX` and `ZSCORE`. An erasure also needs `XDEL`.
//!
//! PostgreSQL schema 9 moves the nodes' leases to a separate table. If your role does not own the schema, grant it
//! privileges on the tables `leases` and `settings`.

mod to;

use crate::config::{Config, ConfigError, StoreKind};
use crate::doctor;
use crate::options::{NoAddress, partitions, postgres_options, redis_options, sqlite_options};
use leasehold::{PostgresOptions, RedisOptions, SqliteOptions};
use leasehold_actors::cluster::NodeInfo;
use leasehold_backend::transfer::{Mark, Transfer};
use leasehold_backend::upgrade::{self, FORMAT, Remaining};
use leasehold_backend::{Backend, NodeRow, Obstacle, StoreError, StoreResult, SystemClock};
use leasehold_cli::doctor::Finding;
use leasehold_cli::{MigrateArgs, output};
use leasehold_core::partition::PartitionConfig;
use leasehold_postgres::{PostgresBackend, inspect as postgres};
use leasehold_redis::{RedisBackend, inspect as redis};
use leasehold_sqlite::{FileKind, FileReport, SqliteBackend};
use serde_json::{Value, json};
use std::process::ExitCode;
use std::sync::Arc;
use thiserror::Error;

/// Why a store is not brought up to date.
#[derive(Debug, Error)]
enum MigrateError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    NoAddress(#[from] NoAddress),
    #[error("{}", crate::doctor::cause(.0))]
    Store(#[from] StoreError),
    #[error("{0}")]
    Setting(String),
}

/// The result of inspecting a store: the changes that it needs, and anything that prevents them.
#[derive(Default)]
struct Plan {
    /// Describes the store, without a password.
    name: String,
    /// The last step is about the store itself.
    steps: Vec<Step>,
    /// The triggers of PostgreSQL to create anew.
    triggers: Vec<&'static str>,
    upgrade: Option<Remaining>,
    obstacle: Option<Obstacle>,
    /// Set if the database cannot hold all the text of another store.
    encoding_risk: Option<Obstacle>,
    /// The findings of `doctor` about the loss of commits in a crash.
    durability: Vec<Finding>,
    /// Set if the store takes part in a move by `--to`. Unlike an `obstacle`, this does not keep that move from
    /// continuing.
    mark: Option<Mark>,
}

/// The version change of one part of a store: its schema, its keys or a Redis function library.
#[derive(Debug, PartialEq, Eq)]
struct Step {
    what: String,
    /// None where it does not exist yet.
    from: Option<u32>,
    to: u32,
}

impl Step {
    fn changes(&self) -> bool {
        self.from != Some(self.to)
    }

    fn describe(&self, dry_run: bool) -> String {
        let Self { what, from, to } = self;
        let done = if dry_run { "would be" } else { "was" };
        match from {
            None => format!("{what}: {done} set up with version {to}"),
            Some(from) if from == to => format!("{what}: version {to}, up to date"),
            Some(from) => format!("{what}: {done} upgraded from version {from} to {to}"),
        }
    }

    fn json(&self) -> Value {
        json!({ "what": self.what, "from": self.from, "to": self.to, "changes": self.changes() })
    }
}

/// Brings the configured store up to date, or moves it.
pub async fn run(args: MigrateArgs) -> ExitCode {
    match Box::pin(dispatch(&args)).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            for line in format!("error: {error}").lines() {
                output::note(&output::printable(line));
            }
            ExitCode::FAILURE
        }
    }
}

async fn dispatch(args: &MigrateArgs) -> Result<(), MigrateError> {
    let config = Config::load(args.config.as_deref(), std::env::vars_os())?;
    if let Some(url) = &args.to {
        return to::run(&config, url, args.json).await;
    }
    if args.abandon {
        return to::abandon(&config, args.json).await;
    }

    crate::options::check(&config).map_err(MigrateError::Setting)?;
    print_plan(args, &migrate(args, &config).await?);
    Ok(())
}

/// Prints what was done, or with `--dry-run` what would be done.
fn print_plan(args: &MigrateArgs, Plan { steps, triggers, upgrade, .. }: &Plan) {
    if args.json {
        let steps: Vec<Value> = steps.iter().map(Step::json).collect();
        let upgrade = upgrade.as_ref().map(|Remaining { partitions, nodes }| {
            let nodes: Vec<_> = nodes.iter().map(|row| row.node.to_string()).collect();
            json!({ "to_format": FORMAT, "partitions": partitions, "waits_for": nodes })
        });
        let mut told = json!({ "dry_run": args.dry_run, "steps": steps, "upgrade": upgrade });
        if !triggers.is_empty() {
            told["triggers"] = json!(triggers);
        }
        return output::json(&told);
    }
    if steps.is_empty() {
        return output::data("the store is in memory, so there is nothing to migrate");
    }

    for step in steps {
        output::data(&step.describe(args.dry_run));
    }
    let (were, was) = if args.dry_run { ("would be", "would be") } else { ("were", "was") };
    for trigger in triggers {
        output::data(&format!("the trigger {trigger} {was} restored"));
    }

    if let Some(Remaining { partitions, nodes }) = upgrade {
        if *partitions > 0 {
            output::data(&format!("partitions whose records {were} converted: {partitions}"));
        }
        for row in nodes.iter().filter(|_| args.dry_run) {
            output::data(&format!(
                "the upgrade would wait until node {}, which runs an older version, stops",
                row.node
            ));
        }
        output::data(&format!("the store {was} upgraded to format {FORMAT}, which older versions cannot use"));
    }
}

async fn migrate(args: &MigrateArgs, config: &Config) -> Result<Plan, MigrateError> {
    let counts = partitions(config);
    let Some(target) = Target::of(config)? else { return Ok(Plan::default()) };
    let if_in_use = "Stop that process first; a server also upgrades its SQLite file automatically when it starts";
    let plan = target.inspect(&counts, if_in_use).await?;
    if let Some(obstacle) = plan.obstacle.clone().or_else(|| plan.mark.as_ref().map(Mark::obstacle)) {
        return Err(StoreError::from(obstacle).into());
    }

    if !args.dry_run {
        if plan.upgrade.is_some() {
            // The upgrade reports its progress through the log.
            crate::log::init(&config.log).map_err(MigrateError::Setting)?;
        }
        if let Target::Postgres(options) = &target
            && !plan.triggers.is_empty()
        {
            leasehold_postgres::restore_triggers(options.clone(), &counts).await?;
        }

        let store = target.open().await?;
        let older = plan.upgrade.as_ref().map_or(&[][..], |upgrade| &upgrade.nodes);
        let updated = update(&*store, &counts, older).await;
        store.close().await;
        updated?;
    }
    Ok(plan)
}

/// Prepares the store and upgrades its format. It first prints the `older` nodes, for which the upgrade waits.
async fn update(store: &dyn Backend, counts: &PartitionConfig, older: &[NodeRow]) -> StoreResult<()> {
    store.prepare(counts).await?;
    if let Some(membership) = store.membership().filter(|_| !older.is_empty()) {
        let roster = membership.roster().await?;
        for member in roster.members.iter().filter(|member| older.iter().any(|row| row.node == member.row.node)) {
            let described = |info: NodeInfo| format!("{} at {}, version {}", info.label, info.address, info.version);
            let info = member.card.as_deref().and_then(NodeInfo::decode);
            output::note(&output::printable(&format!(
                "the upgrade to format {FORMAT} is waiting for node {} ({}), which runs an older version; stop that \
                 node",
                member.row.node,
                info.map_or_else(|| "outside the cluster".to_owned(), described)
            )));
        }
    }
    upgrade::switch(store, &SystemClock::default()).await
}

/// The settings of a persistent store.
enum Target {
    Sqlite(SqliteOptions),
    Postgres(PostgresOptions),
    Redis(RedisOptions),
}

impl Target {
    /// The configured one; none in memory.
    fn of(config: &Config) -> Result<Option<Self>, NoAddress> {
        Ok(match config.store.kind {
            StoreKind::Sqlite => Some(Self::Sqlite(sqlite_options(config))),
            StoreKind::Postgres => Some(Self::Postgres(postgres_options(config)?)),
            StoreKind::Redis => Some(Self::Redis(redis_options(config)?)),
            StoreKind::Memory => None,
        })
    }

    /// Returns the pending steps, and the obstacle that prevents them, if any.
    ///
    /// `if_in_use` is the advice for a SQLite file that another process has open.
    async fn inspect(&self, counts: &PartitionConfig, if_in_use: &str) -> StoreResult<Plan> {
        Ok(match self {
            Self::Sqlite(options) => {
                let mut report = leasehold_sqlite::inspect(&options.path).await?;
                Plan {
                    name: format!("the file {}", report.path.display()),
                    mark: report.mark.take(),
                    steps: vec![of_sqlite(&report)],
                    obstacle: report.obstacle(counts).or_else(|| in_use(&report, if_in_use)),
                    encoding_risk: None,
                    durability: Vec::new(),
                    triggers: Vec::new(),
                    upgrade: report.upgrade,
                }
            }

            Self::Postgres(options) => {
                let mut report = postgres::inspect(options.clone()).await?;
                Plan {
                    name: format!("the schema {} of {}", report.schema, report.url),
                    mark: report.mark.take(),
                    steps: vec![of_postgres(&report)],
                    obstacle: report.obstacle(counts),
                    encoding_risk: report.server.encoding_risk(),
                    durability: doctor::postgres::durability(&report.server),
                    triggers: report.broken_triggers,
                    upgrade: report.upgrade,
                }
            }

            Self::Redis(options) => {
                let mut report = redis::inspect(options.clone(), counts, false).await?;
                let persistence = |server| doctor::redis::persistence(server, report.durability);
                Plan {
                    name: format!("the prefix `{}:` at {}", report.prefix, report.addresses.join(", ")),
                    mark: report.mark.take(),
                    steps: of_redis(&report),
                    obstacle: report.obstacle(counts),
                    encoding_risk: None,
                    durability: report.servers.iter().map(persistence).collect(),
                    triggers: Vec::new(),
                    upgrade: report.upgrade,
                }
            }
        })
    }

    async fn open(self) -> StoreResult<Box<dyn Transfer>> {
        if matches!(&self, Self::Sqlite(options) if leasehold_sqlite::is_backup(&options.path)) {
            output::note(
                "warning: this store is a backup, so API keys revoked since the backup work again; see `leasehold \
                 api-key list`",
            );
        }
        Ok(match self {
            Self::Sqlite(options) => Box::new(SqliteBackend::open(options, Arc::new(SystemClock::default())).await?),
            Self::Postgres(options) => Box::new(PostgresBackend::open(options).await?),
            Self::Redis(options) => Box::new(RedisBackend::open(options).await?),
        })
    }
}

fn in_use(report: &FileReport, advice: &str) -> Option<Obstacle> {
    let owner = report.owner.as_ref()?;
    Some(Obstacle::new(format!("The database {} is in use ({owner})", report.path.display()), advice))
}

fn of_sqlite(report: &FileReport) -> Step {
    let from = match report.kind {
        FileKind::Store(version) => Some(version),
        FileKind::Missing | FileKind::Empty | FileKind::Foreign => None,
    };
    Step { what: format!("schema of {}", report.path.display()), from, to: report.known_version }
}

fn of_postgres(report: &postgres::Report) -> Step {
    let from = match report.contents {
        postgres::Contents::Store { version, .. } => Some(version),
        _ => None,
    };
    // A newer schema that this version may still use stays as it is.
    let to = report.known_version.max(from.unwrap_or_default());
    Step { what: format!("schema {} of {}", report.schema, report.url), from, to }
}

fn of_redis(report: &redis::Report) -> Vec<Step> {
    let from = match report.contents {
        redis::Contents::Store { version, .. } => Some(version),
        _ => None,
    };
    let what = format!("keys under `{}:` at {}", report.prefix, report.addresses.join(", "));
    let keys = Step { what, from, to: redis::SCHEMA_VERSION.max(from.unwrap_or_default()) };
    let libraries = report.functions.iter().map(|found| Step {
        what: format!("function library of {}", found.address),
        from: match found.own {
            redis::Own::Loaded => Some(found.known_version),
            // An older one stays where it is, for the programs that use it.
            _ => found.others.iter().copied().filter(|other| *other < found.known_version).max(),
        },
        to: found.known_version,
    });
    libraries.chain([keys]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_tells_from_where_to_where() {
        let step = |from| Step { what: "schema s".to_owned(), from, to: 2 };
        for (from, dry_run, told) in [
            (None, false, "schema s: was set up with version 2"),
            (None, true, "schema s: would be set up with version 2"),
            (Some(1), false, "schema s: was upgraded from version 1 to 2"),
            (Some(1), true, "schema s: would be upgraded from version 1 to 2"),
            (Some(2), false, "schema s: version 2, up to date"),
            (Some(2), true, "schema s: version 2, up to date"),
        ] {
            assert_eq!(step(from).describe(dry_run), told);
        }
    }
}
