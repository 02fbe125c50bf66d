//! Prepares the keyed actors of a partition for a move, or postpones the move.
//!
//! A node before 0.5.0 starts the next actor without waiting, so a partition goes there only after its actors have
//! stopped. Their mailboxes stay open meanwhile, and are forwarded after the move.
//! An actor that a stop hook asks starts again, runs its messages up to that ask, and stops before the move too.

use super::handover::{OVERLAP_MAX, STOP_HOOK_MAX};
use super::shutdown::within;
use crate::cluster::Peer;
use crate::engine::EngineHandle;
use leasehold_core::partition::Partition;
use std::time::Duration;
use tokio::sync::OwnedRwLockWriteGuard;

/// The wait for running messages. It is short, because no other message of the partition starts meanwhile.
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The wait for the stop hooks. It leaves some time for a hook that waits for a paused actor through another node or task.
const HOOKS_MAX: Duration = STOP_HOOK_MAX.saturating_sub(OVERLAP_MAX);
/// The longest delay of a move that an operator has asked for.
const POSTPONE_MAX: Duration = Duration::from_secs(30);

/// The permission to move a partition. Keep it until the tenure has ended.
#[derive(Default)]
pub(crate) struct Ready {
    _paused: Option<OwnedRwLockWriteGuard<()>>,
    _urgent_paused: Option<OwnedRwLockWriteGuard<()>>,
}

/// Returns `None` if the move should be tried again later. One that only balances can wait indefinitely.
pub(crate) async fn prepare_move(
    engine: &EngineHandle,
    partition: Partition,
    to: &Peer,
    is_needed: bool,
) -> Option<Ready> {
    let tenure = engine.node.tenures.lock().get(&partition).filter(|tenure| tenure.holds()).cloned();
    let Some(departure) = tenure.map(|tenure| tenure.departure) else { return Some(Ready::default()) };

    let now = engine.env.clock.monotonic();
    let leave_by = engine.node.kinds.activity.lock().leave_by;
    let deadline =
        leave_by.or_else(|| is_needed.then(|| *departure.times().needed_since.get_or_insert(now) + POSTPONE_MAX));
    if deadline.is_some_and(|deadline| now >= deadline) {
        return Some(Ready::default());
    }
    if now < departure.times().forwarding_until {
        return None;
    }
    if to.awaits_actors {
        return Some(Ready::default());
    }

    let paused = within(engine, PAUSE_MAX, departure.turns.clone().write_owned()).await?;
    departure.stop.cancel();
    let limit = leave_by.map_or(HOOKS_MAX, |deadline| deadline.saturating_sub(now).min(HOOKS_MAX));
    let stopped = async {
        departure.actors.closed().await;
        let urgent_paused = departure.urgent_turns.clone().write_owned().await;
        // A hook in another partition may have just started an actor here.
        departure.actors.closed().await;
        urgent_paused
    };
    Some(Ready { _paused: Some(paused), _urgent_paused: within(engine, limit, stopped).await })
}

/// Lets actors postpone the moves of a leaving node for half of its grace period. The rest is for the moves.
pub(crate) fn begin_leaving(engine: &EngineHandle, grace: Duration) {
    engine.node.kinds.activity.lock().leave_by = Some(engine.env.clock.monotonic() + grace / 2);
}
