//! Tests the memory store.

mod faults;
mod inbox;
mod indexes;
mod store;
mod support;
