//! Postpones the move of a partition while live actors are still busy with earlier moves.
//!
//! There are two reasons to postpone a move:
//!
//! * The partition has just moved here, and its previous owner is still forwarding the messages that were queued there.
//!   That node has checked only that this one can decode them, so a third owner might reject them.
//! * Too many actors of earlier moves are still stopping. Their stop hooks wait in a queue, and the callers of a key
//!   that has moved wait for its hook. So that queue must stay short.

use crate::engine::EngineHandle;
use leasehold_core::partition::Partition;
use std::time::Duration;

/// The longest delay of a move that an operator has asked for.
const POSTPONE_MAX: Duration = Duration::from_secs(30);
/// No further partition moves while the stop hooks of those before it are expected to take longer than this.
const HOOKS_MAX: Duration = Duration::from_secs(3);
/// This many leaving actors never delay a move, so that a few hung ones cannot stop all balancing.
const LEAVING_MIN: u32 = 32;
/// The actors of a partition count as leaving for this long after its move was allowed. By then its [ownership
/// term](crate::apps::ownership_term) has ended, so they count for that reason.
const RELEASE_MAX: Duration = Duration::from_secs(1);

/// Returns true if the move should be tried again later.
///
/// A move that only balances the cluster can wait indefinitely. One that `is_needed`, because the node is leaving or an
/// operator asked for it, has a deadline.
pub(crate) fn postpones_move(engine: &EngineHandle, partition: Partition, is_needed: bool) -> bool {
    let Some(term) = engine.env.terms.holding(partition) else { return false };

    let now = engine.env.clock.monotonic();
    // Check whether this partition's actors would join a long queue of stop hooks.
    let state = engine.node.kinds.activity.lock();
    let has_actors = state.actors(partition, 0..u64::MAX).next().is_some();
    let leaving = state.count_actors(|term| term.ended.is_set() || now < term.departure.times().releasing_until);
    let has_backlog = has_actors && leaving > LEAVING_MIN && state.stop_time.expected(leaving) > HOOKS_MAX;

    // Postpone the move for either reason, but not beyond its deadline.
    let mut times = term.departure.times();
    let deadline = state.leave_by.or_else(|| is_needed.then(|| *times.needed_since.get_or_insert(now) + POSTPONE_MAX));
    let is_postponed = (has_backlog || now < times.forwarding_until) && deadline.is_none_or(|deadline| now < deadline);
    if !is_postponed {
        times.releasing_until = now + RELEASE_MAX;
    }
    is_postponed
}

/// Lets actors postpone the moves of a leaving node for three quarters of its grace period. The rest is for the moves.
pub(crate) fn begin_leaving(engine: &EngineHandle, grace: Duration) {
    let now = engine.env.clock.monotonic();
    engine.node.kinds.activity.lock().leave_by = Some(now + grace / 4 * 3);
}
