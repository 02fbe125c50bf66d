//! Switches a store of format 3 or later to the newest format.
//!
//! An older release would not understand the data of the new format. So one transaction locks `nodes` against writers,
//! checks that no node of an older release still runs, and applies the migrations that lock those releases out. A
//! registration therefore either comes first and is seen, or comes later and is refused. Commits wait for that
//! transaction, and heartbeats do not.

use crate::binds::Binds;
use crate::schema::{SWITCHED, format_of};
use crate::{PostgresBackend, inspect, ownership};
use leasehold_backend::sql::{Column, corrupt};
use leasehold_backend::{Clock as _, NodeRow, StoreError, StoreResult, SystemClock};
use std::time::Duration;

/// Waits for commits in flight, but not for a backup. Later commits queue behind the lock and fail after 2 s by
/// default. So the wait is short, and the server ends the session if this process freezes.
const LOCK: &str = "SET LOCAL lock_timeout = 500; SET LOCAL idle_in_transaction_session_timeout = 1000; \
    LOCK TABLE @migrations IN EXCLUSIVE MODE; LOCK TABLE @nodes IN SHARE ROW EXCLUSIVE MODE";

/// The time in which commits run freely between two tries of the lock.
const PAUSE: Duration = Duration::from_secs(1);

/// Reads the format of an existing store.
pub(crate) async fn format(store: &PostgresBackend) -> StoreResult<u32> {
    let rows = store.run_on_ownership(inspect::VERSION, Binds::default).await?;
    let row = rows.first().ok_or_else(|| corrupt("migrations", "newest", "version", "the query returned no rows"))?;
    let version = Column::of(row, "migrations", &"newest").small_int(0, "version")?;
    Ok(format_of(version))
}

/// Upgrades the format and returns an empty list. `gone` lists the nodes that the caller knows to have stopped. If a
/// node of an older release is not among them, this changes nothing and returns the older nodes.
pub(crate) async fn switch(store: &PostgresBackend, gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
    let any_may_run = |older: &[NodeRow]| older.iter().any(|row| !gone.contains(row));
    loop {
        let mut transaction = store.ownership_transaction().await?;

        // The first look locks nothing, so that waiting never disturbs a live node.
        let mut older = ownership::of_older_programs(store, &mut transaction).await?;
        if !any_may_run(&older) {
            match transaction.run_plain(&store.texts().get(LOCK)).await {
                Err(StoreError::Busy { message: cause, .. }) => {
                    drop(transaction);
                    tracing::warn!(cause, "the format upgrade is waiting for a slow transaction on the table `nodes`");
                    SystemClock::default().sleep(PAUSE).await;
                    continue;
                }
                locked => locked?,
            };
            // An older node may have registered before the lock was granted.
            older = ownership::of_older_programs(store, &mut transaction).await?;
        }

        if any_may_run(&older) {
            return transaction.commit().await.map(|()| older);
        }
        return store.migrate_to(transaction, SWITCHED as usize).await.map(|()| Vec::new());
    }
}
