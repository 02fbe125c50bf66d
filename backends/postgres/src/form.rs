//! Passes rows to a statement, as arrays or as single values.
//!
//! Arrays suit the large batches of a busy node. But the server sets up an `unnest` per column, and a join,
//! before it reads the first row. A small batch avoids this cost by passing each row separately.

use crate::binds::Binds;

/// The name and the type of a column.
pub(crate) type Column = (&'static str, &'static str);

/// The form in which rows are passed to the statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Exactly one row, a value per column.
    One,
    /// One array per column, unnested.
    Many,
}

impl Form {
    /// Binds rows, column by column.
    pub(crate) fn bind(self, binds: &mut Binds, columns: impl FnOnce(&mut Binds)) {
        match self {
            Self::One => binds.one(columns),
            Self::Many => columns(binds),
        }
    }

    /// Returns the rows as an item of a `FROM` list, with the alias `x`.
    pub(crate) fn rows(self, columns: &[Column]) -> String {
        let column = |(name, kind): &Column| match self {
            Self::One => format!("?::{kind} AS {name}"),
            // In a `FROM` list the server would first copy each array into a table of its own.
            Self::Many => format!("unnest(?::{kind}[]) AS {name}"),
        };
        format!("(SELECT {}) AS x", columns.iter().map(column).collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: [Column; 2] = [("partition", "int4"), ("id", "uuid")];

    #[test]
    fn every_form_names_the_same_columns() {
        assert_eq!(Form::One.rows(&COLUMNS), "(SELECT ?::int4 AS partition, ?::uuid AS id) AS x");
        assert_eq!(Form::Many.rows(&COLUMNS), "(SELECT unnest(?::int4[]) AS partition, unnest(?::uuid[]) AS id) AS x");
    }
}
