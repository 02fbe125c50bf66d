//! Provides pieces of SQL that make PostgreSQL find a row through the right index, whatever its table statistics say.
//!
//! The server may plan a prepared statement while a table is empty, and keeps that plan while the table grows. On an
//! empty table a full scan looks as cheap as a lookup. So each statement must leave the planner only the good plan:
//!
//! * A read looks each key up in a subquery with `LIMIT`, which cannot become a join.
//! * An update or delete compares the first column of the key with `= ANY (ARRAY[…])`. With `=`, the planner may
//!   walk the whole index for a join.
//! * `executions_done` has a second index with the key's columns. Only [`row_of`] avoids it.
//!
//! Several of these macros also read the [packs of recent claims](crate::write::packs), which override the rows of
//! executions that still look ready. In SQL texts, `@name` is a table in the store's schema.

/// Selects a value of one execution's row `o`. The `ORDER BY` makes the planner choose the primary key. With `=` in
/// place of `BETWEEN`, the planner would drop that order.
macro_rules! row_of {
    ($table:literal, $value:expr, $partition:literal, $id:literal) => {
        concat!(
            concat!("(SELECT ", $value, " FROM @", $table, " AS o WHERE o.partition = ", $partition),
            concat!(" AND o.id BETWEEN ", $id, " AND ", $id, " ORDER BY o.id LIMIT 1)"),
        )
    };
}

/// Selects a value of a partition's pack `c`. Each update raises `seq`, so reading the index backwards finds the live
/// version before any dead one.
macro_rules! pack_of {
    ($value:expr, $partition:literal) => {
        concat!(
            "(SELECT ",
            $value,
            " FROM @claims AS c WHERE c.partition = ",
            $partition,
            " ORDER BY c.seq DESC LIMIT 1)"
        )
    };
}

/// Selects the current record of the row `o` of `executions`: the pack's entry if there is one, and otherwise the
/// row's.
macro_rules! present_record {
    () => {
        concat!(
            "coalesce(",
            $crate::lookup::pack_of!("c.records[array_position(c.ids, o.id)]", "o.partition"),
            ", o.record)"
        )
    };
}

/// Selects the rows of a partition's ready executions, without those that its pack shows as claimed. It expands to
/// `FROM` and a first condition, to which the caller can add more with `AND`.
macro_rules! ready_in {
    ($partition:literal) => {
        concat!(
            concat!(" FROM @executions WHERE rank IS NOT NULL AND partition = ", $partition),
            // With a subquery, the server hashes the ids once. With the plain array, it would search them for each row.
            concat!(" AND id NOT IN (SELECT unnest(", $crate::lookup::pack_of!("c.ids", $partition), ")) "),
        )
    };
}

/// Selects the entries `m` of a partition's pack whose execution is still open, but has no active row yet. It expands
/// to `FROM` and a first condition.
macro_rules! packed_in {
    ($partition:literal) => {
        concat!(
            concat!(" FROM ", $crate::lookup::pack_of!("c.*", $partition), " AS c, "),
            "unnest(c.ids, c.expiries, c.records) AS m (id, expiry, record) WHERE ",
            $crate::lookup::row_of!("executions", "o.queue <> 'active'", $partition, "m.id"),
        )
    };
}

pub(crate) use {pack_of, packed_in, present_record, ready_in, row_of};
