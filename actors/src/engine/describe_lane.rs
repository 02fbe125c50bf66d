//! Counts the ready executions of a lane in the store's index.

use super::EngineHandle;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_backend::{Backend, PAGE_MAX, ReadyGroup, StoreResult};
use leasehold_contract::{DescribeLane, EngineError, EngineResult, LANE_COUNT_MAX, LaneDescription, LaneGroup};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::collections::BTreeMap;

/// The number of partitions that are read at once.
const READERS: usize = 4;

pub(super) async fn read(engine: &EngineHandle, args: DescribeLane) -> EngineResult<LaneDescription> {
    let lane: LaneId =
        args.lane_id.as_str().parse().map_err(|error| EngineError::invalid_input(format!("lane_id: {error}")))?;
    let limit = args.limit.unwrap_or(LANE_COUNT_MAX);
    if !(1..=LANE_COUNT_MAX).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: {limit} is not within 1 to {LANE_COUNT_MAX}")));
    }
    let limit = limit as usize;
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
