//! Hides the differences between PostgreSQL and SQLite, so that `Steps::transact` is written once for both.

use futures::future::{BoxFuture, FutureExt};
use sqlx::Row;
use sqlx::error::DatabaseError;

/// A database that can hold the tables: `sqlx::Postgres` or `sqlx::Sqlite`.
pub trait Database: Dialect {}

/// Seals [`Database`].
pub trait Dialect: sqlx::Database {
    /// Begins a transaction that will write.
    const BEGIN: &'static str;

    const IS_POSTGRES: bool;

    /// Runs a statement whose parameters are texts, and then perhaps a number.
    fn rows<'c>(
        connection: &'c mut Self::Connection,
        statement: &str,
        texts: &[&str],
        number: Option<i64>,
    ) -> BoxFuture<'c, sqlx::Result<Vec<Self::Row>>>;

    /// Reads the first column.
    fn text(row: &Self::Row) -> sqlx::Result<String>;
}

/// Implements the two traits for one database. The functions are `inline`, so that only programs that call them compile
/// them.
macro_rules! dialect {
    ($database:ty, $begin:literal, $is_postgres:literal) => {
        impl Database for $database {}

        impl Dialect for $database {
            const BEGIN: &'static str = $begin;
            const IS_POSTGRES: bool = $is_postgres;

            #[inline]
            fn rows<'c>(
                connection: &'c mut Self::Connection,
                statement: &str,
                texts: &[&str],
                number: Option<i64>,
            ) -> BoxFuture<'c, sqlx::Result<Vec<Self::Row>>> {
                // The only variable part of a statement is the name of a schema, which PostgreSQL has quoted.
                let query = sqlx::query::<Self>(sqlx::AssertSqlSafe(statement.to_owned()));
                let query = texts.iter().fold(query, |query, text| query.bind(*text));
                number.into_iter().fold(query, sqlx::query::Query::bind).fetch_all(connection).boxed()
            }

            #[inline]
            fn text(row: &Self::Row) -> sqlx::Result<String> {
                row.try_get(0)
            }
        }
    };
}

#[cfg(feature = "transact-postgres")]
dialect!(sqlx::Postgres, "BEGIN", true);

#[cfg(feature = "transact-sqlite")]
dialect!(sqlx::Sqlite, "BEGIN IMMEDIATE", false);

/// Returns true if a statement has named a table that does not exist.
pub(super) fn lacks_table(error: &sqlx::Error) -> bool {
    let Some(error) = error.as_database_error() else { return false };
    error.code().as_deref() == Some("42P01") || error.message().starts_with("no such table")
}

/// Returns true if this source of an error is PostgreSQL's failure of serialization or its deadlock.
pub(crate) fn is_conflict(source: &(dyn std::error::Error + 'static)) -> bool {
    let code = source.downcast_ref::<Box<dyn DatabaseError>>().and_then(|error| error.code());
    matches!(code.as_deref(), Some("40001" | "40P01"))
}
