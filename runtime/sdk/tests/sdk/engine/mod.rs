//! Workers and clients against a whole engine over the memory store.

mod client;
mod flows;
mod handlers;
mod inputs;
mod keys;
mod leases;
mod limits;
mod mistakes;
mod prefetch;
mod rig;
mod schedules;
mod slow_store;
mod spans;
mod stage;
mod steps;
#[cfg(all(feature = "transact-postgres", feature = "transact-sqlite"))]
pub mod transact;
mod trips;
mod waits;
