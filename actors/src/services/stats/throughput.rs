//! Implements `read_throughput`, which returns how many executions were created and finished in each recent minute.
//!
//! Each node keeps these counts in memory, by lane. The node that gets the request asks the others, and adds up their
//! series.

use super::{known_since, within};
use crate::engine::{EngineHandle, remote_calls};
use crate::shared::meters::MINUTE_MS;
use leasehold_contract::{EngineResult, LaneSeries, ReadThroughput, Throughput, ThroughputSeries};
use leasehold_core::ids::LaneId;
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The question to each node. The asking node sets the minutes, so that all series line up.
#[derive(Serialize, Deserialize)]
pub(crate) struct Asked {
    args: ReadThroughput,
    start_at: Rfc3339,
    minutes: usize,
    /// The number of lanes to return. It is one more than the page size, which reveals whether another page follows.
    lanes: usize,
}

pub(crate) async fn read_throughput(engine: &EngineHandle, args: ReadThroughput) -> EngineResult<ThroughputSeries> {
    let minutes = within("minutes", args.minutes.unwrap_or(60).into(), 1..=60)?;
    let limit = within("limit", args.limit.unwrap_or(50).into(), 0..=200)? as usize;

    let first = (engine.env.time.now().since(TimestampMs(0)) / MINUTE_MS).saturating_sub(minutes - 1);
    let start_at = Rfc3339(TimestampMs(0).plus(first * MINUTE_MS));
    let asked = Asked { args, start_at, minutes: minutes as usize, lanes: limit + 1 };
    let (peers, silent) = remote_calls::gather::<ThroughputSeries>(engine, remote_calls::READ_THROUGHPUT, &asked).await;
    let mut sum = throughput_here(engine, &asked);
    sum.missing_nodes = silent;
    for other in peers {
        // A node that has started later had nothing to count before.
        sum.known_since_at.0 = sum.known_since_at.0.min(other.known_since_at.0);
        sum.is_partial |= other.is_partial;
        add(&mut sum.total, &other.total);
        for lane in other.items {
            match sum.items.binary_search_by(|known| known.lane_id.cmp(&lane.lane_id)) {
                Ok(at) => add(&mut sum.items[at].minutes, &lane.minutes),
                Err(at) => sum.items.insert(at, lane),
            }
        }
    }

    let has_more = sum.items.len() > limit;
    sum.items.truncate(limit);
    sum.next = sum.items.last().filter(|_| has_more).map(|last| last.lane_id.clone());
    Ok(sum)
}

fn add(sums: &mut [Throughput], minutes: &[Throughput]) {
    sums.iter_mut().zip(minutes).for_each(|(sum, minute)| *sum += *minute);
}

/// Returns this node's counts for each minute, in total and for a page of lanes.
pub(crate) fn throughput_here(engine: &EngineHandle, asked: &Asked) -> ThroughputSeries {
    let Asked { args, start_at, minutes, lanes } = asked;
    let env = &engine.env;
    let prefix = args.namespace.as_ref().map(|namespace| format!("{namespace}:"));
    let is_wanted = |lane: Option<&LaneId>| {
        (args.lane_id.is_none() || args.lane_id.as_ref() == lane)
            && prefix.as_ref().is_none_or(|prefix| lane.is_some_and(|lane| lane.as_str().starts_with(prefix)))
    };
    let kept = env.meters.drained().minutes();
    // Minutes are counted on the monotonic clock. Convert the requested start to it, allowing for any clock jump since
    // the node started, and round to the nearest minute.
    let offset_ms = env.time.now().0 - env.meters.steady(env.clock.monotonic()).0;
    let first = (start_at.0.0 - offset_ms + MINUTE_MS as i64 / 2).div_euclid(MINUTE_MS as i64).max(0) as u64;
    let index_of = |minute: u64| ((minute - first) as usize).min(minutes.saturating_sub(1));

    // First sum the total and choose the lanes for this page, and then build the series of only those lanes.
    let mut series = ThroughputSeries::new(*start_at, known_since(engine), (*minutes).max(1));
    let mut listed = BTreeSet::new();
    for (minute, by_lane) in kept.range(first..) {
        // The key `None` has the counts of the lanes for which the node had no room in that minute.
        series.is_partial |= by_lane.contains_key(&None);
        for (lane, counts) in by_lane.iter().filter(|(lane, _)| is_wanted(lane.as_ref())) {
            series.total[index_of(*minute)] += *counts;
            // Keep the first `lanes` lanes after the cursor that have had any traffic.
            if *lane > args.cursor && *counts != Throughput::default() && listed.insert(lane) && listed.len() > *lanes {
                listed.pop_last();
            }
        }
    }

    for lane in listed {
        let mut own = vec![Throughput::default(); series.total.len()];
        for (minute, by_lane) in kept.range(first..) {
            own[index_of(*minute)] += by_lane.get(lane).copied().unwrap_or_default();
        }
        series.items.extend(lane.clone().map(|lane| LaneSeries::new(lane, own)));
    }
    series
}
