//! Creates or upgrades the schema when a node starts, and checks the store's partition counts.
//!
//! The counts are part of every id, so a store must never be used with other ones.

use crate::SqliteBackend;
use crate::binds::Binds;
use crate::schema::{APPLICATION_ID, KIND, META, MIGRATIONS, counts_of, version_of};
use crate::writer::{Trip, Writer};
use crate::{inspect, mark};
use leasehold_backend::sql::{Column, corrupt};
use leasehold_backend::transfer::NewStore;
use leasehold_backend::{Obstacle, StoreError, StoreIdentity, StoreResult, upgrade};
use leasehold_core::partition::PartitionConfig;
use std::path::Path;
use uuid::Uuid;

/// Stores the id and the partition counts of a new store. The 8 is the format in which it is created.
const SET_UP: &str = "INSERT INTO meta \
    (only_row, store_id, flow_partitions, budget_partitions, quota_partitions, created_at, born_format) \
    VALUES (1, ?, ?, ?, ?, ?, 8)";

/// Sixteen random bytes of SQLite's own generator.
const RANDOM: &str = "SELECT randomblob(16)";

/// Brings the schema up to date and checks that the store belongs to this
/// configuration.
///
/// `new` is given if `leasehold migrate --to` is moving data into this store. It is used only if the store does not
/// exist yet.
pub(crate) async fn prepare(
    store: &SqliteBackend,
    config: &PartitionConfig,
    new: Option<NewStore<'_>>,
) -> StoreResult<StoreIdentity> {
    config.validate().map_err(|error| StoreError::refused(format!("The partition counts are invalid: {error}.")))?;

    let mut writer = store.writer().await?;
    let prepared = prepare_in(store, &mut writer, config, new).await;
    if prepared.is_err() {
        writer.roll_back().await;
    }
    drop(writer);

    // An upgrade takes the writer again for each of its steps.
    let (store_id, version) = prepared?;
    if version < MIGRATIONS.len() {
        upgrade::run(store, config, store.clock.as_ref()).await?;
    }

    let rows = store.read("SELECT born_format FROM meta".into(), Binds::default()).await?;
    let row = rows.first().ok_or_else(|| corrupt("meta", "store", "born_format", "it is missing"))?;
    let born_format = Column::of(row, "meta", &"store").index(0, "born_format")?.into();
    Ok(StoreIdentity { store_id, schema_version: MIGRATIONS.len() as u32, born_format })
}

/// Checks an existing store or creates a new one, in one transaction. Returns its id and schema version.
async fn prepare_in(
    store: &SqliteBackend,
    writer: &mut Writer,
    config: &PartitionConfig,
    new: Option<NewStore<'_>>,
) -> StoreResult<(Uuid, usize)> {
    writer.run_plain("BEGIN IMMEDIATE").await?;
    let mut version = schema_version(writer, store.path_text()).await?;
    let existing_id = match version {
        0 => None,
        _ => meta(writer, config, store.path_text()).await?,
    };

    // An empty file gets all migrations now. An older store is upgraded by the caller.
    if version == 0 {
        version = MIGRATIONS.len();
        apply(writer, 0, version).await?;
    }
    let mut store_id = match existing_id {
        Some(store_id) => store_id,
        None => set_up(store, writer, config).await?,
    };
    if let Some(new) = new.filter(|_| existing_id.is_none()) {
        mark::adopt(writer, new).await?;
        store_id = new.identity.store_id;
    }

    writer.run_plain("COMMIT").await?;
    Ok((store_id, version))
}

/// Applies the missing migrations up to a version, in one transaction.
pub(crate) async fn migrate_to(store: &SqliteBackend, version: usize) -> StoreResult<()> {
    let mut writer = store.writer().await?;
    writer.run_plain("BEGIN IMMEDIATE").await?;
    let from = schema_version(&mut writer, store.path_text()).await;
    if from.is_err() {
        writer.roll_back().await;
    }
    apply(&mut writer, from?, version).await?;
    writer.run_plain("COMMIT").await.map(drop)
}

/// Runs the migrations that lead from the version `from` to `to`, and records each version in the file's header. The
/// caller has opened a transaction.
async fn apply(writer: &mut Writer, from: usize, to: usize) -> StoreResult<()> {
    for (index, migration) in MIGRATIONS.iter().enumerate().take(to).skip(from) {
        writer.run_plain(migration).await?;
        let sql = format!("PRAGMA user_version = {}; PRAGMA application_id = {APPLICATION_ID}", index + 1);
        writer.run(Trip::new(sql, Binds::default())).await?;
    }
    Ok(())
}

/// Reads the schema's version, which is 0 for an empty file. Fails for another program's file and for a newer schema.
async fn schema_version(writer: &mut Writer, path: &str) -> StoreResult<usize> {
    let answers = writer.run_plain(KIND).await?;
    let Some(row) = answers.first().and_then(|answer| answer.rows.first()) else {
        return Err(corrupt("pragma", path, "user_version", "the query returned no rows"));
    };
    let Some(version) = version_of(&Column::of(row, "pragma", &"kind"))? else {
        return Err(inspect::foreign(Path::new(path)).into());
    };
    if version > MIGRATIONS.len() {
        return Err(Obstacle::newer_schema(path, version as u32, MIGRATIONS.len() as u32).into());
    }
    Ok(version)
}

/// Checks the partition counts. Returns the store's id, or `None` if it has none yet.
async fn meta(writer: &mut Writer, config: &PartitionConfig, path: &str) -> StoreResult<Option<Uuid>> {
    let answers = writer.run_plain(META).await?;
    let Some(row) = answers.first().and_then(|answer| answer.rows.first()) else { return Ok(None) };
    let column = Column::of(row, "meta", &"store");
    let stored = counts_of(&column)?;
    if stored != *config {
        return Err(Obstacle::other_partitions(path, stored, *config, "file").into());
    }
    column.uuid(0, "store_id").map(Some)
}

/// Writes the `meta` row, and returns the new random id.
async fn set_up(store: &SqliteBackend, writer: &mut Writer, config: &PartitionConfig) -> StoreResult<Uuid> {
    let answers = writer.run_plain(RANDOM).await?;
    let Some(row) = answers.first().and_then(|answer| answer.rows.first()) else {
        return Err(corrupt("meta", "store", "store_id", "no random bytes"));
    };
    let random = Column::of(row, "meta", &"store").uuid(0, "store_id")?;
    let store_id = uuid::Builder::from_random_bytes(random.into_bytes()).into_uuid();
    let binds = Binds::of(&[
        &store_id,
        &i64::from(config.num_flow_partitions),
        &i64::from(config.num_budget_partitions),
        &i64::from(config.num_quota_partitions),
        &store.time().0,
    ]);
    writer.run(Trip::new(SET_UP, binds)).await?;
    Ok(store_id)
}
