//! Loads, reloads, hands over and stops a partition.
//!
//! ```text
//! Loading -> Serving -> Leaving -> Given     handover to another node
//!    ^        |   |
//!    +--------+   v                          a commit failed
//!    +------- Reloading                      an index was repaired
//! ```
//!
//! Each load starts a new [`Generation`](generation::Generation). Any phase can end in `Lost`.

pub(super) mod generation;
mod handover;
mod initial_load;
pub(super) mod phase;
mod recovery;
mod reload;
mod shutdown;
