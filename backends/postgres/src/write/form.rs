//! Passes rows to the commit statement, as arrays or as single values.
//!
//! Arrays suit the large batches of a busy node. But the server sets up an `unnest` per column, and a join,
//! before it reads the first row. A small batch avoids this cost by passing each row separately.

use crate::binds::Binds;

/// The name and the type of a column.
pub(super) type Column = (&'static str, &'static str);

/// The form in which rows are passed to the statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// Exactly one row, a value per column.
    One,
    /// One array per column, unnested.
    Many,
}

impl Form {
    /// Binds rows, column by column.
    pub(super) fn bind(self, binds: &mut Binds, columns: impl FnOnce(&mut Binds)) {
        match self {
            Self::One => binds.one(columns),
            Self::Many => columns(binds),
        }
    }

    /// The rows as an item of a `FROM` list, called `x`.
    pub(super) fn rows(self, columns: &[Column]) -> String {
        let list = |item: &dyn Fn(&Column) -> String| columns.iter().map(item).collect::<Vec<_>>().join(", ");
        match self {
            Self::One => format!("(SELECT {}) AS x", list(&|(name, kind)| format!("?::{kind} AS {name}"))),
            Self::Many => format!(
                "unnest({}) AS x({})",
                list(&|(_, kind)| format!("?::{kind}[]")),
                list(&|(name, _)| (*name).to_owned())
            ),
        }
    }

    /// The same for rows to be inserted. The server takes half as long again to
    /// insert what `unnest` has made as it is than to make a row of its columns
    /// first, which it does where there is a condition to be met.
    pub(super) fn new_rows(self, columns: &[Column]) -> String {
        let gate = if self == Self::Many { " WHERE EXISTS (SELECT FROM head)" } else { "" };
        self.rows(columns) + gate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: [Column; 2] = [("partition", "int4"), ("id", "uuid")];

    #[test]
    fn every_form_names_the_same_columns() {
        assert_eq!(Form::One.rows(&COLUMNS), "(SELECT ?::int4 AS partition, ?::uuid AS id) AS x");
        assert_eq!(Form::Many.rows(&COLUMNS), "unnest(?::int4[], ?::uuid[]) AS x(partition, id)");
    }
}
