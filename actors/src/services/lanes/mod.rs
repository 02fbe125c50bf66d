//! Sets the state of a lane, and counts its work: the ready part in the store's index, the rest in memory.

pub(crate) mod ageing;
pub(crate) mod orders;
mod shares;

pub(crate) use shares::set_lane_shares;

use crate::engine::EngineHandle;
use crate::services::stats::read_stats;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_backend::{Backend, PAGE_MAX, ReadyGroup, StoreResult};
use leasehold_contract::{
    DescribeLane, EngineError, EngineResult, LANE_COUNT_MAX, LANE_WAIT_MS_MAX, LaneChange, LaneDescription, LaneGroup,
    LaneStats, ReadStats, SetLaneState, WatchLane,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Fairness;
use leasehold_core::search::is_end;
use leasehold_core::state::LaneState;
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::collections::BTreeMap;
use std::time::Duration;

/// The time that a caller has for its own fan-out, and the pause between tries.
const PAUSE: Duration = Duration::from_secs(2);

/// The number of partitions that are read at once.
const READERS: usize = 4;

/// The longest wait for the counts of open work, which need a census after a restart and an answer of each node.
const COUNT_WAIT: Duration = Duration::from_secs(1);

/// The interval at which a wait for the end of a lane's work counts it.
const COUNT_EVERY: Duration = Duration::from_millis(200);

pub(crate) async fn set_lane_state(engine: &EngineHandle, args: SetLaneState) -> EngineResult<LaneChange> {
    let (lane_id, state) = (args.lane_id.clone(), args.state);
    // The order registers the lane.
    let warning = warn_if_new(&*engine.env.backend, &lane_id).await;
    let (order, previous_state) = engine.router.submit(args).await?;
    // The order is stored and will be completed, so no later error may read as a refusal.
    engine.spread_order(order).await.map_err(|error| {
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

pub(crate) async fn describe_lane(engine: &EngineHandle, args: DescribeLane) -> EngineResult<LaneDescription> {
    let mut watch = WatchLane::new(args.lane_id, None);
    watch.limit = args.limit;
    watch_lane(engine, watch).await
}

/// Counts the open work of a lane until there is none or the wait is over. Returns `None` without exact counts.
async fn count_open(engine: &EngineHandle, lane: &LaneId, wait: Duration) -> EngineResult<Option<LaneStats>> {
    let clock = &engine.env.clock;
    let until = clock.monotonic() + wait;
    loop {
        let wait_ms = Some(COUNT_WAIT.as_millis() as u64);
        let mut counts = tokio::select! {
            biased;
            stats = read_stats(engine, ReadStats { lane_id: Some(lane.clone()), wait_ms, ..ReadStats::default() }) => {
                Some(stats?).filter(|stats| stats.exact).map(|stats| stats.total)
            }
            () = clock.sleep(COUNT_WAIT) => None,
        };
        if let Some(counts) = &mut counts {
            counts.states.retain(|state, count| *count > 0 && !is_end(*state));
        }
        if counts.as_ref().is_some_and(|counts| counts.states.is_empty()) || clock.monotonic() >= until {
            return Ok(counts);
        }
        clock.sleep_until(until.min(clock.monotonic() + COUNT_EVERY)).await;
    }
}

pub(crate) async fn watch_lane(engine: &EngineHandle, args: WatchLane) -> EngineResult<LaneDescription> {
    let lane: LaneId =
        args.lane_id.as_str().parse().map_err(|error| EngineError::invalid_input(format!("lane_id: {error}")))?;
    let limit = args.limit.unwrap_or(LANE_COUNT_MAX);
    if !(1..=LANE_COUNT_MAX).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: must be from 1 to {LANE_COUNT_MAX}, but is {limit}")));
    }
    let (limit, wait_ms) = (limit as usize, args.wait_ms.unwrap_or(0));
    if wait_ms > LANE_WAIT_MS_MAX {
        return Err(EngineError::invalid_input(format!(
            "wait_ms: must be at most {LANE_WAIT_MS_MAX}, but is {wait_ms}"
        )));
    }
    let open = count_open(engine, &lane, Duration::from_millis(wait_ms)).await?;
    let order = engine.lane_order("describe_lane", &lane).await?;
    let partitions = stream::iter(0..engine.partition_count());
    let mut parts = partitions
        .map(|index| ready_in(&*engine.env.backend, Partition::flow(index), &lane, limit + 1))
        .buffered(READERS);
    let mut ready = Vec::new();
    while ready.len() <= limit
        && let Some(part) = parts.try_next().await.map_err(engine.store_failed("describe_lane"))?
    {
        ready.extend(part);
    }
    let mut description = LaneDescription::default();
    if let Some(order) = order {
        (description.state, description.is_changing) = (order.state, !order.settled);
        description.reason.clone_from(&order.reason);
        description.state_set_at = Some(Rfc3339(order.set_at));
        if let Some(Fairness { is_off, weights }) = order.extensions.get()? {
            (description.fair, description.weights) = (!is_off, weights);
        }
    }
    if let Some(LaneStats { states, held, .. }) = open {
        (description.open, description.held) = (Some(states.values().sum()), held);
        description.states = states;
    }
    description.has_more = ready.len() > limit;
    ready.truncate(limit);
    description.ready = ready.len() as u32;
    description.oldest_ready_at = ready.iter().map(|(_, since)| *since).min().map(Rfc3339);
    let mut counts = BTreeMap::<_, u32>::new();
    for (requires, _) in ready {
        *counts.entry(requires).or_default() += 1;
    }
    let groups =
        counts.into_iter().map(|(set, ready)| LaneGroup { requires: set.iter().map(str::to_owned).collect(), ready });
    description.groups = groups.collect();
    Ok(description)
}

/// Returns the requirements of at most `limit` ready executions, and when each became ready.
async fn ready_in(
    store: &dyn Backend,
    partition: Partition,
    lane: &LaneId,
    limit: usize,
) -> StoreResult<Vec<(CapabilitySet, TimestampMs)>> {
    // The group without requirements is the first of its lane.
    let mut group = ReadyGroup { lane_id: lane.clone(), requirements: CapabilitySet::default() };
    let (mut found, mut after) = (Vec::new(), None);
    while found.len() < limit {
        let wanted = PAGE_MAX.min(limit - found.len());
        let page = store.scan_ready(partition, &group, after, wanted).await?;
        found.extend(page.iter().map(|execution| (group.requirements.clone(), execution.last_transition_at)));
        after = page.last().filter(|_| page.len() == wanted).map(|last| (last.rank(), last.id.uuid()));
        if after.is_none() {
            match store.ready_groups(partition, Some(&group), 1).await?.pop() {
                Some(next) if next.lane_id == *lane => group = next,
                _ => break,
            }
        }
    }
    Ok(found)
}
