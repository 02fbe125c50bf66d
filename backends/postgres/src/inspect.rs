//! Inspects a server and the store's schema.
//!
//! `look` gives `prepare` the facts that decide whether a node may start. [`inspect`] gathers the same facts and more
//! into a [`Report`] for operators, in a read-only transaction.
//!
//! Two things are called a mark here. The constant `MARK` is the comment on a schema that identifies it as a store. The
//! type `Mark` keeps nodes away while `leasehold migrate --to` moves the data to another store.
//!
//! An old store is upgraded by converting its records. A more recent one needs only a *switch* of its format, which
//! locks older releases out. In SQL texts, `@name` is a table in the store's schema.

use crate::address::without_password;
use crate::binds::Binds;
use crate::connection::Purpose;
use crate::ownership;
use crate::pool::Transaction;
use crate::schema::{MARK, MIGRATIONS, UNCONVERTED, WITH_KEPT, WITH_LEASES, format_of};
use crate::{PostgresBackend, PostgresOptions, indexes, mark, triggers};
use leasehold_backend::sql::{Column, corrupt};
use leasehold_backend::transfer::Mark;
use leasehold_backend::upgrade::Remaining;
use leasehold_backend::{Clock as _, ClockReading, Holdings, Lifecycle as _, Obstacle, StoreResult, SystemClock};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The oldest supported server, as a `server_version_num`.
const SERVER_VERSION_MIN: i32 = 140_000;

/// Reads the server's version and durability settings, the schema's existence, mark and object count, and the encoding.
const FACTS: &str = "SELECT current_setting('server_version_num')::int4, current_setting('server_version'), \
    pg_is_in_recovery() OR current_setting('transaction_read_only')::bool, \
    current_setting('fsync')::bool, current_setting('full_page_writes')::bool, \
    current_setting('synchronous_commit'), floor(extract(epoch FROM clock_timestamp()) * 1000)::int8, \
    n.oid IS NOT NULL, coalesce(obj_description(n.oid, 'pg_namespace'), ''), \
    (SELECT count(*) FROM pg_class AS c WHERE c.relnamespace = n.oid), current_setting('server_encoding') \
    FROM (SELECT ?::text AS name) AS v LEFT JOIN pg_namespace AS n ON n.nspname = v.name";

/// The schema's version.
pub(crate) const VERSION: &str = "SELECT coalesce(max(version), 0) FROM @migrations";

/// Reads the oldest schema version that a release must know to use this store. A migration can name that version in
/// `oldest_program`. If it does not, a release must know the migration itself.
const OLDEST_PROGRAM: &str = "SELECT max(coalesce(oldest_program, version)) FROM @migrations";

/// Reads the store's id and partition counts.
const META: &str = "SELECT store_id, flow_partitions, budget_partitions, quota_partitions FROM @meta";

/// An upgrade alters `nodes` before `migrations`. A reader of both must lock them in that order, or they deadlock.
const LOCK_NODES: &str = "LOCK TABLE @nodes IN ACCESS SHARE MODE";

/// Counts the partitions of each owner.
const HELD: &str = "SELECT owner, count(*) FROM @partitions GROUP BY owner";

/// The properties that a server reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Its version, as it writes it.
    pub version: String,
    /// Its version as a number, such as 150018.
    pub version_number: i32,
    /// True if the server accepts no writes.
    pub read_only: bool,
    /// True if the server flushes writes to disk.
    pub fsync: bool,
    /// True if the server can recover a partly written page.
    pub full_page_writes: bool,
    /// The setting that determines what a commit waits for.
    pub synchronous_commit: String,
    /// The encoding of the database, such as `UTF8`.
    pub encoding: String,
    /// Its clock.
    pub time: TimestampMs,
}

impl Server {
    /// Returns the reason why the engine must not run on this server, if there is one.
    pub fn obstacle(&self) -> Option<Obstacle> {
        if self.version_number < SERVER_VERSION_MIN {
            return Some(Obstacle::new(
                format!("The PostgreSQL server has version {}, but Leasehold needs 14 or newer", self.version),
                "Upgrade the server, or use another one",
            ));
        }
        if self.read_only {
            return Some(Obstacle::new(
                "The PostgreSQL server does not accept writes: it is a standby, or the role or the database is set \
                 to read only",
                "Point the store's URL at the primary, or turn default_transaction_read_only off",
            ));
        }
        None
    }

    /// Describes an encoding that cannot store all text. `SQL_ASCII` stores any bytes.
    pub fn encoding_risk(&self) -> Option<Obstacle> {
        (!["UTF8", "SQL_ASCII"].contains(&self.encoding.as_str())).then(|| {
            Obstacle::new(
                format!("The database has the encoding {}, so it cannot store every name and key", self.encoding),
                "Use a database with the encoding UTF8",
            )
        })
    }

