//! Steps that commit once in the application's own PostgreSQL or SQLite; see [`Steps::transact`](crate::Steps::transact).
//!
//! The engine cannot abort that transaction, so the proof lies in the same database. `leasehold_steps` has a row for
//! each committed step. `leasehold_fences` has the highest lease epoch of each execution, and stops older workers.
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
