//! Steps that commit once in the application's own PostgreSQL or SQLite; see [`Steps::transact`](crate::Steps::transact).
//!
//! The engine cannot abort the application's transaction, so two tables in the same database prevent a second commit:
//!
//! * `leasehold_steps` has a row for each committed step. The row is written in the step's own transaction.
//! * `leasehold_fences` has the highest lease epoch of each execution. It stops a worker whose lease is older.
//!
//! It needs the feature `transact-postgres` or `transact-sqlite`.

mod database;
mod proof;
mod sql;
mod step;
mod tables;

pub use database::Database;
pub(crate) use database::is_conflict;
/// The version of `sqlx` whose pools this module takes.
pub use sqlx;
pub use step::Tx;
pub use tables::{PruneError, create_tables, prune};
