//! Tests the PostgreSQL store.

mod commits;
mod fencing;
mod heartbeats;
mod inbox;
mod joint;
mod opening;
mod pooler;
mod records;
mod suite;
mod support;
mod watch;
