//! Acts when time has passed: due timers, stored commands, and jumps of the clock.

pub(super) mod age;
pub(super) mod apply_due_timers;
pub(super) mod deferred;
pub(super) mod promote_delayed;
pub(super) mod rebase;
