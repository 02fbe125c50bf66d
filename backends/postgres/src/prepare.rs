//! Creates or upgrades the schema when a node starts, and checks the store's partition counts.
//!
//! The checks come before any write, so a wrong URL or an old binary cannot damage data. In SQL texts, `@name` is a
//! table in the store's schema.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::inspect::{self, Contents};
use crate::pool::Transaction;
use crate::schema::{MARK, MIGRATIONS, WITH_LEASES, format_of};
use crate::{mark, triggers};
use leasehold_backend::sql::{Column, corrupt};
use leasehold_backend::transfer::NewStore;
use leasehold_backend::{StoreError, StoreIdentity, StoreResult, SystemClock, upgrade};
use leasehold_core::partition::PartitionConfig;
use uuid::Uuid;

/// Lets one node at a time prepare a schema. The lock ends with the
/// transaction.
const LOCK_SCHEMA: &str = "SELECT pg_advisory_xact_lock(hashtextextended('leasehold prepares ' || ?::text, 0))";

/// Returns the schema version with which the store was created: the newest migration of the first transaction. Returns
/// 0 if an older `meta` row was restored into a new schema.
const BORN: &str = "SELECT coalesce(max(b.version), 0) \
    FROM @migrations AS a JOIN @migrations AS b USING (applied_at) \
    WHERE a.version = 1 AND floor(extract(epoch FROM applied_at) * 1000) <= (SELECT created_at FROM @meta)";

/// Records that a migration was applied.
const APPLIED: &str = "INSERT INTO @migrations (version) VALUES (?::int8::int4)";

/// Stores the partition counts and a random store id.
const SET_UP: &str = "INSERT INTO @meta \
    (only_row, store_id, flow_partitions, budget_partitions, quota_partitions, created_at) \
    VALUES (true, gen_random_uuid(), ?, ?, ?, floor(extract(epoch FROM clock_timestamp()) * 1000)::int8) \
    RETURNING store_id";

/// Brings the schema to a version that this program serves, and checks that the store belongs to this configuration.
///
/// `new` is given if `leasehold migrate --to` is moving data into this store. It is used only if the store does not
/// exist yet.
pub(crate) async fn prepare(
    store: &PostgresBackend,
    config: &PartitionConfig,
    new: Option<NewStore<'_>>,
) -> StoreResult<StoreIdentity> {
    config.validate().map_err(|error| StoreError::refused(format!("The partition counts are invalid: {error}.")))?;

    // Lock before inspecting, so that only one of several starting nodes creates the store.
    let mut transaction = store.ownership_transaction().await?;
    let binds = Binds::of(&[&store.texts().schema()]);
    transaction.run(store.texts().get(LOCK_SCHEMA), binds).await?;
    let (server, contents) = inspect::look(store, &mut transaction, config).await?;
    let broken = triggers::broken(store, &mut transaction, contents.version()).await?;
    if let Some(obstacle) = triggers::obstacle(store.texts().schema(), &broken) {
        return Err(obstacle.into());
    }

    // Create a new store with all migrations. An existing one is left as it is for now.
    if contents == Contents::Missing {
        create(store, &mut transaction).await?;
    }
    let (store_id, version) = match contents {
        Contents::Store { version, store_id, .. } => (store_id, version),
        _ => {
            for (index, migration) in MIGRATIONS.iter().enumerate() {
                apply(store, &mut transaction, index, migration).await?;
            }
            let mut store_id = set_up(store, &mut transaction, config).await?;
            if let Some(new) = new {
                mark::adopt(store, &mut transaction, new).await?;
                store_id = new.identity.store_id;
            }
            (store_id, MIGRATIONS.len() as u32)
        }
    };
    let born_format = born_format(store, &mut transaction).await?;
    transaction.commit().await?;

    for risk in server.risks().into_iter().chain(store.pools.dialer.address.risk()) {
        tracing::warn!(remedy = risk.mend, "{}", risk.what);
    }

    // Only the oldest schemas have records to convert. Later ones can be served as they are, until their format is
    // switched (see `switch.rs`). The conversion uses its own transactions on the same connection, so it must follow
    // the commit.
    if version < WITH_LEASES {
        upgrade::run(store, config, &SystemClock::default()).await?;
    }
    Ok(StoreIdentity { store_id, schema_version: version.max(WITH_LEASES), born_format })
}

/// Reads the format in which the store was created.
async fn born_format(store: &PostgresBackend, transaction: &mut Transaction<'_>) -> StoreResult<u32> {
    let rows = transaction.run(store.texts().get(BORN), Binds::default()).await?;
    let Some(row) = rows.first() else {
        return Err(corrupt("migrations", "first", "version", "the query returned no rows"));
    };
    Column::of(row, "migrations", &"first").small_int(0, "version").map(format_of)
}

/// Creates the empty schema.
async fn create(store: &PostgresBackend, transaction: &mut Transaction<'_>) -> StoreResult<()> {
    let schema = store.texts().schema();
    let create = format!("CREATE SCHEMA \"{schema}\"");
    transaction.run_plain(&create).await.map(drop).map_err(|error| not_allowed(error, schema))
}

/// Runs and records a migration. Migrations do not name the schema, so this sets the search path for the transaction.
pub(crate) async fn apply(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    index: usize,
    migration: &str,
) -> StoreResult<()> {
    let schema = store.texts().schema();
    let path = format!("SET LOCAL search_path TO \"{schema}\"; COMMENT ON SCHEMA \"{schema}\" IS '{MARK}'");
    transaction.run_plain(&path).await.map_err(|error| not_allowed(error, schema))?;
    transaction.run_plain(migration).await.map_err(|error| not_allowed(error, schema))?;
    let binds = Binds::of(&[&(index as i64 + 1)]);
    transaction.run(store.texts().get(APPLIED), binds).await.map(drop)
}

/// Explains a permanent failure, whose likely cause is a missing privilege.
fn not_allowed(error: StoreError, schema: &str) -> StoreError {
    match error {
        StoreError::Permanent { message } => StoreError::refused(format!(
            "The schema {schema} cannot be set up or upgraded: {message}. To upgrade a store, run `leasehold migrate` \
             with a role that owns the schema and its tables. For a new store, let the role create the schema (CREATE \
             on the database), or create it beforehand and make the role its owner."
        )),
        other => other,
    }
}

/// Writes the `meta` row of a new store, and returns its random id.
async fn set_up(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    config: &PartitionConfig,
) -> StoreResult<Uuid> {
    let binds = Binds::of(&[
        &i32::from(config.num_flow_partitions),
        &i32::from(config.num_budget_partitions),
        &i32::from(config.num_quota_partitions),
    ]);
    let rows = transaction.run(store.texts().get(SET_UP), binds).await?;
    let Some(row) = rows.first() else {
        return Err(corrupt("meta", "store", "store_id", "the query returned no rows"));
    };
    Column::of(row, "meta", &"store").uuid(0, "store_id")
}
