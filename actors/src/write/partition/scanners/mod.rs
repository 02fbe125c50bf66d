//! Reads the partition from the store: its queues, its timers and single records.
//!
//! Only the first entries of each queue and of the timers are in memory, in a [`window`]. The scanners refill the
//! windows and fire due timers. The [`backlog`] buffers ready executions that were read ahead of their claims. After
//! the clock has jumped, [`rebase`] shifts the timers.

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

use crate::reads::lanes::LaneTicket;
use leasehold_core::ids::LaneId;
use std::collections::BTreeMap;
use sweep::Rebasing;
use tokio_util::sync::CancellationToken;

/// The state of reads that survives a reload.
#[derive(Default)]
pub(super) struct Scanners {
    /// Cancelling this token prioritises the partition's recovery, because a caller is waiting.
    pub prioritise: CancellationToken,
    /// The lanes whose first scan a worker waits for. Dropping a ticket reports that this partition has read the lane.
    /// These are unrelated to the tickets of quotas.
    pub tickets: BTreeMap<LaneId, LaneTicket>,
    /// Tickets whose lane has been read. They are dropped once the dispatcher has the resulting offers.
    pub tickets_done: Vec<LaneTicket>,
    pub rebasing: Rebasing,
}
