//! Counts accepted work that did not run, so that findings can report it.
//!
//! A *finding* is a problem that the engine shows to operators.

pub(super) mod keep_losses;
pub(super) mod losses;
