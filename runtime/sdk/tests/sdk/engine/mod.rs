//! Workers and clients against a whole engine over the memory store.

mod branches;
mod bugs;
mod catalogue;
mod client;
#[cfg(feature = "codecs")]
mod codec;
mod current;
pub mod durable;
mod earned;
mod flows;
mod groups;
mod handlers;
mod inputs;
mod keys;
mod leases;
mod limits;
pub mod log;
mod mistakes;
mod ordered;
mod outages;
mod overload;
mod prefetch;
mod races;
mod reactions;
pub mod rig;
mod schedules;
mod slow_store;
mod spans;
mod stage;
mod steps;
mod stops;
mod timeouts;
#[cfg(all(feature = "transact-postgres", feature = "transact-sqlite"))]
pub mod transact;
mod trips;
mod waits;
mod warnings;
