//! Scales the timeouts and the size of partition moves with the store's latency.
//!
//! Moving a partition to another node takes several calls to the store. With fixed timeouts, every move would fail on a
//! distant store.

use super::placement::MOVE_SIZE_MAX;
use crate::env::Env;
use std::time::Duration;

/// The maximum timeout. It stays below the default deadline of a command.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// From this latency on, round trips dominate the cost of a move, so each move carries more partitions.
const SLOW_STORE_LATENCY: Duration = Duration::from_millis(100);
/// The maximum number of partitions in one move on such a store.
const SLOW_STORE_MOVE_SIZE: usize = 128;

/// A timeout for work that calls the store.
#[derive(Clone, Copy)]
pub(super) struct StoreTimeout {
    /// The minimum timeout, which applies on a fast store.
    pub min: Duration,
    /// The number of sequential store calls to allow for.
    pub calls: u32,
}

impl StoreTimeout {
    /// Returns the timeout for the store's current latency.
    pub fn current(self, env: &Env) -> Duration {
        (call_time(env) * self.calls).clamp(self.min, WAIT_MAX)
    }
}

/// Estimates the latency of one store call. On an idle node, the heartbeats provide it.
fn call_time(env: &Env) -> Duration {
    env.pace.call_time().max(env.meters.totals().heartbeat_times.last())
}

/// Returns the maximum number of partitions in one move. [`MOVE_SIZE_MAX`] is the limit only on a fast store.
pub(super) fn move_size(env: &Env) -> usize {
    if call_time(env) < SLOW_STORE_LATENCY { MOVE_SIZE_MAX } else { SLOW_STORE_MOVE_SIZE }
}
