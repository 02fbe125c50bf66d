//! Reads the partition from the store: its head, its queues, its timers and single records.

mod backlog;
mod head;
mod loads;
mod read_ahead;
mod ready;
mod rebase;
mod recovery;
pub(super) mod scans;
mod sweep;
mod tick;
mod timers;
mod watchdog;
pub(super) mod window;

use crate::env::Env;
use crate::env::read_order::LaneTicket;
use backlog::Backlog;
use leasehold_core::ids::LaneId;
use loads::Loads;
use ready::Ready;
use std::collections::BTreeMap;
use sweep::Rebasing;
use timers::Timers;
use tokio_util::sync::CancellationToken;

/// The windows on the store's indexes, and the reads that fill them.
pub(super) struct Scanners {
    /// Puts the read of the head before others, because a caller waits.
    pub hurry: CancellationToken,
    pub loads: Loads,
    pub ready: Ready,
    pub backlog: Backlog,
    /// Held until the lane is read, and then until the dispatcher knows the result.
    pub tickets: BTreeMap<LaneId, LaneTicket>,
    pub tickets_done: Vec<LaneTicket>,
    pub timers: Timers,
    pub rebasing: Rebasing,
}

impl Scanners {
    pub fn new(env: &Env) -> Self {
        Self {
            hurry: CancellationToken::new(),
            loads: Loads::default(),
            ready: Ready::new(&env.options),
            backlog: Backlog::new(env.cache.backlog_share(env.options.partitions.num_flow_partitions)),
            tickets: BTreeMap::new(),
            tickets_done: Vec::new(),
            timers: Timers::new(env.options.due_window),
            rebasing: Rebasing::default(),
        }
    }

    /// Forgets all that a life has read.
    fn restart(&mut self) {
        self.loads.restart();
        self.ready.restart();
        self.backlog.restart();
        self.timers.restart();
    }
}
