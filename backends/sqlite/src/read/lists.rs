//! Implements the paged lists that the API, retention and the consistency checker read.
//!
//! On a first page, the cursor's id is often an empty blob, which sorts before every UUID.
//!
//! The column `score` orders an execution within its queue, and is the time of completion for an ended one.

use crate::SqliteBackend;
use crate::binds::{Binds, id_cursor};
use crate::write::number;
use leasehold_backend::sql::{Column, page, parse};
use leasehold_backend::{Ended, ExpiredLease, ExpiredLeaseCursor, Lists, LoggedEvent, StoreResult, StoredIndex};
use leasehold_core::event::EventId;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Attempt, Execution};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::sync::Arc;
use uuid::Uuid;

/// Executions of a partition by id.
pub(super) const EXECUTIONS: &str =
    "SELECT id, record FROM executions WHERE partition = ? AND id > ? ORDER BY id LIMIT ?";

/// Active executions whose lease has expired. It reads all active executions, because every renewal would have to
/// update an index by expiry, and the engine itself never needs this list.
pub(super) const EXPIRED: &str = "SELECT id, record, partition FROM executions \
    WHERE queue = 'active' AND lease_expires_at <= ? AND (lease_expires_at, partition, id) > (?, ?, ?) \
    ORDER BY lease_expires_at, partition, id LIMIT ?";

/// Ended executions by time of completion.
pub(super) const ENDED: &str = "SELECT score, partition, id FROM executions \
    WHERE queue = 'terminal' AND (score, partition, id) > (?, ?, ?) ORDER BY score, partition, id LIMIT ?";

/// Ended executions, the latest first.
pub(super) const NEWEST_ENDED: &str = "SELECT id, record, partition FROM executions WHERE queue = 'terminal' AND \
    (score, partition, id) < (?1, ?2, ?3) ORDER BY score DESC, partition DESC, id DESC LIMIT ?4";

/// Open executions, the newest first. Only the active ones need sorting, and the workers' slots limit their number.
pub(super) const NEWEST_UNENDED: &str = "\
    SELECT * FROM (SELECT id, record, partition, created_at FROM executions \
        WHERE queue <> 'active' AND queue <> 'terminal' AND (created_at, partition, id) < (?1, ?2, ?3) \
        ORDER BY created_at DESC, partition DESC, id DESC LIMIT ?4) AS waiting \
    UNION ALL SELECT id, record, partition, created_at FROM executions \
        WHERE queue = 'active' AND (created_at, partition, id) < (?1, ?2, ?3) \
    ORDER BY 4 DESC, 3 DESC, 1 DESC LIMIT ?4";

/// Former attempts of an execution.
pub(super) const ATTEMPTS: &str = "SELECT idx, record FROM attempts \
    WHERE execution = ? AND partition = ? AND idx > ? ORDER BY idx LIMIT ?";

/// Lanes of all partitions by name.
pub(super) const LANES: &str = "SELECT DISTINCT lane FROM lanes WHERE lane > ? ORDER BY lane LIMIT ?";

/// Events of a partition in commit order, after the epoch `?2` and the number `?3`.
///
/// A row holds up to 64 events, so a page of `?4` events may need fewer than `?4` rows. The subquery uses the event
/// numbers to work out how many rows fill the page.
pub(super) const EVENTS: &str = "WITH f AS MATERIALIZED (SELECT epoch, number FROM events \
        WHERE partition = ?1 AND (epoch, number) > (?2, ?3) ORDER BY epoch, number LIMIT 1) \
    SELECT epoch, number, record FROM events WHERE partition = ?1 AND (epoch, number) > (?2, ?3) \
    ORDER BY epoch, number LIMIT ( \
        SELECT CASE WHEN max(number) >= min(number) + ?4 AND count(*) < ?4 THEN count(*) ELSE ?4 END FROM events \
        WHERE partition = ?1 AND epoch = (SELECT epoch FROM f) \
        AND number BETWEEN (SELECT number FROM f) AND (SELECT number FROM f) + ?4 + 63)";

/// The id of the last event before an epoch.
pub(super) const LAST_EVENT: &str =
    "SELECT epoch, number FROM events WHERE partition = ? AND epoch < ? ORDER BY epoch DESC, number DESC LIMIT 1";

/// The index columns of one execution.
pub(super) const INDEX: &str = "SELECT queue, lane, score, due_at FROM executions WHERE partition = ? AND id = ?";

