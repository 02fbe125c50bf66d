//! Implements the statistics, from counts that the partitions' owners keep in memory.
//!
//! Each owner updates a partition's `Tally` after every commit. A read asks all nodes, and adds up their responses. The
//! starting values come from the census, a scan that runs when somebody first asks (`census.rs`). Until it has
//! finished, the counts are too low, and `exact` is false. A lane's `Depth` is its number of executions in each state.
//!
//! `oldest_runnable_ms` includes executions whose lease has expired or whose lane is paused. For a long queue it is an
//! estimate, which can be too high by 1/64 of the longest wait that the queue has reached.
//!
//! The `last_hour` counts reset on all nodes when one node stops or loses its lease, unless that node's
//! `cluster.weight` is 0.

pub(crate) mod blocked;
pub(crate) mod census;
mod errors;
pub(crate) mod findings;
pub(crate) mod kinds;
mod metrics;
pub(crate) mod supervision;
mod throughput;

pub(crate) use crate::cluster::describe::describe_cluster;
pub(crate) use errors::{errors_here, list_errors};
pub(crate) use findings::list_findings;
pub(crate) use kinds::list_kinds;
pub(crate) use supervision::describe_supervision;
pub(crate) use throughput::{read_throughput, throughput_here};

use crate::engine::{EngineHandle, remote_calls};
use crate::shared::meters::{Depth, MINUTE_MS};
use futures::future::join;
use leasehold_contract::{
    EngineError, EngineResult, EngineStats, LaneDemand, LaneStats, ReadLaneDemand, ReadStats, Throughput,
};
use leasehold_core::ids::LaneId;
use leasehold_core::state::PublicState;
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::ops::RangeInclusive;
use std::time::Duration;

const LIMIT_DEFAULT: u32 = 200;
const WAIT_MS_MAX: u64 = 20_000;

/// An autoscaler waits this long for the census.
const DEMAND_WAIT_MS: u64 = 1000;

/// Refuses a number that is out of range.
fn within(name: &str, value: u64, range: RangeInclusive<u64>) -> EngineResult<u64> {
    if range.contains(&value) {
        return Ok(value);
    }
    Err(EngineError::invalid_input(format!(
        "{name}: must be from {} to {}, but is {value}",
        range.start(),
        range.end()
    )))
}

/// Returns the time since which this node's counts of changes are complete.
fn known_since(engine: &EngineHandle) -> Rfc3339 {
    let env = &engine.env;
    let begin = env.meters.started.0.max(env.meters.totals().window_start);
    Rfc3339(env.time.now().minus(env.clock.monotonic().saturating_sub(begin).as_millis() as u64))
}

async fn await_census(engine: &EngineHandle, wait_ms: u64) {
    if wait_ms > 0 {
        tokio::select! {
            biased;
            () = engine.env.meters.counted() => {}
            () = engine.env.clock.sleep(Duration::from_millis(wait_ms)) => {}
        }
    }
}

pub(crate) async fn read_stats(engine: &EngineHandle, args: ReadStats) -> EngineResult<EngineStats> {
    let limit = within("limit", args.limit.unwrap_or(LIMIT_DEFAULT).into(), 1..=1000)? as usize;
    let wait_ms = args.wait_ms.unwrap_or(0);
    if wait_ms > WAIT_MS_MAX {
        return Err(EngineError::invalid_input(format!("wait_ms: must be at most {WAIT_MS_MAX}, but is {wait_ms}")));
    }

    let others = remote_calls::gather(engine, remote_calls::READ_STATS, &args);
    let (mut stats, (others, missing)) = join(stats_here(engine, &args), others).await;
    for other in others {
        add(&mut stats, other, limit);
    }
    stats.exact &= stats.counted_partitions == stats.partitions && missing.is_empty();
    stats.missing_nodes = missing;
    Ok(stats)
}

/// Adds the page of another node. Both begin at the same cursor.
fn add(stats: &mut EngineStats, other: EngineStats, limit: usize) {
    stats.exact &= other.exact;
    stats.counted_partitions += other.counted_partitions;
    // A node with a shorter window has started within the longer one, and had nothing to count before.
    stats.window_ms = stats.window_ms.max(other.window_ms);
    for (reason, count) in other.stuck {
        *stats.stuck.entry(reason).or_default() += count;
    }
    add_lane(&mut stats.total, other.total);
    for lane in other.items {
        match stats.items.binary_search_by(|known| known.lane_id.cmp(&lane.lane_id)) {
            Ok(at) => add_lane(&mut stats.items[at], lane),
            Err(at) => stats.items.insert(at, lane),
        }
    }
    let has_more = stats.next.is_some() || other.next.is_some() || stats.items.len() > limit;
    stats.items.truncate(limit);
    stats.next = stats.items.last().filter(|_| has_more).and_then(|last| last.lane_id.clone());
}

