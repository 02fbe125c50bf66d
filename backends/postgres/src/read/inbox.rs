//! Reads the inbox, the table into which applications insert submits inside their own database transactions.
//!
//! A node reads each entry and creates its execution, and the same commit deletes the entry. The column `create_bytes`
//! holds the encoded submit. In SQL texts, `@inbox` is that table in the store's schema.

use crate::PostgresBackend;
use crate::binds::Binds;
use leasehold_backend::sql::{page, parse};
use leasehold_backend::{Hints, INBOX_PAGE_BYTES, Inbox, InboxEntry, StoreResult};
use leasehold_core::ids::ExecutionId;
use leasehold_macros::async_impl;

/// Reads a page of entries in the order of their numbers, limited by count and by bytes.
///
/// `number >= ? AND (? OR number <> ?)` means "after the cursor". The flag is true on the first page, which has no
/// cursor and must include even the lowest possible number. `total` is the running sum of the sizes, so `total = size`
/// keeps the first entry even if it alone exceeds the limit.
const INBOX: &str = "\
    SELECT number, partition, execution, create_bytes FROM ( \
        SELECT i.*, octet_length(create_bytes) AS size, \
            sum(octet_length(create_bytes)) OVER (ORDER BY number ROWS UNBOUNDED PRECEDING) AS total \
        FROM (SELECT * FROM @inbox WHERE number >= ? AND (? OR number <> ?) ORDER BY number LIMIT ?) AS i) AS j \
    WHERE total <= ? OR total = size ORDER BY number";

/// Reads the first entry that would create a given execution, by that execution's partition and UUID.
const INBOX_OF: &str = "SELECT number, partition, execution, create_bytes FROM @inbox \
    WHERE partition = ? AND execution = ? ORDER BY number LIMIT 1";

#[async_impl]
impl Inbox for PostgresBackend {
    async fn inbox(&self, after: Option<i64>, limit: usize) -> StoreResult<Vec<InboxEntry>> {
        let from = after.unwrap_or(i64::MIN);
        let binds = || Binds::of(&[&from, &after.is_none(), &from, &page(limit), &(INBOX_PAGE_BYTES as i64)]);
        let rows = self.read(INBOX, binds).await?;
        rows.iter().map(|row| parse::inbox_entry(row)).collect()
    }

    async fn inbox_of(&self, execution: ExecutionId) -> StoreResult<Option<InboxEntry>> {
        let rows = self.read(INBOX_OF, || Binds::of(&[&execution.home(), &execution.uuid()])).await?;
        rows.first().map(|row| parse::inbox_entry(row)).transpose()
    }

    /// Subscribes to the `NOTIFY` messages by which applications and other nodes report new entries. Each one arrives
    /// as a *hint* to read the inbox now, instead of at the next poll.
    fn watch(&self) -> Option<Hints> {
        Some(self.pools.watch.hints())
    }

    /// Sends a `NOTIFY` that tells the other nodes of this store to read the inbox.
    fn announce(&self) {
        self.pools.watch.announce();
    }
}
