//! Implements `describe_lane`.
//!
//! Ready work is counted in the store's index, up to a limit. The counts of all open work come from the nodes' memory,
//! and are left out if the nodes cannot give exact numbers within a second.

use crate::engine::EngineHandle;
use crate::services::stats::read_stats;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_backend::{Backend, PAGE_MAX, ReadyGroup, StoreResult};
use leasehold_contract::{
    DescribeLane, EngineError, EngineResult, LANE_COUNT_MAX, LANE_WAIT_MS_MAX, LaneDescription, LaneGroup, LaneStats,
    ReadStats,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Fairness;
use leasehold_core::search::is_end;
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::collections::BTreeMap;
use std::time::Duration;

/// The number of partitions that are read at once.
const READERS: usize = 4;

/// The longest wait for the counts of open work. Each node must respond, and after a restart it must recount first.
const COUNT_WAIT: Duration = Duration::from_secs(1);

/// The interval between counts while a caller waits for the lane to become empty.
const COUNT_EVERY: Duration = Duration::from_millis(200);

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

pub(crate) async fn describe_lane(engine: &EngineHandle, args: DescribeLane) -> EngineResult<LaneDescription> {
    let lane: LaneId =
        args.lane_id.as_str().parse().map_err(|error| EngineError::invalid_input(format!("lane_id: {error}")))?;
    let limit = args.limit.unwrap_or(LANE_COUNT_MAX);
    if !(1..=LANE_COUNT_MAX).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: must be from 1 to {LANE_COUNT_MAX}, but is {limit}")));
    }
    let limit = limit as usize;
    let wait_ms = args.wait_ms.unwrap_or(0);
    if wait_ms > LANE_WAIT_MS_MAX {
        return Err(EngineError::invalid_input(format!(
            "wait_ms: must be at most {LANE_WAIT_MS_MAX}, but is {wait_ms}"
        )));
    }

    // This may wait, so everything else is read after it.
    let open = count_open(engine, &lane, Duration::from_millis(wait_ms)).await?;
    // The lane's *order* is the stored setting of its state, such as paused, and of its fairness.
    let order = engine.lane_order("describe_lane", &lane).await?;

    // Proving from the store that nothing is ready takes two reads for each partition, so trust exact counts instead.
    let is_idle = open.as_ref().is_some_and(|counts| counts.runnable == 0);
    let partitions = stream::iter(0..if is_idle { 0 } else { engine.partition_count() });
    // One execution beyond the limit shows that there are more.
    let mut parts = partitions
        .map(|index| ready_in(&*engine.env.backend, Partition::flow(index), &lane, limit + 1))
        .buffered(READERS);
    let mut ready = Vec::new();
    while ready.len() <= limit
        && let Some(part) = parts.try_next().await.map_err(engine.store_failed("describe_lane"))?
    {
        ready.extend(part);
    }

    // Build the response from the settings, the open work and the ready work.
    let mut description = LaneDescription::default();
    if let Some(order) = order {
        description.state = order.state;
        description.is_changing = !order.settled;
        description.reason.clone_from(&order.reason);
        description.state_set_at = Some(Rfc3339(order.set_at));
        if let Some(Fairness { is_off, weights }) = order.extensions.get()? {
            description.fair = !is_off;
            description.weights = weights;
        }
    }
    if let Some(LaneStats { states, held, .. }) = open {
        description.open = Some(states.values().sum());
        description.held = held;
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
    let mut found = Vec::new();
    let mut after = None;
    while found.len() < limit {
        let wanted = PAGE_MAX.min(limit - found.len());
        let page = store.scan_ready(partition, &group, after, wanted).await?;
        found.extend(page.iter().map(|execution| (group.requirements.clone(), execution.last_transition_at)));
        // After a full page, continue in this group. Otherwise move on to the lane's next group.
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
