//! Counts accepted work that did not run, so that the engine can report it to operators as a finding.

pub(super) mod keep_losses;
pub(super) mod losses;
