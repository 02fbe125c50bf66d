//! Implements the operations on lanes.
//!
//! A lane's settings are stored as a `LaneOrder` ("order" as in instruction). It is first written to the system
//! partition, and then copied to every partition that holds executions. See `orders.rs`.

pub(crate) mod ageing;
mod describe;
pub(crate) mod orders;
mod shares;

pub(crate) use describe::describe_lane;
pub(crate) use shares::set_lane_shares;

use crate::engine::EngineHandle;
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_contract::{DescribeLane, EngineError, EngineResult, LaneChange, SetLaneState};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;
use std::time::Duration;

/// The time for which the duty leaves a new order to its caller, and the pause between the duty's tries.
const PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn set_lane_state(engine: &EngineHandle, args: SetLaneState) -> EngineResult<LaneChange> {
    let lane_id = args.lane_id.clone();
    let state = args.state;
    // Check first, because storing the order registers the lane.
    let warning = warn_if_new(&*engine.env.backend, &lane_id).await;
    let (order, previous_state) = engine.router.submit(args).await?;
    // The order is stored, and the duty will complete it. So a later error must not look like a rejection.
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
    change.state = state;
    change.previous_state = previous_state;
    let lane = match describe_lane(engine, DescribeLane { lane_id, limit: None, wait_ms: None }).await {
        Ok(lane) => lane,
        Err(error) => {
            change.has_more = !state.hands_out();
            change.effect = format!("The state is set. The ready executions could not be counted: {}.", error.code());
            return Ok(change);
        }
    };
    change.state = lane.state;
    change.open = lane.open;

    // Describe the effect in a sentence for the operator.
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
        change.stranded = lane.ready;
        change.has_more = lane.has_more;
        format!("Submissions are {submissions}. Nothing starts ({ready}); running attempts and deadlines continue.")
    };
    Ok(change)
}

/// Returns a warning unless some partition has seen the lane.
async fn warn_if_new(store: &dyn Backend, lane: &LaneId) -> Option<String> {
    let mut stem = lane.as_str().chars();
    stem.next_back();
    // The list is exclusive of its cursor, so start at the name without its last character. If that is not a valid
    // name, start at the beginning.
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
