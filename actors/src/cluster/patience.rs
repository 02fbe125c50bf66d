//! Scales the waits and the size of moves by the speed of the store.

use super::placement::LEAVING_MAX;
use crate::env::Env;
use std::time::Duration;

/// The longest wait. It stays below the default deadline of a command.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The time of a call from which a move's round trips cost more than its partitions, and the size of a move then.
const FAR: Duration = Duration::from_millis(100);
const FAR_LEAVING_MAX: usize = 128;

/// A wait for work that calls the store.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    /// The wait on a fast store.
    pub least: Duration,
    /// The calls that the work may need, one after the other.
    pub calls: u32,
}

impl Patience {
    pub fn now(self, env: &Env) -> Duration {
        (call_time(env) * self.calls).clamp(self.least, WAIT_MAX)
    }
}

/// Returns the present time of a call. An idle node knows it from its heartbeats.
fn call_time(env: &Env) -> Duration {
    env.pace.call_time().max(env.meters.totals().heartbeat_times.last())
}

/// Returns the most partitions of one move.
pub(super) fn move_size(env: &Env) -> usize {
    if call_time(env) < FAR { LEAVING_MAX } else { FAR_LEAVING_MAX }
}