    /// Returns the settings under which a crash loses acknowledged commits, the worst first.
    pub fn risks(&self) -> Vec<Obstacle> {
        let settings = [
            (
                self.fsync,
                "fsync is off: after a power failure the whole database may be unreadable",
                "set fsync = on in postgresql.conf and reload the server",
            ),
            (
                self.full_page_writes,
                "full_page_writes is off: a power failure can leave a partly written page corrupt",
                "set full_page_writes = on, unless the file system writes pages atomically",
            ),
            (
                self.synchronous_commit != "off",
                "synchronous_commit is off: a crash can lose the most recent acknowledged commits",
                "set synchronous_commit = on for the server, the database and the role",
            ),
        ];
        settings.into_iter().filter(|(on, ..)| !on).map(|(_, what, mend)| Obstacle::new(what, mend)).collect()
    }
}

/// The contents of the store's schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contents {
    /// There is no such schema.
    Missing,
    /// The schema exists and is empty.
    Empty,
    /// The schema contains objects of another program.
    Foreign,
    /// A store of a newer version that does not admit this program.
    Newer(u32),
    /// A store.
    Store {
        /// The schema's version.
        version: u32,
        /// The store's identity.
        store_id: Uuid,
        /// The partition counts that the store was created with.
        partitions: PartitionConfig,
    },
}

impl Contents {
    /// Returns the version of a store that this program knows.
    pub(crate) const fn version(&self) -> Option<u32> {
        if let Self::Store { version, .. } = self { Some(*version) } else { None }
    }

    /// Returns the reason why the engine must not use this schema with these partition counts, if there is one.
    pub fn obstacle(&self, schema: &str, config: &PartitionConfig) -> Option<Obstacle> {
        let place = format!("The schema {schema}");
        match self {
            Self::Foreign => Some(Obstacle::new(
                format!("{place} of the database contains objects of another program"),
                "Give Leasehold its own schema with the store option `schema`",
            )),
            Self::Newer(version) => Some(Obstacle::newer_schema(place, *version, MIGRATIONS.len() as u32)),
            Self::Store { partitions, .. } if partitions != config => {
                Some(Obstacle::other_partitions(place, *partitions, *config, "schema"))
            }
            Self::Missing | Self::Empty | Self::Store { .. } => None,
        }
    }
}

/// The result of inspecting a server and the store's schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The server's URL without its password.
    pub url: String,
    /// The store's schema.
    pub schema: String,
    /// The server.
    pub server: Server,
    /// The contents of the schema.
    pub contents: Contents,
    /// The triggers that are missing, disabled or outdated. [`restore_triggers`](crate::restore_triggers) fixes them.
    pub broken_triggers: Vec<&'static str>,
    /// The indexes that are missing, each with the statement that creates it.
    pub missing_indexes: Vec<Obstacle>,
    /// The mark of a store that takes part in a move.
    pub mark: Option<Mark>,
    /// The remaining work, if the store has an older format.
    pub upgrade: Option<Remaining>,
    /// The newest schema version this program knows.
    pub known_version: u32,
    /// The server's time, compared with this machine's.
    pub clock: ClockReading,
    /// The nodes and their partitions, or `None` if there is no store.
    pub holdings: Option<Holdings>,
}

impl Report {
    /// Returns the first reason why the engine must not run here with these partition counts, if there is one.
    pub fn obstacle(&self, config: &PartitionConfig) -> Option<Obstacle> {
        self.server
            .obstacle()
            .or_else(|| self.contents.obstacle(&self.schema, config))
            .or_else(|| self.mark.as_ref().map(Mark::obstacle))
    }

    /// Returns the reason why the engine must not run until the triggers are restored, if there is one.
    pub fn trigger_obstacle(&self) -> Option<Obstacle> {
        triggers::obstacle(&self.schema, &self.broken_triggers)
    }

    /// Returns true if the store needs no conversion, and only the switch of its format remains.
    pub fn awaits_switch(&self) -> bool {
        self.pending_switch().is_some()
    }

    /// Returns the present format and the remaining work of a store that [awaits its switch](Self::awaits_switch).
    pub fn pending_switch(&self) -> Option<(u32, &Remaining)> {
        // Schemas from `WITH_LEASES` on need no conversion.
        let Contents::Store { version: version @ WITH_LEASES.., .. } = self.contents else { return None };
        Some((format_of(version.cast_signed()), self.upgrade.as_ref()?))
    }
}

/// Looks at a server and at the store's schema. Nothing is made or changed.
///
/// # Errors
///
/// Those of [`PostgresBackend::open`], and the server's answer to a role that may not read.
pub async fn inspect(options: PostgresOptions) -> StoreResult<Report> {
    let url = without_password(&options.url);
    let store = PostgresBackend::open_to(Purpose::Inspect, options).await?;
    let report = report(&store, url).await;
    store.close().await;
    report
}