fn add_lane(sum: &mut LaneStats, other: LaneStats) {
    for (state, count) in other.states {
        *sum.states.entry(state).or_default() += count;
    }
    sum.runnable += other.runnable;
    sum.held += other.held;
    sum.unreversed += other.unreversed;
    sum.oldest_undo_ms = sum.oldest_undo_ms.max(other.oldest_undo_ms);
    sum.oldest_runnable_ms = sum.oldest_runnable_ms.max(other.oldest_runnable_ms);
    sum.last_hour += other.last_hour;
}

/// Counts the partitions of this node.
pub(crate) async fn stats_here(engine: &EngineHandle, args: &ReadStats) -> EngineStats {
    let env = &engine.env;
    let meters = &engine.env.meters;
    let only = args.lane_id.clone();
    let limit = args.limit.unwrap_or(LIMIT_DEFAULT) as usize;
    await_census(engine, args.wait_ms.unwrap_or(0)).await;
    let mut stats = EngineStats::default();
    let stuck = engine.stuck().await.into_iter().filter(|(_, count)| *count > 0);
    stats.stuck = stuck.map(|(reason, count)| (reason.to_owned(), count)).collect();
    stats.partitions = engine.partition_count();
    stats.counted_partitions = meters.counted_partitions();
    let (mut depths, exact) = meters.depths(only.as_ref());
    stats.exact = exact;

    // The throughput covers the last hour, or less if counting started more recently.
    let now = env.time.now();
    let monotonic = env.clock.monotonic();
    let minute = meters.minute(monotonic).saturating_sub(60);
    let totals = meters.drained().clone();
    let begin = meters.started.0.max(totals.window_start);
    let kept_ms = meters.steady(monotonic).since(TimestampMs(0).plus(minute * MINUTE_MS));
    stats.window_ms = kept_ms.min(monotonic.saturating_sub(begin).as_millis() as u64);
    let mut hour = totals.since(minute);
    hour.retain(|lane, _| only.is_none() || *lane == only);

    // Sum all lanes. A lane with recent activity is listed even if it has no executions now.
    let mut all = Depth::default();
    let mut all_hour = Throughput::default();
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
        lane.held = depth.held;
        lane.unreversed = depth.unreversed;
        lane.oldest_undo_ms = depth.oldest_undo.map(|since| now.since(since));
        lane.oldest_runnable_ms = depth.oldest_runnable.map(|since| now.since(since));
        lane.lane_id = lane_id;
        lane.runnable = depth.runnable;
        lane.last_hour = last_hour;
        lane
    };
    stats.total = view(None, all, all_hour);

    let mut rest = depths.into_iter().map(|(lane, depth)| (Some(lane), depth)).filter(|(lane, _)| *lane > args.cursor);
    for (lane, depth) in rest.by_ref().take(limit) {
        let last_hour = hour.remove(&lane).unwrap_or_default();
        stats.items.push(view(lane, depth, last_hour));
    }
    stats.next = rest.next().and_then(|_| stats.items.last()?.lane_id.clone());
    stats
}

/// Returns how many of a lane's executions are running or could run, for an autoscaler.
pub(crate) async fn read_lane_demand(engine: &EngineHandle, args: ReadLaneDemand) -> EngineResult<LaneDemand> {
    let others = remote_calls::gather::<(LaneDemand, u16)>(engine, remote_calls::READ_LANE_DEMAND, &args);
    let ((mut sum, mut counted), (others, missing)) = join(demand_here(engine, &args), others).await;
    for (other, partitions) in others {
        counted += partitions;
        sum.waiting += other.waiting;
        sum.running += other.running;
        sum.demand += other.demand;
        sum.oldest_waiting_ms = sum.oldest_waiting_ms.max(other.oldest_waiting_ms);
    }

    if counted < engine.partition_count() {
        // An autoscaler would stop workers for a figure that is too low.
        let refusal = |pool| EngineError::ResourceExhausted { pool, max: 0, retry_after_ms: Some(2000) };
        return Err(if missing.is_empty() {
            refusal("counting")
        } else {
            refusal("missing_node").with_context(format!("no response from node {}", missing.join(", node ")))
        });
    }

    sum.blocked = blocked::count(engine, &args, sum.waiting).await?;
    sum.demand -= sum.blocked;
    Ok(sum)
}

/// Returns the demand in this node's partitions, and the number of those partitions, or 0 if the counts are not exact
/// yet.
pub(crate) async fn demand_here(engine: &EngineHandle, args: &ReadLaneDemand) -> (LaneDemand, u16) {
    await_census(engine, DEMAND_WAIT_MS).await;
    let (depths, exact) = engine.env.meters.depths(Some(&args.lane_id));
    let depth = depths.into_values().next().unwrap_or_default();
    let mut lane = LaneDemand::default();
    lane.waiting = depth.runnable;
    lane.running = depth.leased;
    lane.demand = depth.runnable + depth.leased;
    lane.oldest_waiting_ms = depth.oldest_runnable.map_or(0, |since| engine.env.time.now().since(since));
    (lane, if exact { engine.env.meters.counted_partitions() } else { 0 })
}
