//! Tests the PostgreSQL store.

mod commits;
mod connection_limit;
mod costs;
mod fencing;
mod heads;
mod heartbeats;
mod inbox;
mod joint;
mod opening;
mod packs;
mod pooler;
mod readers;
mod records;
mod suite;
mod support;
mod watch;
