//! Reads the partition from the store: its head, its queues, its timers and single records.

pub(super) mod backlog;
pub(super) mod head;
pub(super) mod loads;
pub(super) mod read_ahead;
pub(super) mod ready;
pub(super) mod rebase;
pub(super) mod recovery;
pub(super) mod scans;
pub(super) mod sweep;
pub(super) mod tick;
pub(super) mod timers;
pub(super) mod watchdog;
pub(super) mod window;