/// Gathers the whole report in one transaction.
async fn report(store: &PostgresBackend, url: String) -> StoreResult<Report> {
    let mut transaction = store.ownership_transaction().await?;
    let clock = SystemClock::default();
    let before = clock.now();
    let (server, found) = look_at_server(store, &mut transaction).await?;
    let clock = ClockReading { before, store: server.time, after: clock.now() };

    // This comes after the first query, which would otherwise report the server as read-only.
    transaction.run_plain("SET TRANSACTION READ ONLY").await?;
    if found.marked {
        transaction.run_plain(&store.texts().get(LOCK_NODES)).await?;
    }

    let contents = look_inside(store, &mut transaction, found).await?;
    let holdings = match &contents {
        Contents::Store { version, partitions, .. } => {
            Some(holdings(store, &mut transaction, *version, *partitions).await?)
        }
        _ => None,
    };
    let upgrade = match contents {
        Contents::Store { version, .. } if (version as usize) < MIGRATIONS.len() => {
            Some(remaining(store, &mut transaction, version, server.time).await?)
        }
        _ => None,
    };
    let broken_triggers = triggers::broken(store, &mut transaction, contents.version()).await?;
    let missing_indexes = indexes::missing(store, &mut transaction, contents.version()).await?;
    let mark = mark::read_mark(store, &mut transaction).await?;
    transaction.commit().await?;

    let schema = store.texts().schema().to_owned();
    let known_version = MIGRATIONS.len() as u32;
    Ok(Report {
        url,
        schema,
        server,
        contents,
        broken_triggers,
        missing_indexes,
        mark,
        upgrade,
        known_version,
        clock,
        holdings,
    })
}

/// Returns the server and the contents of the store's schema.
///
/// # Errors
///
/// `Refused` when the engine must not run here with these partition counts.
pub(crate) async fn look(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    config: &PartitionConfig,
) -> StoreResult<(Server, Contents)> {
    let (server, found) = look_at_server(store, transaction).await?;
    if let Some(obstacle) = server.obstacle() {
        return Err(obstacle.into());
    }
    let contents = look_inside(store, transaction, found).await?;
    match contents.obstacle(store.texts().schema(), config) {
        Some(obstacle) => Err(obstacle.into()),
        None => Ok((server, contents)),
    }
}

/// The catalogue's data about the schema.
struct SchemaFacts {
    exists: bool,
    /// True if the schema's comment identifies it as a Leasehold store.
    marked: bool,
    /// The number of tables, indexes and other relations in the schema.
    objects: i64,
}

/// Reads the server's settings, and the catalogue's facts about the schema.
async fn look_at_server(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
) -> StoreResult<(Server, SchemaFacts)> {
    let schema = store.texts().schema();
    let binds = Binds::of(&[&schema]);
    let rows = transaction.run(store.texts().get(FACTS), binds).await?;
    let Some(row) = rows.first() else { return Err(corrupt("server", schema, "kind", "the query returned no rows")) };
    let column = Column::of(row, "server", &schema);
    let server = Server {
        version_number: column.small_int(0, "server_version_num")?,
        version: column.text(1, "server_version")?.to_owned(),
        read_only: column.bool(2, "read_only")?,
        fsync: column.bool(3, "fsync")?,
        full_page_writes: column.bool(4, "full_page_writes")?,
        synchronous_commit: column.text(5, "synchronous_commit")?.to_owned(),
        encoding: column.text(10, "server_encoding")?.to_owned(),
        time: TimestampMs(column.int(6, "time")?),
    };
    let found = SchemaFacts {
        exists: column.bool(7, "exists")?,
        marked: column.text(8, "comment")? == MARK,
        objects: column.int(9, "things")?,
    };
    Ok((server, found))
}

/// Determines what the schema contains. It reads the store's tables only if the schema is marked as a store.
async fn look_inside(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    found: SchemaFacts,
) -> StoreResult<Contents> {
    if !found.marked {
        return Ok(match found {
            SchemaFacts { objects: 1.., .. } => Contents::Foreign,
            SchemaFacts { exists: true, .. } => Contents::Empty,
            SchemaFacts { exists: false, .. } => Contents::Missing,
        });
    }
    let schema = store.texts().schema();
    let version = version(store, transaction).await?;
    if version as usize > MIGRATIONS.len() && !admits_this_program(store, transaction).await? {
        return Ok(Contents::Newer(version));
    }
    let rows = transaction.run(store.texts().get(META), Binds::default()).await?;

    let Some(row) = rows.first() else { return Err(corrupt("meta", schema, "store_id", "it is missing")) };
    let column = Column::of(row, "meta", &"store");
    Ok(Contents::Store {
        version,
        store_id: column.uuid(0, "store_id")?,
        partitions: PartitionConfig {
            num_flow_partitions: column.index(1, "flow_partitions")?,
            num_budget_partitions: column.index(2, "budget_partitions")?,
            num_quota_partitions: column.index(3, "quota_partitions")?,
        },
    })
}

