//! Reads the partition from the store: its queues, its timers and single records.

pub(super) mod backlog;
pub(super) mod loads;
mod read_ahead;
pub(super) mod ready;
mod rebase;
pub(super) mod scans;
mod sweep;
mod tick;
pub(super) mod timers;
mod watchdog;
pub(super) mod window;

use crate::env::read_order::LaneTicket;
use leasehold_core::ids::LaneId;
use std::collections::BTreeMap;
use sweep::Rebasing;
use tokio_util::sync::CancellationToken;

/// The state of reads that survives a reload.
#[derive(Default)]
pub(super) struct Scanners {
    /// Puts the read of the head before others, because a caller waits.
    pub hurry: CancellationToken,
    /// Held until the lane is read, and then until the dispatcher knows the result.
    pub tickets: BTreeMap<LaneId, LaneTicket>,
    pub tickets_done: Vec<LaneTicket>,
    pub rebasing: Rebasing,
}
