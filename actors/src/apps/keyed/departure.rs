//! Prepares the keyed actors of a partition for a move, or postpones the move.
//!
//! A node before 0.5.0 starts the next actor without waiting, and cannot say in advance whether it can decode a
//! message. So a partition goes there only after its actors have run their mailboxes and stopped.
//!
//! New messages to the partition are delayed meanwhile, by several seconds if the hooks are slow. If such a message
//! starts an actor, that actor also stops before the move.
//!
//! If the actors take too long, the old owner forces the move in two stages. First the actors stop early, and their
//! queued messages are forwarded. Then the partition moves anyway, and running messages get 5 seconds to finish. In a
//! shutdown, the stages begin after half and three quarters of the remaining grace period. For `cluster drain` and
//! `cluster move`, they begin after 20 and 30 seconds.
//!
//! When an actor moves to or from a 0.4.0 node, new messages can overtake the queued messages that the old owner
//! forwards. If the 0.4.0 node cannot decode a forwarded `tell`, later messages overtake it. The old owner logs a
//! warning and resends the message at least every 5 seconds, until the actor is on a node that can decode it. If the
//! old owner shuts down first, the message is lost, and is counted in `ShutdownReport::dropped_messages`.

use super::shutdown::within;
use crate::apps::gate::Pause;
use crate::apps::ownership_term::OwnershipTerm;
use crate::cluster::Peer;
use crate::engine::EngineHandle;
use crate::supervision::Role;
use leasehold_core::partition::Partition;
use std::time::Duration;

/// The wait of one try. It is short, because the node makes no other move meanwhile.
const TRY_MAX: Duration = Duration::from_millis(500);
/// The time for which stopped actors wait for the next try.
const CLOSED_MAX: Duration = Duration::from_secs(2);
/// The delay of new messages in the first round. It is short, because a stop hook may be waiting for one.
const DELAY_MIN: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_secs(3);
const ROUNDS_MAX: usize = 8;
/// The longest delay of a move that an operator has asked for.
const POSTPONE_MAX: Duration = Duration::from_secs(30);
/// The pause in balancing after new messages have restarted actors in every round.
const BALANCE_PAUSE: Duration = Duration::from_mins(5);

/// The permission to move a partition. Keep it until the ownership term has ended.
#[derive(Default)]
pub(crate) struct Ready {
    _pause: Option<Pause>,
}

/// Returns `None` if the move should be tried again later. One that only balances can wait indefinitely.
pub(crate) async fn prepare_move(
    engine: &EngineHandle,
    partition: Partition,
    to: &Peer,
    is_needed: bool,
) -> Option<Ready> {
    let term = engine.node.terms.lock().get(&partition).filter(|term| term.holds()).cloned();
    let Some(term) = term else { return Some(Ready::default()) };
    let departure = &term.departure;

    let now = engine.env.clock.monotonic();
    let leaving = engine.node.kinds.activity.lock().leaving.clone();
    let is_leaving = leaving.is_some();
    let period = leaving.or_else(|| {
        let since = is_needed.then(|| *departure.times().needed_since.get_or_insert(now))?;
        Some(since..since + POSTPONE_MAX)
    });
    if period.as_ref().is_some_and(|period| now >= period.end) {
        return Some(Ready::default());
    }
    if now < departure.times().forwarding_until {
        return None;
    }
    if to.awaits_actors {
        return Some(Ready::default());
    }
    if period.is_none() && now < departure.times().balance_after {
        return None;
    }

    // The last third of the period is for the running messages and the stop hooks.
    let is_after = |thirds| {
        period.as_ref().is_some_and(|period| now >= period.start + period.end.saturating_sub(period.start) / 3 * thirds)
    };
    let skips_mailboxes = is_after(2);
    let pause = stop_actors(engine, &term, skips_mailboxes);

    // Partitions move a few at a time, so slow hooks would add up to more than the grace period.
    if is_leaving && is_after(1) {
        let all: Vec<_> = engine.node.terms.lock().values().filter(|term| term.holds()).cloned().collect();
        for term in &all {
            stop_actors(engine, term, skips_mailboxes);
        }
    }

    within(engine, TRY_MAX, pause.closed()).await?;
    Some(Ready { _pause: Some(pause) })
}

/// Begins to stop the actors of an ownership term, unless that is already under way.
fn stop_actors(engine: &EngineHandle, term: &OwnershipTerm, skips_mailboxes: bool) -> Pause {
    let gate = &term.departure.gate;
    let pause = gate.pause();
    if skips_mailboxes {
        pause.skip_mailboxes();
    }
    if pause.is_first && pause.begin_round(engine.env.clock.monotonic(), DELAY_MIN) {
        engine.env.tasks.spawn(Role::Peer, run_rounds(engine.clone(), term.clone(), gate.pause()));
    }
    pause
}

/// Keeps stopping the actors between the tries of a move.
async fn run_rounds(engine: EngineHandle, term: OwnershipTerm, pause: Pause) {
    let clock = &engine.env.clock;
    let rounds = async {
        let mut delay = DELAY_MIN;
        for _ in 0..ROUNDS_MAX {
            let began = clock.monotonic();
            pause.round_ended().await;

            // Under steady traffic, only a delay longer than the stop hooks leaves no actor behind.
            let now = clock.monotonic();
            delay = (delay.max(now.saturating_sub(began)) * 3 / 2).min(DELAY_MAX);
            if !pause.begin_round(now, delay) {
                return clock.sleep(CLOSED_MAX).await;
            }
        }
        term.departure.times().balance_after = clock.monotonic() + BALANCE_PAUSE;
    };
    term.ended.run_until_cancelled(rounds).await;
}

/// Lets actors postpone the moves of a leaving node for three quarters of its grace period. The rest is for the moves.
pub(crate) fn begin_leaving(engine: &EngineHandle, grace: Duration) {
    let now = engine.env.clock.monotonic();
    engine.node.kinds.activity.lock().leaving = Some(now..now + grace / 4 * 3);
}