/// Returns true if a newer schema declares, in the column `oldest_program`, that this release may still use it.
async fn admits_this_program(store: &PostgresBackend, transaction: &mut Transaction<'_>) -> StoreResult<bool> {
    let rows = transaction.run(store.texts().get(OLDEST_PROGRAM), Binds::default()).await?;
    let Some(row) = rows.first() else { return Ok(false) };
    Ok(Column::of(row, "migrations", &"newest").small_int(0, "oldest_program")? <= MIGRATIONS.len() as i32)
}

/// Reads the schema's version.
pub(crate) async fn version(store: &PostgresBackend, transaction: &mut Transaction<'_>) -> StoreResult<u32> {
    let schema = store.texts().schema();
    let rows = transaction.run(store.texts().get(VERSION), Binds::default()).await?;
    let Some(row) = rows.first() else {
        return Err(corrupt("migrations", schema, "version", "the query returned no rows"));
    };
    let version = Column::of(row, "migrations", &schema).small_int(0, "version")?;
    u32::try_from(version).map_err(|error| corrupt("migrations", schema, "version", error))
}

/// Returns what an upgrade must still wait for or convert: live older nodes, and partitions with records of format 1.
async fn remaining(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    version: u32,
    now: TimestampMs,
) -> StoreResult<Remaining> {
    let nodes = match version {
        WITH_LEASES.. => ownership::of_older_programs(store, transaction).await?,
        _ => ownership::nodes_in(store, transaction, version).await?,
    };
    let mut remaining = Remaining { nodes, partitions: 0 };
    remaining.nodes.retain(|row| row.lives_at(now));
    if (WITH_KEPT..WITH_LEASES).contains(&version) {
        remaining.partitions = transaction.run(store.texts().get(UNCONVERTED), Binds::default()).await?.len();
    }
    Ok(remaining)
}

/// Reads the nodes, and counts the partitions that each owns.
async fn holdings(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    version: u32,
    config: PartitionConfig,
) -> StoreResult<Holdings> {
    let nodes = ownership::nodes_in(store, transaction, version).await?;
    let rows = transaction.run(store.texts().get(HELD), Binds::default()).await?;
    let mut held = BTreeMap::new();
    for row in &rows {
        let owner = NodeId::from_uuid(Column::of(row, "partitions", &"?").uuid(0, "owner")?);
        let column = Column::of(row, "partitions", &owner);
        let count = u32::try_from(column.count(1, "count")?).map_err(|error| column.corrupt("count", error))?;
        held.insert(owner, count);
    }
    let free = (config.all().count() as u32).saturating_sub(held.values().sum());
    Ok(Holdings { nodes, held, free })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(version: &str, version_number: i32) -> Server {
        Server {
            version: version.to_owned(),
            version_number,
            read_only: false,
            fsync: true,
            full_page_writes: true,
            synchronous_commit: "on".to_owned(),
            encoding: "UTF8".to_owned(),
            time: TimestampMs(0),
        }
    }

    #[test]
    fn a_server_before_14_is_too_old() {
        for (version, number) in [("13.14", 130_014), ("9.6.24", 90_624), ("13.99", 130_099)] {
            let obstacle = server(version, number).obstacle().unwrap();
            assert!(obstacle.what.contains(&format!("version {version}, but Leasehold needs 14")), "{obstacle}");
        }
        for (version, number) in [("14.0", 140_000), ("15.18", 150_018), ("18.1", 180_001)] {
            assert_eq!(server(version, number).obstacle(), None);
        }
    }

    #[test]
    fn what_the_engine_must_not_run_on_is_told() {
        let config = PartitionConfig::default();
        let store = |version| Contents::Store { version, store_id: Uuid::nil(), partitions: config };
        for contents in [Contents::Missing, Contents::Empty, store(1), store(2)] {
            assert_eq!(contents.obstacle("s", &config), None, "{contents:?}");
        }
        let other = PartitionConfig { num_quota_partitions: 1, ..config };
        for (contents, asked, told) in [
            (Contents::Foreign, config, "another program"),
            (Contents::Newer(99), config, "schema version 99"),
            (store(1), other, "32/1"),
        ] {
            let told_of = contents.obstacle("s", &asked).unwrap();
            assert!(told_of.what.starts_with("The schema s ") && told_of.what.contains(told), "{told_of}");
        }
    }
}
