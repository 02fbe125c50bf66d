//! Postpones the move of a partition while its previous owner is still forwarding messages to live actors.
//!
//! When a key moves here, its previous owner sends on the messages that were queued there. That node has checked only
//! that this one can decode the messages. If the partition moved again meanwhile, a further owner might reject them.

use crate::engine::EngineHandle;
use leasehold_core::partition::Partition;
use std::time::Duration;

/// The longest delay of a move that an operator has asked for.
const POSTPONE_MAX: Duration = Duration::from_secs(30);

/// Returns true if the move should be tried again later. A move that only balances the cluster can wait indefinitely.
/// One that `is_needed`, because the node is leaving or an operator asked for it, has a deadline.
pub(crate) fn postpones_move(engine: &EngineHandle, partition: Partition, is_needed: bool) -> bool {
    let Some(term) = engine.env.terms.holding(partition) else { return false };

    let now = engine.env.clock.monotonic();
    let leave_by = engine.node.kinds.activity.lock().leave_by;
    let mut times = term.departure.times();
    let deadline = leave_by.or_else(|| is_needed.then(|| *times.needed_since.get_or_insert(now) + POSTPONE_MAX));
    now < times.forwarding_until && deadline.is_none_or(|deadline| now < deadline)
}

/// Lets actors postpone the moves of a leaving node for three quarters of its grace period. The rest is for the moves.
pub(crate) fn begin_leaving(engine: &EngineHandle, grace: Duration) {
    let now = engine.env.clock.monotonic();
    engine.node.kinds.activity.lock().leave_by = Some(now + grace / 4 * 3);
}
