//! Tests the memory store.

mod faults;
mod inbox;
mod indexes;
mod membership;
mod store;
mod support;
