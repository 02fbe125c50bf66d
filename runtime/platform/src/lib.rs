//! Provides time, randomness and background threads.
//!
//! This crate is internal to `leasehold`. Applications should use only the items that the stable crates expose.
//!
//! The engine and the workers take a [`Clock`] and an [`Entropy`] as parameters, so that a simulation can reproduce a
//! failure from its seed.

pub mod background;
mod backoff;
mod clock;
mod entropy;

pub use backoff::Backoff;
pub use clock::{Clock, ManualClock, Sleep, SystemClock};
pub use entropy::{Entropy, SeededEntropy, SystemEntropy};
