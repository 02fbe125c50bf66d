//! Copies a lane's settings, its `LaneOrder`, from the system partition to all other partitions.
//!
//! An *order* is one version of those settings ("order" as in instruction). The call that changes a lane copies it
//! itself, and then marks it as `settled`, which here means that it is complete. If that call crashes or disconnects
//! first, the duty in this file completes the order.
//!
//! An order that makes a lane fair is complete only once the ready work has been re-sorted too (`shares.rs`).

use super::{PAUSE, shares};
use crate::engine::EngineHandle;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::EngineResult;
use leasehold_core::command::{ApplyLaneOrder, Operation, SettleLaneOrder};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{LaneOrder, Named, RecordKind};
use std::sync::Arc;

impl EngineHandle {
    /// Returns the last order of a lane. A lane without one is active.
    pub(crate) async fn lane_order(&self, op: &'static str, lane: &LaneId) -> EngineResult<Option<Arc<LaneOrder>>> {
        self.load_named(op, Partition::SYSTEM, LaneOrder::key_of(lane)).await
    }

    /// Stores an order in every partition. It then marks the order as settled, unless `shares::give_rounds` has yet to
    /// run.
    pub(super) async fn distribute_order(&self, order: Arc<LaneOrder>) -> EngineResult<()> {
        let apply = |partition| (ApplyLaneOrder { partition, order: order.clone() }.into_command(), false);
        let commands = self.env.options.partitions.flows().map(apply).collect();
        for reply in self.router.submit_bulk(commands).await {
            reply?;
        }
        if !order.owes_rounds() {
            self.router.submit(SettleLaneOrder(order)).await?;
        }
        Ok(())
    }

    /// Returns true while this node serves the system partition.
    pub(crate) fn owns_system_partition(&self) -> bool {
        self.router.routes().get(Partition::SYSTEM).is_some()
    }
}

/// The duty: completes unsettled orders, and makes a lane fair when it receives its first fair key.
pub(crate) async fn complete(engine: EngineHandle) {
    futures::future::join(complete_stored(&engine), shares::start_turns(&engine)).await;
}

/// Retries unsettled orders until none is left. Only the owner of the system partition does so.
async fn complete_stored(engine: &EngineHandle) {
    if !engine.env.options.automatic {
        return;
    }
    loop {
        engine.env.workers.orders.notified().await;
        engine.env.clock.sleep(PAUSE).await;
        if !engine.owns_system_partition() {
            continue;
        }
        match complete_all(engine).await {
            Ok(()) if engine.env.workers.unsettled.lock().is_empty() => continue,
            Ok(()) => {}
            Err(error) => tracing::debug!(%error, "the state of a lane has not reached every partition; trying again"),
        }
        engine.env.workers.orders.notify_one();
    }
}

async fn complete_one(engine: &EngineHandle, order: Arc<LaneOrder>) -> EngineResult<()> {
    engine.distribute_order(order.clone()).await?;
    shares::give_rounds(engine, &order).await
}

/// Completes every order that needs it. One failure does not stop the others.
async fn complete_all(engine: &EngineHandle) -> EngineResult<()> {
    let mut after = None;
    let mut outcome = Ok(());
    loop {
        let range = RecordKind::LaneOrder.into();
        let page: Vec<Arc<LaneOrder>> =
            engine.scan_named("set_lane_state", Partition::SYSTEM, range, after.as_ref(), PAGE_MAX).await?;
        after = page.get(PAGE_MAX - 1).map(|last| last.key());
        for order in page {
            // After a restart, a partition offers the work of a paused lane until it has loaded the lane's record.
            // Repeating the order makes it load that record.
            let is_offered = !engine.node.dispatcher.get().queues(&order.lane_id, i64::MIN).is_empty();
            if (!order.settled || is_offered && !order.state.hands_out())
                && let Err(error) = complete_one(engine, order).await
            {
                outcome = Err(error);
            }
        }
        if after.is_none() {
            return outcome;
        }
    }
}
