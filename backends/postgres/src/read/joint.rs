//! Reads the first pages of many partitions in one statement. Each page is an index scan of its own.
//!
//! A node that takes a partition first reads [a page each](leasehold_backend::HeadPages) of its active executions,
//! ready queues, timers and some other records. With hundreds of partitions and a distant server, separate reads would
//! take minutes.
//!
//! `packed_in!` adds the executions whose claim is so far stored only in a [pack](crate::write::packs), one row for
//! many recent claims. In SQL texts, `@name` is an object in the store's schema.

use super::group_text;
use super::ready::{GroupColumns, group, jump};
use crate::PostgresBackend;
use crate::binds::Binds;
use crate::lookup::{packed_in, ready_in};
use crate::row::Row;
use leasehold_backend::sql::{Column, page, parse};
use leasehold_backend::{
    DueEntry, HeadLimits, HeadPages, JointReads, ReadyGroup, StoreResult, kept_bounds, kept_record,
};
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::sync::Arc;

/// The values of the column `list` in [`HEADS`], which says which page a row belongs to. A positive value is a position
/// in [`HeadLimits::kept`], counted from 1.
const ACTIVE: i64 = 0;
const GROUPS: i64 = -1;
const DUE: i64 = -2;

/// Reads the active executions, ready groups, timers and [kept records](leasehold_backend#terms) of each partition.
///
/// The column `place` is the partition's position in the request, counted from 1.
const HEADS: &str = concat!(
    "SELECT r.id, r.record, p.place, r.list, r.lane, r.requirements, r.due_at, r.name \
    FROM unnest(?::int4[]) WITH ORDINALITY AS p (partition, place) CROSS JOIN LATERAL ( \
        (SELECT 0::int8 AS list, id, record, NULL::text AS lane, NULL::text AS requirements, \
                NULL::int8 AS due_at, NULL::bytea AS name FROM ( \
            (SELECT id, record FROM @executions WHERE queue = 'active' AND partition = p.partition \
                ORDER BY id LIMIT ?) \
            UNION ALL SELECT m.id, m.record",
    packed_in!("p.partition"),
    ") AS a ORDER BY id LIMIT $2) UNION ALL (",
    jump!("p.partition", ""),
    "SELECT -1, NULL::uuid, record, lane, requirements, NULL::int8, NULL::bytea FROM jump LIMIT ?) \
        UNION ALL \
        (SELECT -2, id, NULL::bytea, NULL::text, NULL::text, due_at, NULL::bytea FROM @executions \
            WHERE due_at IS NOT NULL AND partition = p.partition ORDER BY due_at, id LIMIT ?) \
        UNION ALL \
        SELECT k.list, NULL::uuid, n.record, NULL::text, NULL::text, NULL::int8, n.name \
            FROM unnest(?::bytea[], ?::bytea[], ?::int8[]) WITH ORDINALITY AS k (low, high, most, list) \
            CROSS JOIN LATERAL (SELECT name, record FROM @kept \
                WHERE partition = p.partition AND name >= k.low AND name < k.high ORDER BY name LIMIT k.most) AS n \
    ) AS r ORDER BY p.place, r.due_at, r.id, r.lane COLLATE \"C\", r.requirements COLLATE \"C\", r.name"
);

/// Ready executions of one group in rank order.
const QUEUES: &str = concat!(
    "SELECT r.id, r.record, p.place FROM unnest(?::int4[]) WITH ORDINALITY AS p (partition, place) \
    CROSS JOIN LATERAL (SELECT id, record, rank",
    ready_in!("p.partition"),
    "AND lane = ? AND requirements = @group_key(?::text) ORDER BY rank, id LIMIT ?) AS r ORDER BY p.place, r.rank, r.id"
);

/// Reads the column `at`, which holds a position counted from 1, and returns it as an index into a list of `length`.
fn index_in(length: usize, row: &Row, at: usize) -> StoreResult<usize> {
    let column = Column::of(row, "partitions", &"?");
    let index = (column.count(at, "place")? as usize).checked_sub(1).filter(|index| *index < length);
    index.ok_or_else(|| column.corrupt("place", "the query returned a row that was not requested"))
}

#[async_impl]
impl JointReads for PostgresBackend {
    async fn read_heads(&self, partitions: &[Partition], limits: &HeadLimits) -> StoreResult<Vec<HeadPages>> {
        let names = limits.kept.iter().map(|(kind, _)| kept_bounds((*kind).into(), None));
        let names = names.collect::<StoreResult<Vec<_>>>()?;

        let rows = self
            .read(HEADS, || {
                let mut binds = Binds::default();
                binds.partitions(partitions.iter().copied());
                for limit in [limits.active, limits.groups, limits.due] {
                    binds.int(page(limit));
                }
                binds.byte_strings(names.iter().map(|names| &names.start[..]));
                binds.byte_strings(names.iter().map(|names| &names.end[..]));
                binds.ints(limits.kept.iter().map(|(_, limit)| page(*limit)));
                binds
            })
            .await?;

        let mut empty = HeadPages::default();
        empty.kept = vec![Vec::new(); names.len()];
        let mut heads = vec![empty; partitions.len()];

        // The column `place` says which partition a row belongs to, and `list` says which of its pages.
        for row in &rows {
            let position = index_in(partitions.len(), row, 2)?;
            let partition = partitions[position];
            let head = &mut heads[position];
            let column = Column::of(row, "executions", &partition);
            match column.int(3, "list")? {
                ACTIVE => head.active.push(parse::execution(row, partition)?),
                GROUPS => head.groups.push(group(row, &GroupColumns { lane: 4, requirements: 5, record: 1 })?),
                DUE => {
                    let due_at = TimestampMs(column.int(6, "due_at")?);
                    head.due.push(DueEntry { due_at, execution: column.uuid(0, "id")? });
                }
                _ => {
                    let list = index_in(names.len(), row, 3)?;
                    let column = Column::of(row, "kept", &partition);
                    let name = column.bytes(7, "name")?;
                    let record = column.bytes(1, "record")?;
                    head.kept[list].push(kept_record(partition, limits.kept[list].0, name, record)?);
                }
            }
        }
        Ok(heads)
    }

    async fn read_queues(
        &self,
        partitions: &[Partition],
        group: &ReadyGroup,
        limit: usize,
    ) -> StoreResult<Vec<Vec<Arc<Execution>>>> {
        let requirements = group_text(&group.requirements);
        let rows = self
            .read(QUEUES, || Binds::of(&[&partitions, &group.lane_id.as_str(), &requirements.as_str(), &page(limit)]))
            .await?;
        let mut queues = vec![Vec::new(); partitions.len()];
        for row in &rows {
            let position = index_in(partitions.len(), row, 2)?;
            queues[position].push(parse::execution(row, partitions[position])?);
        }
        Ok(queues)
    }
}
