//! Tests the Redis store.

mod commits;
mod damage;
mod events;
mod faults;
mod kept;
mod opening;
mod ownership;
mod servers;
mod suite;
mod support;
mod the;
