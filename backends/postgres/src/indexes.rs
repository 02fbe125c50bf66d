//! Finds the indexes that a schema lacks. Without them the store is still correct, but its scans read whole tables.
//!
//! An index can be dropped by hand, or left invalid by a failed build. The expected indexes are parsed from the text of
//! the migrations, so that there is no second list to maintain.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::pool::Transaction;
use crate::schema::MIGRATIONS;
use leasehold_backend::sql::Column;
use leasehold_backend::{Obstacle, StoreResult};

/// Lists the names of the valid indexes in a schema.
const VALID: &str = "SELECT c.relname::text FROM pg_index AS i JOIN pg_class AS c ON c.oid = i.indexrelid \
    JOIN pg_namespace AS n ON n.oid = c.relnamespace WHERE n.nspname = ?::text AND i.indisvalid";

/// Describes each index of this schema version that is missing or invalid, with the statement that creates it.
pub(crate) async fn missing(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    version: Option<u32>,
) -> StoreResult<Vec<Obstacle>> {
    // A newer schema may have other indexes.
    let Some(applied) = version.and_then(|version| MIGRATIONS.get(..version as usize)) else { return Ok(Vec::new()) };

    let schema = store.texts().schema();
    let binds = Binds::of(&[&schema]);
    let rows = transaction.run(store.texts().get(VALID), binds).await?;
    let valid = rows.iter().map(|row| Column::of(row, "pg_index", &schema).text(0, "relname").map(str::to_owned));
    let valid = valid.collect::<StoreResult<Vec<_>>>()?;

    let statements = || applied.iter().flat_map(|migration| migration.lines());
    // Each `CREATE [UNIQUE] INDEX name ON definition` stands on one line of a migration.
    let indexes = statements().filter_map(|line| {
        let (create, rest) = line.split_once(" INDEX ").filter(|_| line.starts_with("CREATE "))?;
        Some((create, rest.split_once(" ON ")?))
    });

    let mut missing = Vec::new();
    for (create, (name, definition)) in indexes.filter(|(_, (name, _))| !valid.iter().any(|valid| valid == name)) {
        let mut remedy = format!("run `{create} INDEX CONCURRENTLY {name} ON \"{schema}\".{definition}`");
        // The table's replica identity was dropped together with its index.
        let identity = format!(" REPLICA IDENTITY USING INDEX {name};");
        if let Some(table) = statements().find_map(|line| line.strip_prefix("ALTER TABLE ")?.strip_suffix(&identity)) {
            remedy = format!("{remedy} and then `ALTER TABLE \"{schema}\".{table}{identity}`");
        }
        let problem =
            format!("the index {schema}.{name} is missing or invalid, so the engine reads a whole table instead");
        missing.push(Obstacle::new(problem, remedy));
    }
    Ok(missing)
}
