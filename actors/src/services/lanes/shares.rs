//! Turns fair sharing on or off for a lane.
//!
//! In a fair lane, the fair keys, such as customers, take turns. Each ready execution gets the number of a *round*, in
//! which each key has a share by its weight, and the queue is sorted by round instead of by age. Work that was ready
//! before the lane became fair has no round, so this module rewrites those executions to give them one.
//!
//! The setting is stored as a `LaneOrder`, which `orders.rs` copies to all partitions.

use super::{PAUSE, warn_if_new};
use crate::engine::EngineHandle;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_backend::ReadyGroup;
use leasehold_contract::{EngineError, EngineResult, LaneSharesSet, SetLaneShares};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::{GiveRound, Operation, OrderShares, SettleLaneOrder};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Fairness, LaneOrder};
use std::collections::BTreeMap;
use std::sync::Arc;

const OP: &str = "set_lane_shares";

/// The executions of one read.
const PAGE: usize = 256;

/// The partitions that get their rounds at once.
const WRITERS: usize = 8;

pub(crate) async fn set_lane_shares(engine: &EngineHandle, args: SetLaneShares) -> EngineResult<LaneSharesSet> {
    let SetLaneShares { lane_id, off, weights, .. } = args;
    let mut set = LaneSharesSet::default();
    set.warnings.extend(warn_if_new(&*engine.env.backend, &lane_id).await);
    let order = engine.router.submit(OrderShares { lane_id, off: Some(off), weights }).await?;
    set.fair = !off;
    set.weights = order.extensions.get::<Fairness>()?.unwrap_or_default().weights;
    // The order is stored, and the duty will complete it. So a later error must not look like a rejection.
    set.is_changing = !carry_out(engine, &order).await.map_err(|error| {
        tracing::warn!(
            lane = %order.lane_id,
            %error,
            "a lane's new fairness settings are stored, but not every partition has confirmed them yet; the change \
             will complete in the background"
        );
        EngineError::OutcomeUnknown { op: OP }
    })?;
    Ok(set)
}

/// Stores an order in every partition, and assigns rounds. Returns false if that takes too long and is left to the
/// duty.
async fn carry_out(engine: &EngineHandle, order: &Arc<LaneOrder>) -> EngineResult<bool> {
    if order.settled {
        return Ok(true);
    }
    engine.distribute_order(order.clone()).await?;
    tokio::select! {
        biased;
        given = give_rounds(engine, order) => given.map(|()| true),
        () = engine.env.clock.sleep(PAUSE) => Ok(false),
    }
}

/// Makes a lane fair when a partition reports its first execution with a fair key.
pub(super) async fn start_turns(engine: &EngineHandle) {
    loop {
        engine.env.workers.fair.notified().await;
        for lane in engine.env.workers.take_newly_fair() {
            // `off: None` leaves an operator's choice to turn fairness off in place.
            let command = OrderShares { lane_id: lane.clone(), off: None, weights: BTreeMap::new() };
            if let Err(error) = async { carry_out(engine, &engine.router.submit(command).await?).await }.await {
                tracing::debug!(%lane, %error, "a lane's fairness settings have not reached every partition; retrying");
                engine.env.clock.sleep(PAUSE).await;
                engine.env.workers.saw_fair_key(&lane);
            }
        }
    }
}

/// Gives a round to each ready execution that lacks one, and then marks the order as settled.
pub(super) async fn give_rounds(engine: &EngineHandle, order: &Arc<LaneOrder>) -> EngineResult<()> {
    if order.owes_rounds() {
        let give = |index| give_rounds_in(engine, Partition::flow(index), &order.lane_id);
        stream::iter(0..engine.partition_count()).map(give).buffered(WRITERS).try_collect::<()>().await?;
        engine.router.submit(SettleLaneOrder(order.clone())).await?;
    }
    Ok(())
}

async fn give_rounds_in(engine: &EngineHandle, partition: Partition, lane: &LaneId) -> EngineResult<()> {
    let store = &engine.env.backend;
    // The group without requirements is the first of its lane.
    let mut group = ReadyGroup { lane_id: lane.clone(), requirements: CapabilitySet::EMPTY };
    let mut after = None;
    loop {
        let mut page = store.scan_ready(partition, &group, after, PAGE).await.map_err(engine.store_failed(OP))?;
        after = page.get(PAGE - 1).map(|last| (last.rank(), last.id.uuid()));
        page.retain(|execution| !execution.is_fair());
        let commands = page.iter().map(|execution| (GiveRound(execution.id).into_command(), false)).collect();
        for reply in engine.router.submit_bulk(commands).await {
            reply?;
        }

        if after.is_none() {
            match store.ready_groups(partition, Some(&group), 1).await.map_err(engine.store_failed(OP))?.pop() {
                Some(next) if next.lane_id == *lane => group = next,
                _ => return Ok(()),
            }
        }
    }
}
