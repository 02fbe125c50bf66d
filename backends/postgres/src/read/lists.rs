//! Implements the paged lists that the API, retention and the consistency checker read.
//!
//! These queries also read the [packs of recent claims](crate::write::packs), which override the rows of the claimed
//! executions. Finished executions are in `executions_done`, where `score` is the time of completion. In SQL texts,
//! `@name` is a table in the store's schema.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::lookup::{pack_of, packed_in, present_record, row_of};
use crate::write::number;
use leasehold_backend::sql::{Column, corrupt, page, parse};
use leasehold_backend::{Ended, ExpiredLease, ExpiredLeaseCursor, Lists, LoggedEvent, StoreResult, StoredIndex};
use leasehold_core::event::EventId;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Attempt, Execution};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;

use std::sync::Arc;
use uuid::Uuid;

/// Executions of a partition by id, from both tables.
const EXECUTIONS: &str = concat!(
    "(SELECT id, ",
    present_record!(),
    " FROM @executions AS o WHERE partition = ? AND id >= ? AND (? OR id <> ?) ORDER BY id LIMIT ?) \
    UNION ALL \
    (SELECT id, record FROM @executions_done \
        WHERE partition = ? AND id >= ? AND (? OR id <> ?) ORDER BY id LIMIT ?) \
    ORDER BY id LIMIT ?"
);

/// Active executions whose lease has expired. It reads all active executions, because every renewal would have to
/// update an index by expiry, and the engine itself never needs this list.
const EXPIRED: &str = concat!(
    "SELECT id, record, partition FROM ( \
        SELECT id, record, lease_expires_at AS expiry, partition FROM @executions WHERE queue = 'active' \
        UNION ALL SELECT n.*, p.partition \
        FROM generate_series(0, (SELECT flow_partitions - 1 FROM @meta WHERE only_row)) AS p (partition), \
        LATERAL (SELECT m.id, m.record, m.expiry",
    packed_in!("p.partition"),
    ") AS n) AS a WHERE expiry <= ? AND (expiry, partition, id) > (?, ?, ?) ORDER BY expiry, partition, id LIMIT ?"
);

/// Ended executions by time of completion.
const ENDED: &str = "SELECT score, partition, id FROM @executions_done \
    WHERE (score, partition, id) > (?, ?, ?) ORDER BY score, partition, id LIMIT ?";

/// Ended executions, the latest first.
const NEWEST_ENDED: &str = "SELECT id, record, partition FROM @executions_done WHERE \
    (score, partition, id) < ($1, $2, $3) ORDER BY score DESC, partition DESC, id DESC LIMIT $4";

/// Open executions, the newest first. Only the active ones need sorting, and the workers' slots limit their number.
const NEWEST_UNENDED: &str = concat!(
    "SELECT * FROM (SELECT id, ",
    present_record!(),
    ", partition, created_at FROM @executions AS o \
        WHERE queue <> 'active' AND (created_at, partition, id) < ($1, $2, $3) \
        ORDER BY created_at DESC, partition DESC, id DESC LIMIT $4) AS waiting \
    UNION ALL SELECT id, record, partition, created_at FROM @executions \
        WHERE queue = 'active' AND (created_at, partition, id) < ($1, $2, $3) \
    ORDER BY 4 DESC, 3 DESC, 1 DESC LIMIT $4"
);

/// Former attempts of an execution.
const ATTEMPTS: &str = "SELECT idx, record FROM @attempts \
    WHERE execution = ? AND partition = ? AND idx > ? ORDER BY idx LIMIT ?";

/// Lanes of all partitions by name.
const LANES: &str = "SELECT DISTINCT lane FROM @lanes WHERE lane > ? ORDER BY lane LIMIT ?";

/// Events of a partition in commit order, after the epoch `$2` and the number `$3`.
///
/// A row holds up to 64 events, so a page of `$4` events may need fewer than `$4` rows. The subquery uses the event
/// numbers to work out how many rows fill the page.
const EVENTS: &str = "WITH f AS MATERIALIZED (SELECT epoch, number FROM @events \
        WHERE partition = $1 AND (epoch, number) > ($2, $3) ORDER BY epoch, number LIMIT 1) \
    SELECT epoch, number, record FROM @events WHERE partition = $1 AND (epoch, number) > ($2, $3) \
    ORDER BY epoch, number LIMIT ( \
        SELECT CASE WHEN max(number) >= min(number) + $4 AND count(*) < $4 THEN count(*) ELSE $4 END FROM @events \
        WHERE partition = $1 AND epoch = (SELECT epoch FROM f) \
        AND number BETWEEN (SELECT number FROM f) AND (SELECT number FROM f) + $4 + 63)";

