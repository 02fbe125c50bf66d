//! Keeps old, low-priority work from starving, by giving it a share of its lane's claims.
//!
//! To *age* an execution is to move it to the front of its queue for one claim. For every `URGENT_TURNS` claims with a
//! priority above the lowest, the lane may age one execution. So an idle lane, or one without priorities, costs
//! nothing.
//!
//! That allowance is the lane's *share*. After counting claims for [`TURN`], this duty *walks* the lane to spend it. A
//! lane has one queue for each partition and set of required capabilities. The walk visits each priority of each queue,
//! and ages the first executions that have waited long enough. If the share runs out, the next walk continues at the
//! same place.

use crate::engine::EngineHandle;
use crate::shared::workers::{Overtaking, URGENT_TURNS, rank_below};
use leasehold_backend::ReadyGroup;
use leasehold_contract::EngineResult;
use leasehold_core::command::{Age, Operation, PRIORITY_MAX};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The time for which claims are counted before a walk.
const TURN: Duration = Duration::from_secs(10);

/// The most reads for one lane in one turn.
const READS_MAX: usize = 64;

/// The executions of one read.
const PAGE: usize = 32;

/// The position at which a walk continues: a queue, and the priority below which that queue has not been visited yet.
type Cursor = ((Arc<ReadyGroup>, Partition), i32);

/// Runs the duty: walks each lane that has had claims above the lowest priority, at most once in each [`TURN`].
pub(crate) async fn run(engine: EngineHandle) {
    if !engine.env.options.automatic {
        return;
    }
    let mut places = BTreeMap::new();
    loop {
        engine.env.workers.ageing.notified().await;
        engine.env.clock.sleep(TURN).await;
        for (lane, overtaking) in engine.env.workers.take_overtaking() {
            if let Some(place) = walk(&engine, &lane, overtaking, places.remove(&lane)).await {
                places.insert(lane, place);
            }
        }
    }
}

/// Walks once around the lane's queues. Returns the place at which its share or its reads ran out.
///
/// `overtaking` has the number of claims above the lowest priority, and their highest priority. Only work below that
/// priority is aged.
async fn walk(engine: &EngineHandle, lane: &LaneId, overtaking: Overtaking, from: Option<Cursor>) -> Option<Cursor> {
    engine.router.read_lanes(std::slice::from_ref(lane)).ended().await;
    // Skip the queues that still begin with aged work. No worker is taking it, so ageing more would not help.
    let queues = engine.node.dispatcher.get().queues(lane, rank_below(engine.env.time.now(), PRIORITY_MAX + 1));
    let mut places: Vec<Cursor> = queues.into_iter().map(|queue| (queue, overtaking.priority)).collect();
    // Finish the queue at which the last walk stopped, and then go round from the next one.
    if let Some((queue, below)) = from {
        let passed = places.partition_point(|place| place.0 <= queue);
        places.rotate_left(passed);
        places.insert(0, (queue, below.min(overtaking.priority)));
    }

    let mut share = (overtaking.claims / URGENT_TURNS) as usize;
    let mut reads = 0;
    for mut place in places {
        while place.1 > 0 {
            reads += 1;
            place.1 = age(engine, &place, &mut share).await.unwrap_or_else(|error| {
                tracing::debug!(%lane, %error, "postponed priority ageing for a queue");
                0
            });
            if share == 0 || reads == READS_MAX {
                return Some(place);
            }
        }
    }
    None
}

/// Ages the due executions of one page, and deducts them from `share`. Returns the priority below which to continue, or
/// 0 at the end of the queue.
async fn age(engine: &EngineHandle, place: &Cursor, share: &mut usize) -> EngineResult<i32> {
    let ((group, partition), below) = place;
    let after = Some((rank_below(engine.env.time.now(), *below), Uuid::nil()));
    let page = engine.env.backend.scan_ready(*partition, group, after, PAGE).await;
    let mut page = page.map_err(engine.store_failed("age"))?;
    // After a full page, continue below the priority of its last execution. A shorter page ends the queue.
    let page_end = page.get(PAGE - 1).map_or(0, |last| last.priority);

    let now = engine.env.time.now();
    page.retain(|execution| Age::is_due(execution, now));
    page.truncate(*share);
    *share -= page.len();
    let commands = page.iter().map(|execution| (Age(execution.id).into_command(), false)).collect();
    for reply in engine.router.submit_bulk(commands).await {
        reply?;
    }
    Ok(page.last().filter(|_| *share == 0).map_or(page_end, |last| last.priority))
}
