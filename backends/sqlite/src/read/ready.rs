//! Reads the executions that are ready to be claimed.
//!
//! Each lane has one [queue](leasehold_backend::ReadyGroup) for each set of required capabilities. The column `score`
//! holds an execution's rank in that queue, lowest first.

use crate::SqliteBackend;
use crate::binds::{Binds, id_cursor};
use crate::row::Row;
use leasehold_backend::sql::{Column, page, parse};
use leasehold_backend::{PAGE_MAX, Queues, ReadyGroup, StoreResult};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_macros::async_impl;
use std::sync::Arc;
use uuid::Uuid;

/// Lists the groups that have ready executions. It jumps from one group to the next in the index, instead of reading
/// all entries. It searches the same lane and the later lanes separately, because SQLite would use only the index's
/// first column to compare a pair of columns with another row's.
pub(super) const GROUPS: &str = "\
    WITH RECURSIVE jump (row) AS ( \
        SELECT (SELECT rowid FROM executions WHERE queue = 'ready' AND partition = ?1 \
            AND (lane, requirements) > (?2, ?3) ORDER BY lane, requirements LIMIT 1) \
        UNION ALL \
        SELECT coalesce( \
            (SELECT n.rowid FROM executions AS n WHERE n.queue = 'ready' AND n.partition = ?1 \
                AND n.lane = e.lane AND n.requirements > e.requirements ORDER BY n.requirements LIMIT 1), \
            (SELECT n.rowid FROM executions AS n WHERE n.queue = 'ready' AND n.partition = ?1 \
                AND n.lane > e.lane ORDER BY n.lane, n.requirements LIMIT 1)) \
        FROM jump JOIN executions AS e ON e.rowid = jump.row \
        LIMIT ?4 + 1) \
    SELECT e.lane, e.requirements FROM jump JOIN executions AS e ON e.rowid = jump.row LIMIT ?4";

/// Lists the groups of one lane in the same way.
pub(super) const LANE_GROUPS: &str = "\
    WITH RECURSIVE jump (row) AS ( \
        SELECT (SELECT rowid FROM executions WHERE queue = 'ready' AND partition = ?1 \
            AND lane = ?2 AND requirements > ?3 ORDER BY requirements LIMIT 1) \
        UNION ALL \
        SELECT (SELECT n.rowid FROM executions AS n WHERE n.queue = 'ready' AND n.partition = ?1 \
            AND n.lane = ?2 AND n.requirements > e.requirements ORDER BY n.requirements LIMIT 1) \
        FROM jump JOIN executions AS e ON e.rowid = jump.row \
        LIMIT ?4 + 1) \
    SELECT e.lane, e.requirements FROM jump JOIN executions AS e ON e.rowid = jump.row LIMIT ?4";

/// Ready executions of one group in rank order.
pub(super) const READY: &str = "SELECT id, record FROM executions \
    WHERE queue = 'ready' AND partition = ? AND lane = ? AND requirements = ? AND (score, id) > (?, ?) \
    ORDER BY score, id LIMIT ?";

/// The first ready executions of one group, without their records.
pub(super) const RANKS: &str = "SELECT score, id FROM executions \
    WHERE queue = 'ready' AND partition = ? AND lane = ? AND requirements = ? ORDER BY score, id LIMIT ?";

#[async_impl]
impl Queues for SqliteBackend {
    async fn ready_groups(
        &self,
        partition: Partition,
        after: Option<&ReadyGroup>,
        limit: usize,
    ) -> StoreResult<Vec<ReadyGroup>> {
        // No lane is empty, so the empty string sorts before every group.
        let lane = after.map_or("", |after| after.lane_id.as_str());
        let requirements = after.map_or_default(|after| after.requirements.to_csv());
        let binds = Binds::of(&[&partition, &lane, &requirements.as_str(), &page(limit)]);
        self.read(GROUPS.into(), binds).await?.iter().map(group).collect()
    }

    async fn scan_ready(
        &self,
        partition: Partition,
        group: &ReadyGroup,
        after: Option<(i64, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let (lane, requirements) = (group.lane_id.as_str(), group.requirements.to_csv());
        let (score, id) = after.map_or((i64::MIN, None), |(score, id)| (score, Some(id)));
        let binds =
            Binds::of(&[&partition, &lane, &requirements.as_str(), &score, &id_cursor(id.as_ref()), &page(limit)]);
        self.read(READY.into(), binds).await?.iter().map(|row| parse::execution(row, partition)).collect()
    }

    /// Merges the first entries of each of the lane's groups. A lane has few groups, usually one.
    async fn scan_eligible(&self, partition: Partition, lane: &LaneId, limit: usize) -> StoreResult<Vec<ExecutionId>> {
        let limit = limit.min(PAGE_MAX);
        let mut found: Vec<(i64, Uuid)> = Vec::new();
        for requirements in groups_of(self, partition, lane).await? {
            let binds = Binds::of(&[&partition, &lane.as_str(), &requirements.to_csv().as_str(), &page(limit)]);
            for row in self.read(RANKS.into(), binds).await? {
                let column = Column::of(&row, "executions", &"ready");
                found.push((column.int(0, "score")?, column.uuid(1, "id")?));
            }
            found.sort_unstable();
            found.truncate(limit);
        }
        Ok(found.into_iter().map(|(_, id)| ExecutionId::from_parts(partition.index, id)).collect())
    }
}

/// Parses a row of (lane, requirements). The requirements are separated by commas.
fn group(row: &Row) -> StoreResult<ReadyGroup> {
    let column = Column::of(row, "executions", &"ready");
    let lane_id = column.lane(0)?;
    let requirements =
        CapabilitySet::parse_required(column.text(1, "requirements")?.split(',').filter(|t| !t.is_empty()))
            .map_err(|error| column.corrupt("requirements", error))?;
    Ok(ReadyGroup { lane_id, requirements })
}

/// Returns the requirements of a lane's groups, always starting with the empty set.
async fn groups_of(store: &SqliteBackend, partition: Partition, lane: &LaneId) -> StoreResult<Vec<CapabilitySet>> {
    // The query finds only the sets after a cursor, and no cursor precedes the empty set.
    let mut sets = vec![CapabilitySet::EMPTY];
    loop {
        let after = sets.last().map_or_default(CapabilitySet::to_csv);
        let binds = Binds::of(&[&partition, &lane.as_str(), &after.as_str(), &page(PAGE_MAX)]);
        let rows = store.read(LANE_GROUPS.into(), binds).await?;
        for row in &rows {
            sets.push(group(row)?.requirements);
        }
        if rows.len() < PAGE_MAX {
            return Ok(sets);
        }
    }
}
