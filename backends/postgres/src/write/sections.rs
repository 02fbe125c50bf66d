//! Defines the *sections* of the commit statement: one query for each table and kind of change.
//!
//! The commit statement writes a whole batch in one round trip, and includes only the sections that have rows. All
//! sections see the same snapshot, and no row appears in two of them. None runs before the
//! [ownership check](super::head) has advanced the committer's row in `heads`.
//!
//! Conditions such as `= ANY (ARRAY[x])` and lookups by `ctid` force the planner to use the right index, as `lookup`
//! explains. The table `claims` holds [packs of recent claims](super::packs). `@name` is a table in the store's schema.

use super::rows::Rows;
use super::values::{
    BLOB, BLOB_KEY, CHANGING, ENDED, FIXED, KEPT, KEPT_NAME, KEYS, PACK, bind_blobs, bind_changing, bind_ended,
    bind_fixed, bind_ids, bind_kept, bind_keys, bind_packed,
};
use crate::binds::Binds;
use crate::form::Column;
use crate::lookup::{pack_of, row_of};
use std::ops::Range;

/// One data-modifying `WITH` query of the commit statement.
pub(super) struct Section {
    /// Its name within the statement.
    pub(super) name: &'static str,
    /// The columns of its input rows, as groups that are concatenated.
    pub(super) takes: &'static [&'static [Column]],
    /// Its SQL. `{x}` stands for the input rows, whose alias is `x`, and `{group}` for the index key of their
    /// requirements.
    pub(super) change: &'static str,
    /// If set, every input row must match a stored row. Otherwise the commit fails, and reports this table as damaged.
    pub(super) finds: Option<&'static str>,
    /// The most rows that the section can have in a *small* batch, where each row gets its own copy of the query, with
    /// plain values instead of arrays. With 0, a batch that uses the section is never small.
    pub(super) few: usize,
    /// Returns the number of its rows in a batch.
    pub(super) count: fn(&Rows) -> usize,
    /// Binds a range of its rows, in the order of the values in `change`.
    pub(super) bind: fn(&Rows, Range<usize>, &mut Binds),
}

/// The most kept records that a small batch can insert, update or delete. One command rarely changes more.
pub(super) const FEW: usize = 4;