/// The id of the last event before an epoch.
const LAST_EVENT: &str =
    "SELECT epoch, number FROM @events WHERE partition = ? AND epoch < ? ORDER BY epoch DESC, number DESC LIMIT 1";

/// Reads the index columns of one execution from both tables. An entry in the pack makes it active.
const INDEX: &str = concat!(
    "SELECT CASE WHEN expiry IS NULL THEN queue ELSE 'active' END, lane, coalesce(expiry, score), due_at \
    FROM @executions LEFT JOIN ",
    pack_of!("c.expiries[array_position(c.ids, $2)] AS expiry", "$1"),
    " AS m ON true WHERE partition = $1 AND id = $2 UNION ALL ",
    row_of!("executions_done", "'terminal', lane, score, NULL::int8", "$1", "$2")
);

#[async_impl]
impl Lists for PostgresBackend {
    async fn list_executions(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        // The index can use `id >= ?`. The next condition excludes the cursor itself, except on the first page. The
        // first five values are bound twice, once for each table.
        let (from, first, limit) = (after.unwrap_or_default(), after.is_none(), page(limit));
        let binds =
            || Binds::of(&[&partition, &from, &first, &from, &limit, &partition, &from, &first, &from, &limit, &limit]);
        let rows = self.read(EXECUTIONS, binds).await?;
        rows.iter().map(|row| parse::execution(row, partition)).collect()
    }

    async fn list_ended(&self, after: Option<Ended>, limit: usize) -> StoreResult<Vec<Ended>> {
        let start = (i64::MIN, ExecutionId::from_parts(0, Uuid::nil()));
        let (time, id) = after.map_or(start, |after| (after.completed_at.0, after.execution_id));
        let rows = self.read(ENDED, || Binds::of(&[&time, &id.home(), &id.uuid(), &page(limit)])).await?;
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
        let rows = self.read(sql, || Binds::of(&[&time.0, &id.home(), &id.uuid(), &page(limit)])).await?;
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
        let rows = self.read(EXPIRED, || Binds::of(&[&as_of.0, &expiry, &id.home(), &id.uuid(), &page(limit)])).await?;
        rows.iter().map(parse::expired_lease).collect()
    }

    async fn list_attempts(
        &self,
        execution: ExecutionId,
        after: Option<AttemptIndex>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Attempt>>> {
        let after = after.map_or(-1, |index| i64::from(index.0));
        let rows =
            self.read(ATTEMPTS, || Binds::of(&[&execution.uuid(), &execution.home(), &after, &page(limit)])).await?;
        rows.iter().map(|row| Column::of(row, "attempts", &execution).decode(1, "record").map(Arc::new)).collect()
    }

    async fn list_lanes(&self, after: Option<&LaneId>, limit: usize) -> StoreResult<Vec<LaneId>> {
        let rows = self.read(LANES, || Binds::of(&[&after.map_or("", LaneId::as_str), &page(limit)])).await?;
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
        let rows = self.read(EVENTS, || Binds::of(&[&partition, &epoch, &event, &page(limit)])).await?;
        parse::events(&rows, partition, after, limit)
    }

    async fn last_event_before(&self, partition: Partition, epoch: u64) -> StoreResult<Option<EventId>> {
        let rows =
            self.read(LAST_EVENT, || Binds::of(&[&partition, &i64::try_from(epoch).unwrap_or(i64::MAX)])).await?;
        rows.first().map(|row| parse::event_id(row, partition)).transpose()
    }

    async fn stored_index(&self, execution: ExecutionId) -> StoreResult<Option<StoredIndex>> {
        let rows = self.read(INDEX, || Binds::of(&[&execution.home(), &execution.uuid()])).await?;
        if rows.len() > 1 {
            let why = "it is stored as both finished and open";
            return Err(corrupt("executions", execution, "queue", why));
        }
        rows.first().map(|row| parse::stored_index(row, execution)).transpose()
    }
}
