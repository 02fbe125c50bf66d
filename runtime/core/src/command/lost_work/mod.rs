//! Counts accepted work that did not run, so that findings can report it.

pub(super) mod keep_losses;
pub(super) mod losses;
