//! Tests the SQLite store.

mod commits;
mod inbox;
mod opening;
mod records;
mod suite;
mod support;
mod wal_size;
