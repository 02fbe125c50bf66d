//! Reads the executions that are ready to be claimed.
//!
//! Each lane has one [queue](leasehold_backend::ReadyGroup) for each set of required capabilities, lowest `rank` first.
//!
//! A recent claim is stored only in a [pack](crate::write::packs), and its execution's row still looks ready, so
//! `ready_in!` leaves that row out. An index entry has a limited size, so the SQL function `group_key` shortens a very
//! long set of capabilities to a prefix and a hash.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::lookup::ready_in;
use crate::row::Row;
use leasehold_backend::sql::{Column, page, parse};
use leasehold_backend::{Queues, ReadyGroup, StoreResult};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::codec;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_macros::async_impl;
use std::sync::Arc;
use uuid::Uuid;

/// Lists the groups that have ready executions. It jumps from one group to the next in the index, instead of reading
/// all entries.
///
/// A value of `requirements` with over 400 characters may have been shortened by `group_key`, so the record, which has
/// the whole set, is then selected too.
macro_rules! jump {
    ($partition:literal, $after:literal) => {
        concat!(
            "WITH RECURSIVE jump AS ( \
                (SELECT lane, requirements, CASE WHEN length(requirements) > 400 THEN record END AS record",
            ready_in!($partition),
            $after,
            " ORDER BY lane, requirements LIMIT 1) UNION ALL SELECT n.* FROM jump AS j CROSS JOIN LATERAL ( \
                SELECT lane, requirements, CASE WHEN length(requirements) > 400 THEN record END AS record",
            ready_in!($partition),
            "AND (lane, requirements) > (j.lane, j.requirements) ORDER BY lane, requirements LIMIT 1) AS n) "
        )
    };
}
pub(super) use jump;

/// The groups after a given one.
const GROUPS: &str = concat!(
    jump!("$1", "AND (lane, requirements) > ($2::text, @group_key($3::text))"),
    "SELECT lane, requirements, record FROM jump LIMIT $4"
);

/// Ready executions of one group in rank order.
const READY: &str = concat!(
    "SELECT id, record",
    ready_in!("$1"),
    "AND lane = $2 AND requirements = @group_key($3::text) AND (rank, id) > ($4, $5) ORDER BY rank, id LIMIT $6"
);

/// The first ready executions of a lane, found by merging the first entries of each of its groups.
const ELIGIBLE: &str = concat!(
    "WITH RECURSIVE jump AS ( \
        (SELECT requirements FROM @executions WHERE rank IS NOT NULL AND partition = $1 AND lane = $2 \
            ORDER BY requirements LIMIT 1) \
        UNION ALL \
        SELECT n.requirements FROM jump AS j CROSS JOIN LATERAL ( \
            SELECT requirements FROM @executions WHERE rank IS NOT NULL AND partition = $1 AND lane = $2 \
                AND requirements > j.requirements ORDER BY requirements LIMIT 1) AS n) \
    SELECT r.id FROM jump AS g CROSS JOIN LATERAL (SELECT rank, id",
    ready_in!("$1"),
    "AND lane = $2 AND requirements = g.requirements ORDER BY rank, id LIMIT $3) AS r ORDER BY r.rank, r.id LIMIT $3"
);

/// Joins requirements with spaces. A space sorts before every character of a token, so the texts sort like the sets.
pub(crate) fn group_text(requirements: &CapabilitySet) -> String {
    let mut text = String::new();
    for token in requirements.iter() {
        if !text.is_empty() {
            text.push(' ');
        }
        text.push_str(token);
    }
    text
}

#[async_impl]
impl Queues for PostgresBackend {
    async fn ready_groups(
        &self,
        partition: Partition,
        after: Option<&ReadyGroup>,
        limit: usize,
    ) -> StoreResult<Vec<ReadyGroup>> {
        // A lane's name is never empty, so the empty string sorts before every group.
        let lane = after.map_or("", |after| after.lane_id.as_str());
        let requirements = after.map_or_default(|after| group_text(&after.requirements));
        let rows = self.read(GROUPS, || Binds::of(&[&partition, &lane, &requirements.as_str(), &page(limit)])).await?;
        rows.iter().map(|row| group(row, &GroupColumns { lane: 0, requirements: 1, record: 2 })).collect()
    }

    async fn scan_ready(
        &self,
        partition: Partition,
        group: &ReadyGroup,
        after: Option<(i64, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let requirements = group_text(&group.requirements);
        let (rank, id) = after.unwrap_or((i64::MIN, Uuid::nil()));
        let rows = self
            .read(READY, || {
                Binds::of(&[&partition, &group.lane_id.as_str(), &requirements.as_str(), &rank, &id, &page(limit)])
            })
            .await?;
        rows.iter().map(|row| parse::execution(row, partition)).collect()
    }

    async fn scan_eligible(&self, partition: Partition, lane: &LaneId, limit: usize) -> StoreResult<Vec<ExecutionId>> {
        let rows = self.read(ELIGIBLE, || Binds::of(&[&partition, &lane.as_str(), &page(limit)])).await?;
        rows.iter()
            .map(|row| {
                Ok(ExecutionId::from_parts(partition.index, Column::of(row, "executions", &"ready").uuid(0, "id")?))
            })
            .collect()
    }
}

/// The positions of a group's columns in a row.
pub(super) struct GroupColumns {
    pub(super) lane: usize,
    pub(super) requirements: usize,
    pub(super) record: usize,
}

/// Parses a group. If the row has a record, the requirements come from there, because their column may be shortened.
pub(super) fn group(row: &Row, columns: &GroupColumns) -> StoreResult<ReadyGroup> {
    let &GroupColumns { lane, requirements, record } = columns;
    let column = Column::of(row, "executions", &"ready");
    let lane_id = column.lane(lane)?;
    let requirements = match column.maybe_bytes(record, "record")? {
        Some(record) => {
            let execution: Execution = codec::decode(record).map_err(|error| column.corrupt("record", error))?;
            execution.spec.requirements.clone()
        }
        None => CapabilitySet::parse_required(
            column.text(requirements, "requirements")?.split(' ').filter(|t| !t.is_empty()),
        )
        .map_err(|error| column.corrupt("requirements", error))?,
    };
    Ok(ReadyGroup { lane_id, requirements })
}