/// All sections. Those named `hot_*` write open executions, and those named `done_*` write finished ones.
pub(super) static SECTIONS: [Section; 23] = [
    Section {
        name: "packs_replaced",
        takes: &[PACK],
        // `>=` also finds a newer version of the pack, which the background task in `unpack` may write meanwhile.
        change: concat!(
            "UPDATE @claims AS e SET seq = e.seq + 1, ids = (?::uuid[])[x.first:x.last], \
                expiries = (?::int8[])[x.first:x.last], workers = (?::text[])[x.first:x.last], \
                records = (?::bytea[])[x.first:x.last] FROM {x} \
            WHERE e.partition = ANY (ARRAY[x.partition]) AND e.seq >= ",
            pack_of!("c.seq", "x.partition"),
            " RETURNING 1"
        ),
        finds: Some("claims"),
        few: 0,
        count: |rows| rows.packed.len(),
        bind: |rows, at, binds| bind_packed(&rows.packed[at], binds),
    },
    Section {
        name: "packs_emptied",
        takes: &[&[("partition", "int4")]],
        change: concat!(
            "UPDATE @claims AS e SET seq = e.seq + 1, ids = '{}', expiries = '{}', workers = '{}', records = '{}' \
            FROM {x} WHERE e.partition = ANY (ARRAY[x.partition]) AND e.seq >= ",
            pack_of!("c.seq", "x.partition"),
            " RETURNING 1"
        ),
        finds: Some("claims"),
        few: 0,
        count: |rows| rows.emptied.len(),
        bind: |rows, at, binds| binds.partitions(rows.emptied[at].iter().map(|(partition, ())| *partition)),
    },
    Section {
        name: "hot_updated",
        takes: &[KEYS, CHANGING],
        change: "UPDATE @executions AS e SET lane = x.lane, priority = x.priority, \
            lifecycle_phase = x.lifecycle_phase, public_state = x.public_state, queue = x.queue, rank = x.rank, \
            score = x.score, due_at = x.due_at, lease_expires_at = x.lease_expires_at, \
            worker_instance = x.worker_instance, record = x.record FROM {x} \
            WHERE e.partition = ANY (ARRAY[x.partition]) AND e.id = x.id RETURNING 1",
        finds: Some("executions"),
        few: 1,
        count: |rows| rows.hot.updated.len(),
        bind: |rows, at, binds| {
            bind_keys(&rows.hot.updated[at.clone()], binds);
            bind_changing(&rows.hot.updated[at], binds);
        },
    },
    Section {
        name: "hot_deleted",
        takes: &[KEYS],
        change: "DELETE FROM @executions AS e USING {x} \
            WHERE e.partition = ANY (ARRAY[x.partition]) AND e.id = x.id RETURNING 1",
        finds: Some("executions"),
        few: 1,
        count: |rows| rows.hot.deleted.len(),
        bind: |rows, at, binds| bind_ids(&rows.hot.deleted[at], binds),
    },
    Section {
        name: "hot_inserted",
        takes: &[KEYS, CHANGING, FIXED],
        change: "INSERT INTO @executions (partition, id, lane, priority, lifecycle_phase, public_state, queue, rank, \
                score, due_at, lease_expires_at, worker_instance, record, namespace, kind, requirements, created_at) \
            SELECT x.partition, x.id, x.lane, x.priority, x.lifecycle_phase, x.public_state, x.queue, x.rank, \
                x.score, x.due_at, x.lease_expires_at, x.worker_instance, x.record, x.namespace, x.kind, \
                {group}, x.created_at \
            FROM {x}",
        finds: None,
        few: 1,
        count: |rows| rows.hot.inserted.len(),
        bind: |rows, at, binds| {
            bind_keys(&rows.hot.inserted[at.clone()], binds);
            bind_changing(&rows.hot.inserted[at.clone()], binds);
            bind_fixed(&rows.hot.inserted[at], binds);
        },
    },
    Section {
        name: "done_updated",
        takes: &[KEYS, ENDED],
        change: concat!(
            "UPDATE @executions_done AS e SET lane = x.lane, priority = x.priority, \
            public_state = x.public_state, score = x.score, completed_at = x.completed_at, record = x.record FROM {x} \
            WHERE e.ctid = ",
            row_of!("executions_done", "o.ctid", "x.partition", "x.id"),
            " RETURNING 1"
        ),
        finds: Some("executions_done"),
        few: 1,
        count: |rows| rows.done.updated.len(),
        bind: |rows, at, binds| {
            bind_keys(&rows.done.updated[at.clone()], binds);
            bind_ended(&rows.done.updated[at], binds);
        },
    },
    Section {
        name: "done_deleted",
        takes: &[KEYS],
        change: concat!(
            "DELETE FROM @executions_done AS e USING {x} \
            WHERE e.ctid = ",
            row_of!("executions_done", "o.ctid", "x.partition", "x.id"),
            " RETURNING 1"
        ),
        finds: Some("executions_done"),
        few: 1,
        count: |rows| rows.done.deleted.len(),
        bind: |rows, at, binds| bind_ids(&rows.done.deleted[at], binds),
    },
    Section {
        name: "done_inserted",
        takes: &[KEYS, ENDED, FIXED],
        change: "INSERT INTO @executions_done (partition, id, lane, priority, public_state, score, completed_at, \
                record, namespace, kind, requirements, created_at) \
            SELECT x.partition, x.id, x.lane, x.priority, x.public_state, x.score, x.completed_at, x.record, \
                x.namespace, x.kind, {group}, x.created_at \
            FROM {x}",
        finds: None,
        few: 1,
        count: |rows| rows.done.inserted.len(),
        bind: |rows, at, binds| {
            bind_keys(&rows.done.inserted[at.clone()], binds);
            bind_ended(&rows.done.inserted[at.clone()], binds);
            bind_fixed(&rows.done.inserted[at], binds);
        },
    },
    Section {
        name: "blobs_inserted",
        takes: &[BLOB_KEY, BLOB],
        change: "INSERT INTO @blobs (execution, partition, kind, bytes) \
            SELECT x.execution, x.partition, x.kind, x.bytes FROM {x}",
        finds: None,
        few: 1,
        count: |rows| rows.new_blobs.len(),
        bind: |rows, at, binds| bind_blobs(&rows.new_blobs[at], binds),
    },
    Section {
        name: "blobs_put",
        takes: &[BLOB_KEY, BLOB],
        change: "INSERT INTO @blobs (execution, partition, kind, bytes) \
            SELECT x.execution, x.partition, x.kind, x.bytes FROM {x} \
            ON CONFLICT (execution, partition, kind) DO UPDATE SET bytes = excluded.bytes",
        finds: None,
        few: 1,
        count: |rows| rows.blobs.len(),
        bind: |rows, at, binds| bind_blobs(&rows.blobs[at], binds),
    },
    Section {
        name: "blobs_deleted",
        takes: &[BLOB_KEY],
        change: "DELETE FROM @blobs AS b USING {x} \
            WHERE b.execution = ANY (ARRAY[x.execution]) AND b.partition = x.partition AND b.kind = x.kind",
        finds: None,
        few: 1,
        count: |rows| rows.deleted_blobs.len(),
        bind: |rows, at, binds| {
            binds.uuids(rows.deleted_blobs[at.clone()].iter().map(|(_, key)| key.execution));
            binds.partitions(rows.deleted_blobs[at.clone()].iter().map(|(partition, _)| *partition));
            binds.texts(rows.deleted_blobs[at].iter().map(|(_, key)| key.kind.as_str()));
        },
    },
    Section {
        name: "attempts_put",
        takes: &[&[("execution", "uuid"), ("partition", "int4"), ("idx", "int8"), ("record", "bytea")]],
        change: "INSERT INTO @attempts (execution, partition, idx, record) \
            SELECT x.execution, x.partition, x.idx, x.record FROM {x} \
            ON CONFLICT (execution, partition, idx) DO UPDATE SET record = excluded.record",
        finds: None,
        few: 1,
        count: |rows| rows.common.attempts.len(),
        bind: |rows, at, binds| {
            binds.uuids(rows.common.attempts[at.clone()].iter().map(|(_, (key, _))| key.execution));
            binds.partitions(rows.common.attempts[at.clone()].iter().map(|(partition, _)| *partition));
            binds.ints(rows.common.attempts[at.clone()].iter().map(|(_, (key, _))| i64::from(key.index.0)));
            binds.byte_strings(rows.common.attempts[at].iter().map(|(_, (_, record))| &record[..]));
        },
    },
    Section {
        name: "attempts_deleted",
        takes: &[&[("execution", "uuid"), ("partition", "int4"), ("idx", "int8")]],
        change: "DELETE FROM @attempts AS a USING {x} \
            WHERE a.execution = ANY (ARRAY[x.execution]) AND a.partition = x.partition AND a.idx = x.idx",
        finds: None,
        few: 1,
        count: |rows| rows.common.deleted_attempts.len(),
        bind: |rows, at, binds| {
            binds.uuids(rows.common.deleted_attempts[at.clone()].iter().map(|(_, key)| key.execution));
            binds.partitions(rows.common.deleted_attempts[at.clone()].iter().map(|(partition, _)| *partition));
            binds.ints(rows.common.deleted_attempts[at].iter().map(|(_, key)| i64::from(key.index.0)));
        },
    },
    Section {
        name: "idempotency_put",
        takes: &[&[
            ("partition", "int4"),
            ("namespace", "text"),
            ("key", "text"),
            ("execution_partition", "int4"),
            ("execution", "uuid"),
            ("expires_at", "int8"),
        ]],
        change: "INSERT INTO @idempotency (partition, namespace, key, execution_partition, execution, expires_at) \
            SELECT x.partition, x.namespace, x.key, x.execution_partition, x.execution, x.expires_at FROM {x} \
            ON CONFLICT (partition, namespace, key) DO UPDATE SET execution_partition = excluded.execution_partition, \
            execution = excluded.execution, expires_at = excluded.expires_at",
        finds: None,
        few: 1,
        count: |rows| rows.common.idempotency.len(),
        bind: |rows, at, binds| {
            let rows = &rows.common.idempotency[at];
            binds.partitions(rows.iter().map(|(partition, _)| *partition));
            binds.texts(rows.iter().map(|(_, row)| row.key.namespace.as_str()));
            binds.texts(rows.iter().map(|(_, row)| &*row.key.key));
            binds.partitions(rows.iter().map(|(_, row)| row.execution_id.home()));
            binds.uuids(rows.iter().map(|(_, row)| row.execution_id.uuid()));
            binds.ints(rows.iter().map(|(_, row)| row.expires_at.0));
        },
    },
    Section {
        name: "idempotency_deleted",
        takes: &[&[("partition", "int4"), ("namespace", "text"), ("key", "text")]],
        change: "DELETE FROM @idempotency AS i USING {x} \
            WHERE i.partition = ANY (ARRAY[x.partition]) AND i.namespace = x.namespace AND i.key = x.key",
        finds: None,
        few: 1,
        count: |rows| rows.common.deleted_idempotency.len(),
        bind: |rows, at, binds| {
            let rows = &rows.common.deleted_idempotency[at];
            binds.partitions(rows.iter().map(|(partition, _)| *partition));
            binds.texts(rows.iter().map(|(_, key)| key.namespace.as_str()));
            binds.texts(rows.iter().map(|(_, key)| &*key.key));
        },
    },
    Section {
        name: "lanes_put",
        takes: &[&[("lane", "text"), ("partition", "int4"), ("state", "text"), ("registered_at", "int8")]],
        change: "INSERT INTO @lanes (lane, partition, state, registered_at) \
            SELECT x.lane, x.partition, x.state, x.registered_at FROM {x} \
            ON CONFLICT (lane, partition) DO UPDATE SET state = excluded.state, registered_at = excluded.registered_at",
        finds: None,
        few: 1,
        count: |rows| rows.common.lanes.len(),
        bind: |rows, at, binds| {
            let rows = &rows.common.lanes[at];
            binds.texts(rows.iter().map(|(_, lane)| lane.lane_id.as_str()));
            binds.partitions(rows.iter().map(|(partition, _)| *partition));
            binds.texts(rows.iter().map(|(_, lane)| lane.state.as_str()));
            binds.ints(rows.iter().map(|(_, lane)| lane.registered_at.0));
        },
    },
    Section {
        name: "lanes_deleted",
        takes: &[&[("lane", "text"), ("partition", "int4")]],
        change: "DELETE FROM @lanes AS l USING {x} \
            WHERE l.lane = ANY (ARRAY[x.lane]) AND l.partition = x.partition",
        finds: None,
        few: 1,
        count: |rows| rows.common.deleted_lanes.len(),
        bind: |rows, at, binds| {
            binds.texts(rows.common.deleted_lanes[at.clone()].iter().map(|(_, lane)| lane.as_str()));
            binds.partitions(rows.common.deleted_lanes[at].iter().map(|(partition, _)| *partition));
        },
    },
    Section {
        name: "kept_inserted",
        takes: &[KEPT_NAME, KEPT],
        change: "INSERT INTO @kept (partition, name, record) \
            SELECT x.partition, x.name, x.record FROM {x}",
        finds: None,
        few: FEW,
        count: |rows| rows.new_kept.len(),
        bind: |rows, at, binds| bind_kept(&rows.new_kept[at], binds),
    },
    Section {
        name: "kept_updated",
        takes: &[KEPT_NAME, KEPT],
        change: "UPDATE @kept AS k SET record = x.record FROM {x} \
            WHERE k.partition = ANY (ARRAY[x.partition]) AND k.name = x.name RETURNING 1",
        finds: Some("kept"),
        few: FEW,
        count: |rows| rows.common.kept.len(),
        bind: |rows, at, binds| bind_kept(&rows.common.kept[at], binds),
    },
    Section {
        name: "kept_deleted",
        takes: &[KEPT_NAME],
        change: "DELETE FROM @kept AS k USING {x} \
            WHERE k.partition = ANY (ARRAY[x.partition]) AND k.name = x.name",
        finds: None,
        few: FEW,
        count: |rows| rows.common.deleted_kept.len(),
        bind: |rows, at, binds| {
            binds.partitions(rows.common.deleted_kept[at.clone()].iter().map(|(partition, _)| *partition));
            binds.byte_strings(rows.common.deleted_kept[at].iter().map(|(_, name)| &name[..]));
        },
    },
    Section {
        name: "events_appended",
        takes: &[&[
            ("partition", "int4"),
            ("epoch", "int8"),
            ("number", "int8"),
            ("execution", "uuid"),
            ("at", "int8"),
            ("record", "bytea"),
        ]],
        change: "INSERT INTO @events (partition, epoch, number, execution, at, record) \
            SELECT x.partition, x.epoch, x.number, x.execution, x.at, x.record FROM {x}",
        finds: None,
        few: 1,
        count: |rows| rows.common.events.len(),
        bind: |rows, at, binds| {
            let rows = &rows.common.events[at];
            binds.partitions(rows.iter().map(|(partition, _)| *partition));
            binds.ints(rows.iter().map(|(_, event)| event.epoch));
            binds.ints(rows.iter().map(|(_, event)| event.number));
            binds.uuids(rows.iter().map(|(_, event)| event.execution));
            binds.ints(rows.iter().map(|(_, event)| event.at));
            binds.byte_strings(rows.iter().map(|(_, event)| &event.record[..]));
        },
    },
    Section {
        name: "events_trimmed",
        takes: &[&[("partition", "int4"), ("epoch", "int8"), ("number", "int8")]],
        // The offset keeps the planner from a join that reads whole logs.
        change: "DELETE FROM @events WHERE ctid = ANY (ARRAY(SELECT o.place FROM {x}, LATERAL ( \
            SELECT e.ctid AS place FROM @events AS e \
            WHERE e.partition = x.partition AND e.epoch < x.epoch UNION ALL SELECT e.ctid FROM @events AS e \
            WHERE e.partition = x.partition AND e.epoch = x.epoch AND e.number <= x.number OFFSET 0) AS o))",
        finds: None,
        few: 1,
        count: |rows| rows.common.trims.len(),
        bind: |rows, at, binds| {
            let rows = &rows.common.trims[at];
            binds.partitions(rows.iter().map(|(partition, _)| *partition));
            binds.ints(rows.iter().map(|(_, (epoch, _))| *epoch));
            binds.ints(rows.iter().map(|(_, (_, number))| *number));
        },
    },
    Section {
        name: "inbox_deleted",
        takes: &[&[("number", "int8")]],
        change: "DELETE FROM @inbox AS i USING {x} WHERE i.number = ANY (ARRAY[x.number])",
        finds: None,
        few: 1,
        count: |rows| rows.common.inbox.len(),
        bind: |rows, at, binds| binds.ints(rows.common.inbox[at].iter().map(|(_, number)| *number)),
    },
];
