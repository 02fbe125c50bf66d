//! Reads the inbox, the table into which applications insert submits inside their own database transactions.
//!
//! A node reads each entry and creates its execution, and the same commit deletes the entry. The column `create_bytes`
//! holds the encoded submit.

use crate::SqliteBackend;
use crate::binds::Binds;
use leasehold_backend::sql::{page, parse};
use leasehold_backend::{Hints, INBOX_PAGE_BYTES, Inbox, InboxEntry, StoreResult};
use leasehold_core::ids::ExecutionId;
use leasehold_macros::async_impl;

/// Reads a page of entries in the order of their numbers, limited by count and by bytes. The bytes are summed over the
/// lengths alone, which SQLite knows without reading the entries. `until` is the running sum, so `until = bytes` keeps
/// the first entry even if it alone exceeds the limit.
pub(super) const PAGE: &str = "WITH sized AS \
    (SELECT number, length(create_bytes) AS bytes FROM inbox WHERE number > ? ORDER BY number LIMIT ?), \
    placed AS (SELECT number, bytes, sum(bytes) OVER (ORDER BY number ROWS UNBOUNDED PRECEDING) AS until FROM sized) \
    SELECT i.number, i.partition, i.execution, i.create_bytes FROM placed AS p JOIN inbox AS i ON i.number = p.number \
    WHERE p.until <= ? OR p.until = p.bytes ORDER BY p.number";

/// Reads the first entry that would create a given execution.
pub(super) const OF: &str = "SELECT number, partition, execution, create_bytes FROM inbox \
    WHERE partition = ? AND execution = ? ORDER BY number LIMIT 1";

#[async_impl]
impl Inbox for SqliteBackend {
    async fn inbox(&self, after: Option<i64>, limit: usize) -> StoreResult<Vec<InboxEntry>> {
        let binds = Binds::of(&[&after.unwrap_or(i64::MIN), &page(limit), &(INBOX_PAGE_BYTES as i64)]);
        self.read(PAGE.into(), binds).await?.iter().map(|row| parse::inbox_entry(row)).collect()
    }

    async fn inbox_of(&self, execution: ExecutionId) -> StoreResult<Option<InboxEntry>> {
        let binds = Binds::of(&[&execution.home(), &execution.uuid()]);
        self.read(OF.into(), binds).await?.first().map(|row| parse::inbox_entry(row)).transpose()
    }

    /// Returns a subscription that never reports new entries, because SQLite does not tell one connection what another
    /// one does. The node must poll the inbox instead.
    fn watch(&self) -> Option<Hints> {
        Some(Hints::never())
    }

    /// Does nothing, because only one node uses the file, so there are no other nodes to notify.
    fn announce(&self) {}
}
