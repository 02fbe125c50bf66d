//! Reads the inbox entries of outside writers.

use crate::PostgresBackend;
use crate::binds::Binds;
use leasehold_backend::sql::{page, parse};
use leasehold_backend::{Hints, INBOX_PAGE_BYTES, Inbox, InboxEntry, StoreResult};
use leasehold_core::ids::ExecutionId;
use leasehold_macros::async_impl;

/// Entries by number, as many as fit into a page, but at least one.
const INBOX: &str = "\
    SELECT number, partition, execution, create_bytes FROM ( \
        SELECT i.*, octet_length(create_bytes) AS size, \
            sum(octet_length(create_bytes)) OVER (ORDER BY number ROWS UNBOUNDED PRECEDING) AS total \
        FROM (SELECT * FROM @inbox WHERE number >= ? AND (? OR number <> ?) ORDER BY number LIMIT ?) AS i) AS j \
    WHERE total <= ? OR total = size ORDER BY number";

/// The first entry about an execution.
const INBOX_OF: &str = "SELECT number, partition, execution, create_bytes FROM @inbox \
    WHERE partition = ? AND execution = ? ORDER BY number LIMIT 1";

#[async_impl]
impl Inbox for PostgresBackend {
    async fn inbox(&self, after: Option<i64>, limit: usize) -> StoreResult<Vec<InboxEntry>> {
        let rows = self
            .read(INBOX, || {
                let mut binds = Binds::default();
                binds.int(after.unwrap_or(i64::MIN));
                binds.bool(after.is_none());
                binds.int(after.unwrap_or(i64::MIN));
                binds.int(page(limit));
                binds.int(INBOX_PAGE_BYTES as i64);
                binds
            })
            .await?;
        rows.iter().map(|row| parse::inbox_entry(row)).collect()
    }

    async fn inbox_of(&self, execution: ExecutionId) -> StoreResult<Option<InboxEntry>> {
        let rows = self
            .read(INBOX_OF, || {
                let mut binds = Binds::default();
                binds.partition(execution.home());
                binds.uuid(execution.uuid());
                binds
            })
            .await?;
        rows.first().map(|row| parse::inbox_entry(row)).transpose()
    }

    fn watch(&self) -> Option<Hints> {
        Some(self.pools.watch.hints())
    }

    fn announce(&self) {
        self.pools.watch.announce();
    }
}
