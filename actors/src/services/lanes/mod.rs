//! Sets the state of a lane, and counts its work: the ready part in the store's index, the rest in memory.

pub(crate) mod ageing;
mod describe;
pub(crate) mod orders;
mod shares;

pub(crate) use describe::{describe_lane, watch_lane};
pub(crate) use shares::set_lane_shares;

use crate::engine::EngineHandle;
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_contract::{DescribeLane, EngineError, EngineResult, LaneChange, SetLaneState};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;
use std::time::Duration;

/// The time that a caller has for its own fan-out, and the pause between tries.
const PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn set_lane_state(engine: &EngineHandle, args: SetLaneState) -> EngineResult<LaneChange> {
    let (lane_id, state) = (args.lane_id.clone(), args.state);
    // The order registers the lane.
    let warning = warn_if_new(&*engine.env.backend, &lane_id).await;
    let (order, previous_state) = engine.router.submit(args).await?;
    // The order is stored and will be completed, so no later error may read as a refusal.
    engine.distribute_order(order).await.map_err(|error| {
        tracing::warn!(
            lane = %lane_id,
            %error,
            "a lane's new state is stored, but not every partition has confirmed it yet; the change will complete in \
             the background"
        );
        EngineError::OutcomeUnknown { op: "set_lane_state" }
    })?;
    let mut change = LaneChange::default();
    change.warnings.extend(warning);
    (change.state, change.previous_state) = (state, previous_state);
    let lane = match describe_lane(engine, DescribeLane { lane_id, limit: None }).await {
        Ok(lane) => lane,
        Err(error) => {
            change.has_more = !state.hands_out();
            change.effect = format!("The state is set. The ready executions could not be counted: {}.", error.code());
            return Ok(change);
        }
    };
    (change.state, change.open) = (lane.state, lane.open);
    let submissions = match lane.state {
        LaneState::Active | LaneState::Paused => "accepted",
        LaneState::Draining | LaneState::Disabled => "refused",
    };
    let mut ready = format!("{}{} ready", if lane.has_more { "over " } else { "" }, lane.ready);
    if let Some(open) = lane.open.filter(|open| *open > u64::from(lane.ready)) {
        let states = lane.states.iter().map(|(state, count)| format!("{count} {state}"));
        let held = (lane.held > 0).then(|| format!("{} of the waiting on hold", lane.held));
        ready = format!("{ready}; {open} open: {}", states.chain(held).collect::<Vec<_>>().join(", "));
    }
    change.effect = if lane.state.hands_out() {
        format!("Submissions are {submissions}. Workers claim the queued executions ({ready}).")
    } else {
        (change.stranded, change.has_more) = (lane.ready, lane.has_more);
        format!("Submissions are {submissions}. Nothing starts ({ready}); running attempts and deadlines continue.")
    };
    Ok(change)
}

/// Returns a warning unless some partition has seen the lane.
async fn warn_if_new(store: &dyn Backend, lane: &LaneId) -> Option<String> {
    let mut stem = lane.as_str().chars();
    stem.next_back();
    // The lane sorts close behind its stem. Without a valid stem, the list is read from its start.
    let mut after = LaneId::try_new(stem.as_str()).ok();
    loop {
        match store.list_lanes(after.as_ref(), PAGE_MAX).await {
            Ok(page) if page.contains(lane) => return None,
            Ok(mut page) if page.len() == PAGE_MAX && page.last() < Some(lane) => after = page.pop(),
            Ok(_) => {
                return Some(format!(
                    "lane {lane} is new: nothing has been submitted to it yet, so check the spelling"
                ));
            }
            Err(error) => return Some(format!("could not check whether lane {lane} exists: {error}")),
        }
    }
}
