//! Answers counts from the memory of the partitions' owners.

use super::EngineHandle;
use crate::meters::Depth;
use leasehold_contract::{
    EngineError, EngineResult, EngineStats, LaneDemand, LaneStats, ReadLaneDemand, ReadStats, Throughput,
};
use leasehold_core::ids::LaneId;
use leasehold_core::state::PublicState;
use std::time::Duration;

const WAIT_MS_MAX: u64 = 20_000;

/// An autoscaler waits this long for the census.
const DEMAND_WAIT_MS: u64 = 1000;

async fn await_census(engine: &EngineHandle, wait_ms: u64) {
    if wait_ms > 0 {
        tokio::select! {
            biased;
            () = engine.env.meters.counted() => {}
            () = engine.env.clock.sleep(Duration::from_millis(wait_ms)) => {}
        }
    }
}

pub(super) async fn read_stats(engine: &EngineHandle, args: ReadStats) -> EngineResult<EngineStats> {
    let only = args.lane_id;
    let (limit, wait_ms) = (args.limit.unwrap_or(200) as usize, args.wait_ms.unwrap_or(0));
    if !(1..=1000).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: {limit} is not within 1 to 1000")));
    }
    if wait_ms > WAIT_MS_MAX {
        return Err(EngineError::invalid_input(format!("wait_ms: {wait_ms}, at most {WAIT_MS_MAX}")));
    }
    let (env, meters) = (&engine.env, &engine.env.meters);
    await_census(engine, wait_ms).await;
    let mut stats = EngineStats::default();
    let stuck = engine.stuck().await.into_iter().filter(|(_, count)| *count > 0);
    stats.stuck = stuck.map(|(reason, count)| (reason.to_owned(), count)).collect();
    (stats.partitions, stats.counted_partitions) = (engine.partition_count(), meters.counted_partitions());
    let (mut depths, exact) = meters.depths(only.as_ref());
    stats.exact = exact && stats.counted_partitions == stats.partitions;

    let (now, monotonic) = (env.time.now(), env.clock.monotonic());
    let minute = (monotonic.as_secs() / 60).saturating_sub(60);
    stats.window_ms =
        monotonic.saturating_sub(meters.started.0.max(Duration::from_secs(minute * 60))).as_millis() as u64;
    let totals = meters.drained().clone();
    let mut hour = totals.since(minute);
    hour.retain(|lane, _| only.is_none() || *lane == only);
    let (mut all, mut all_hour) = (Depth::default(), Throughput::default());
    for (lane, throughput) in &hour {
        all_hour += *throughput;
        if let Some(lane) = lane {
            depths.entry(lane.clone()).or_default();
        }
    }
    for depth in depths.values() {
        all.merge(depth);
    }
    let view = |lane_id: Option<LaneId>, depth: Depth, last_hour: Throughput| {
        let mut lane = LaneStats::default();
        lane.states = PublicState::ALL.iter().map(|state| (*state, depth.of(*state))).collect();
        lane.oldest_runnable_ms = depth.oldest_runnable.map(|since| now.since(since));
        (lane.lane_id, lane.runnable, lane.last_hour) = (lane_id, depth.runnable, last_hour);
        lane
    };
    stats.total = view(None, all, all_hour);
    let mut rest = depths.into_iter().map(|(lane, depth)| (Some(lane), depth)).filter(|(lane, _)| *lane > args.cursor);
    for (lane, depth) in rest.by_ref().take(limit) {
        let last_hour = hour.remove(&lane).unwrap_or_default();
        stats.items.push(view(lane, depth, last_hour));
    }
    stats.next = rest.next().and_then(|_| stats.items.last()?.lane_id.clone());
    Ok(stats)
}

pub(super) async fn read_lane_demand(engine: &EngineHandle, args: ReadLaneDemand) -> EngineResult<LaneDemand> {
    await_census(engine, DEMAND_WAIT_MS).await;
    let (depths, exact) = engine.env.meters.depths(Some(&args.lane_id));
    if !exact {
        // An autoscaler would stop workers for a figure that is too low.
        return Err(EngineError::ResourceExhausted { pool: "counting", max: 0, retry_after_ms: Some(2000) });
    }
    let depth = depths.into_values().next().unwrap_or_default();
    let mut lane = LaneDemand::default();
    (lane.waiting, lane.running, lane.demand) = (depth.runnable, depth.leased, depth.runnable + depth.leased);
    lane.oldest_waiting_ms = depth.oldest_runnable.map_or(0, |since| engine.env.time.now().since(since));
    Ok(lane)
}
