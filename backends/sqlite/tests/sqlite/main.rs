//! Tests the SQLite store.

mod commits;
mod inbox;
mod opening;
mod recording;
mod records;
mod suite;
mod support;
