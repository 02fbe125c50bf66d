//! Programs that are drawn from a seed, the ledger of their effects, and the judge of both. Nothing here does I/O.

pub(crate) mod draw;
pub mod errands;
mod judge;
pub(crate) mod ledger;
mod path;
pub(crate) mod program;

pub use judge::{Findings, is_park_for_abandoned_step, judge};
pub use ledger::Ledger;
pub use program::Line;
