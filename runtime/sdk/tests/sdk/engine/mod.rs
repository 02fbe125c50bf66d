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
#[cfg(feature = "anyhow")]
mod error_chains;
#[cfg(feature = "eyre")]
mod error_types;
mod failure_log;
mod fallbacks;
mod flows;
mod groups;
mod handlers;
mod inputs;
mod keys;
mod leases;
mod limits;
pub mod log;
mod middleware;
mod mistakes;
mod notifications;
mod ordered;
mod outages;
mod overload;
mod prefetch;
mod races;
mod reactions;
mod refunds;
mod results;
pub mod rig;
mod schedules;
mod slow_store;
mod spans;
mod spawned_frames;
mod stage;
pub mod steps;
mod stops;
mod timeouts;
mod traces;
#[cfg(all(feature = "transact-postgres", feature = "transact-sqlite"))]
pub mod transact;
mod trips;
pub mod typed;
mod variants;
mod waits;
mod warnings;
