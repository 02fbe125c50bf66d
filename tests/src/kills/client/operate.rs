//! An operator who cancels and replays.

use super::Load;
use crate::kills::acks::Ack;
use leasehold_contract::{CancelExecution, CommandSource, Executions, FenceTriple, ReplayExecution};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Interval between the operator's actions.
const PACE: Duration = Duration::from_millis(50);

/// Cancelled are executions among so many last ones, most of which have not
/// ended.
const YOUNG: usize = 30;

/// Cancels until the load stops.
pub async fn cancel(load: Arc<Load>) {
    let mut rng = load.rng(100);
    let mut api = load.api.clone();
    let mut pace = interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !load.stopped() {
        pace.tick().await;
        let Some(id) = load.pick(&mut rng, YOUNG) else { continue };
        let cancel = &CancelExecution {
            execution_id: id,
            reason: "the operator cancels".to_owned(),
            source: CommandSource::OperatorOverride,
            fence: FenceTriple::NONE,
        };
        let answer =
            api.call("cancel_execution", |engine| async move { engine.cancel_execution(cancel.clone()).await });
        if answer.await.is_some() {
            api.note(&Ack::Cancelled { id: id.to_string() });
        }
    }
}

/// Replays until the load stops.
pub async fn replay(load: Arc<Load>) {
    let mut rng = load.rng(101);
    let mut api = load.api.clone();
    let mut pace = interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !load.stopped() {
        pace.tick().await;
        let Some(id) = load.pick(&mut rng, usize::MAX) else { continue };
        let replay = &ReplayExecution { execution_id: id, requested_by: Some("operator".to_owned()), reason: None };
        let answer =
            api.call("replay_execution", |engine| async move { engine.replay_execution(replay.clone()).await });
        if answer.await.is_some() {
            api.note(&Ack::Replayed { id: id.to_string() });
        }
    }
}
