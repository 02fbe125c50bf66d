//! Reads, builds and checks the index on tags. The core writes its entries with each execution.

pub(crate) mod build;
pub(crate) mod check;
mod lookup;
mod messages;

pub(crate) use lookup::TagLookup;
