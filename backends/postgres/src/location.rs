//! Builds a text that identifies where the store is, so that the original can be distinguished from a restored copy.

use crate::PostgresBackend;
use crate::binds::Binds;
use leasehold_backend::StoreResult;
use leasehold_backend::sql::{Column, corrupt};

/// Reads the database's name, and the object id of the table `meta`. Restoring a dump gives the table a new id, so a
/// copy is recognised even if it has the original's host name.
const TABLE: &str = "SELECT current_database() || ' ' || tableoid::text FROM @meta";

/// Returns the configured servers, with the database and the id of one table.
pub(crate) async fn location(store: &PostgresBackend) -> StoreResult<String> {
    let address = &store.pools.dialer.address;
    let mut servers = Vec::new();
    for host in 0..address.host_count() {
        let options = address.options(host)?;
        servers.push(format!("{}:{}", options.get_host(), options.get_port()));
    }
    servers.sort();

    let rows = store.run_on_ownership(TABLE, Binds::default).await?;
    let row = rows.first().ok_or_else(|| corrupt("meta", "store", "tableoid", "the query returned no rows"))?;
    let table = Column::of(row, "meta", &"store").text(0, "tableoid")?;
    Ok(format!("{} {table}", servers.join(",")))
}