#[async_impl]
impl Lists for SqliteBackend {
    async fn list_executions(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let binds = Binds::of(&[&partition, &id_cursor(after.as_ref()), &page(limit)]);
        self.read(EXECUTIONS.into(), binds).await?.iter().map(|row| parse::execution(row, partition)).collect()
    }

    async fn list_ended(&self, after: Option<Ended>, limit: usize) -> StoreResult<Vec<Ended>> {
        let start = (i64::MIN, ExecutionId::from_parts(0, Uuid::nil()));
        let (time, id) = after.map_or(start, |after| (after.completed_at.0, after.execution_id));
        let binds = Binds::of(&[&time, &id.home(), &id.uuid(), &page(limit)]);
        let rows = self.read(ENDED.into(), binds).await?;
        rows.iter().map(|row| parse::ended(row)).collect()
    }

    async fn list_newest(
        &self,
        ended: bool,
        before: Option<(TimestampMs, ExecutionId)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let (time, id) = before.unwrap_or((TimestampMs(i64::MAX), ExecutionId::from_parts(u16::MAX, Uuid::max())));
        let sql = if ended { NEWEST_ENDED } else { NEWEST_UNENDED };
        let binds = Binds::of(&[&time.0, &id.home(), &id.uuid(), &page(limit)]);
        let rows = self.read(sql.into(), binds).await?;
        rows.iter()
            .map(|row| parse::execution(row, Column::of(row, "executions", &"newest").partition(2, "partition")?))
            .collect()
    }

    async fn list_expired_leases(
        &self,
        as_of: TimestampMs,
        after: Option<&ExpiredLeaseCursor>,
        limit: usize,
    ) -> StoreResult<Vec<ExpiredLease>> {
        let start = (i64::MIN, ExecutionId::from_parts(0, Uuid::nil()));
        let (expiry, id) = after.map_or(start, |after| (after.expires_at.0, after.execution_id));
        let binds = Binds::of(&[&as_of.0, &expiry, &id.home(), &id.uuid(), &page(limit)]);
        let rows = self.read(EXPIRED.into(), binds).await?;
        rows.iter().map(parse::expired_lease).collect()
    }

    async fn list_attempts(
        &self,
        execution: ExecutionId,
        after: Option<AttemptIndex>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Attempt>>> {
        let after = after.map_or(-1, |index| i64::from(index.0));
        let binds = Binds::of(&[&execution.uuid(), &execution.home(), &after, &page(limit)]);
        let rows = self.read(ATTEMPTS.into(), binds).await?;
        rows.iter().map(|row| Column::of(row, "attempts", &execution).decode(1, "record").map(Arc::new)).collect()
    }

    async fn list_lanes(&self, after: Option<&LaneId>, limit: usize) -> StoreResult<Vec<LaneId>> {
        let binds = Binds::of(&[&after.map_or("", LaneId::as_str), &page(limit)]);
        let rows = self.read(LANES.into(), binds).await?;
        rows.iter().map(|row| Column::of(row, "lanes", &"?").lane(0)).collect()
    }

    async fn read_events(
        &self,
        partition: Partition,
        after: Option<EventId>,
        limit: usize,
    ) -> StoreResult<Vec<LoggedEvent>> {
        let after = after.unwrap_or(EventId { epoch: 0, number: 0 });
        let epoch = number("ownership epoch", after.epoch)?;
        let event = number("event number", after.number)?;
        let binds = Binds::of(&[&partition, &epoch, &event, &page(limit)]);
        let rows = self.read(EVENTS.into(), binds).await?;
        parse::events(&rows, partition, after, limit)
    }

    async fn last_event_before(&self, partition: Partition, epoch: u64) -> StoreResult<Option<EventId>> {
        let binds = Binds::of(&[&partition, &i64::try_from(epoch).unwrap_or(i64::MAX)]);
        let rows = self.read(LAST_EVENT.into(), binds).await?;
        rows.first().map(|row| parse::event_id(row, partition)).transpose()
    }

    async fn stored_index(&self, execution: ExecutionId) -> StoreResult<Option<StoredIndex>> {
        let binds = Binds::of(&[&execution.home(), &execution.uuid()]);
        let rows = self.read(INDEX.into(), binds).await?;
        rows.first().map(|row| parse::stored_index(row, execution)).transpose()
    }
}
