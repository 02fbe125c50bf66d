//! Pieces of SQL that find a row by its key, whatever the statistics say.
//!
//! A plan may be made while a table is empty, and lasts while it grows. All plans of an empty table cost the same,
//! so each statement must leave the planner only the good one:
//!
//! * A read looks each key up in a subquery with `LIMIT`, which cannot become a join.
//! * An update or delete compares the first column of the key with `= ANY (ARRAY[…])`. With `=`, the planner may
//!   walk the whole index for a join.
//! * `executions_done` has a second index with the key's columns. Only [`row_of`] avoids it.

/// Selects a value of one execution's row `o`. The order, which `=` would make void, chooses the index.
macro_rules! row_of {
    ($table:literal, $value:expr, $partition:literal, $id:literal) => {
        concat!(
            concat!("(SELECT ", $value, " FROM @", $table, " AS o WHERE o.partition = ", $partition),
            concat!(" AND o.id BETWEEN ", $id, " AND ", $id, " ORDER BY o.id LIMIT 1)"),
        )
    };
}

/// Selects a value of a partition's pack `c`, without passing its dead versions.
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

/// The present record of the row `o` of `executions`.
macro_rules! present_record {
    () => {
        concat!(
            "coalesce(",
            $crate::lookup::pack_of!("c.records[array_position(c.ids, o.id)]", "o.partition"),
            ", o.record)"
        )
    };
}

/// The rows of a partition's ready executions, from `FROM` to a first condition.
macro_rules! ready_in {
    ($partition:literal) => {
        concat!(
            concat!(" FROM @executions WHERE rank IS NOT NULL AND partition = ", $partition),
            concat!(" AND array_position(", $crate::lookup::pack_of!("c.ids", $partition), ", id) IS NULL "),
        )
    };
}

/// The entries `m` of a partition's pack that no active row stands for, from `FROM` to a first condition.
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
