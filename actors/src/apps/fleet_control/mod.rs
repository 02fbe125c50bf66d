//! Lists and controls the fleets in the processes of all nodes, and decides on which node a single fleet claims.
//!
//! A *single* fleet is started on every node, but claims only on the node that owns the partition of the fleet's name.
//! On the other nodes it is on standby.
//!
//! Each call becomes a `FleetOrder`, which this node applies to its own fleets and sends to every other node.

mod report;

pub(crate) use report::FleetOrder;
pub use report::{FleetReport, FleetState, FleetView, SilentNode};

use crate::apps::ownership_term::LOOK_EVERY;
use crate::apps::shutdown::GRACE_MAX;
use crate::cluster::protocol::OrderFleets;
use crate::engine::EngineHandle;
use futures::future::{join, join_all};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::WorkerId;
use leasehold_core::partition::PartitionFamily;
use leasehold_fleet::{FleetHandle, FleetHealth, SLOTS_MAX};
use std::time::Duration;

/// Controls the fleets of all nodes by their worker's name. Every call may be repeated.
///
/// A call reaches the fleets that run now, and nothing of it is stored. Remote workers are not included.
///
/// # Errors
///
/// `invalid_input` for a bad name or size. `transport` while this node does not know the cluster's members.
#[derive(Clone, Debug)]
pub struct FleetControl {
    engine: EngineHandle,
}

impl FleetControl {
    /// Returns the control of an engine's fleets.
    pub const fn new(engine: EngineHandle) -> Self {
        Self { engine }
    }

    /// Lists all fleets.
    pub async fn list(&self) -> EngineResult<FleetReport> {
        self.order(None, FleetOrder::List).await
    }

    /// Stops a worker's claims. Its running handlers continue.
    pub async fn pause(&self, worker: &str) -> EngineResult<FleetReport> {
        self.order(Some(worker), FleetOrder::Pause).await
    }

    /// Lets a paused or unhealthy worker claim again.
    pub async fn resume(&self, worker: &str) -> EngineResult<FleetReport> {
        self.order(Some(worker), FleetOrder::Resume).await
    }

    /// Sets the slots of each of a worker's fleets.
    pub async fn resize(&self, worker: &str, slots: u32) -> EngineResult<FleetReport> {
        if !(1..=SLOTS_MAX).contains(&slots) {
            return Err(EngineError::invalid_input(format!("slots: must be from 1 to {SLOTS_MAX}, but is {slots}")));
        }
        self.order(Some(worker), FleetOrder::Resize { slots }).await
    }

    /// Ends a worker's fleets as [`FleetHandle::drain`] does, and waits for them.
    pub async fn drain(&self, worker: &str, grace: Duration) -> EngineResult<FleetReport> {
        self.order(Some(worker), FleetOrder::Drain { grace_ms: grace.min(GRACE_MAX).as_millis() as u64 }).await
    }

    /// Applies an order on all nodes concurrently, and merges their responses.
    async fn order(&self, worker: Option<&str>, order: FleetOrder) -> EngineResult<FleetReport> {
        let request = &OrderFleets { worker_id: worker.map(WorkerId::try_new).transpose()?, order };
        let others = self.engine.env.cluster.as_ref().map(|cluster| cluster.others()).transpose()?;
        let elsewhere = others.into_iter().flatten().map(|(node, address, peer)| async move {
            let answer = async move { peer?.ask_once("order_fleets", request).await };
            answer.await.map_err(|error| SilentNode { node, address, error })
        });
        let (here, elsewhere) = join(obey(&self.engine, request), join_all(elsewhere)).await;

        let mut report = FleetReport { fleets: here?, silent: Vec::new() };
        for answer in elsewhere {
            match answer {
                Ok(fleets) => report.fleets.extend(fleets),
                Err(silent) => report.silent.push(silent),
            }
        }
        report.fleets.sort_by(|a, b| (&a.worker_id, &a.worker_instance_id).cmp(&(&b.worker_id, &b.worker_instance_id)));
        Ok(report)
    }
}

/// Applies an order to the fleets of this node.
pub(crate) async fn obey(engine: &EngineHandle, request: &OrderFleets) -> EngineResult<Vec<FleetView>> {
    let mut fleets = engine.fleets();
    fleets.retain(|fleet| request.worker_id.as_ref().is_none_or(|name| *name == fleet.options().worker_id));
    let apply = |fleet: FleetHandle| async move {
        let mut given_back = 0;
        match request.order {
            FleetOrder::List => {}
            FleetOrder::Pause => fleet.pause(),
            FleetOrder::Resume => fleet.resume(),
            FleetOrder::Resize { slots } => fleet.resize(slots)?,
            FleetOrder::Drain { grace_ms } => {
                given_back = fleet.drain(Duration::from_millis(grace_ms)).await.given_back;
            }
        }
        EngineResult::Ok(view(engine, &fleet, given_back))
    };
    join_all(fleets.into_iter().map(apply)).await.into_iter().collect()
}

fn view(engine: &EngineHandle, fleet: &FleetHandle, given_back: u64) -> FleetView {
    let options = fleet.options();
    let status = fleet.status();
    FleetView {
        node: engine.identity(),
        worker_id: options.worker_id.clone(),
        worker_instance_id: options.worker_instance_id.clone(),
        lanes: options.lanes.clone(),
        state: match status.health {
            FleetHealth::Claiming if fleet.is_paused() => FleetState::Paused,
            FleetHealth::Claiming if fleet.is_on_standby() => FleetState::Standby,
            FleetHealth::Claiming => FleetState::Claiming,
            FleetHealth::Unhealthy => FleetState::Unhealthy,
            FleetHealth::Draining => FleetState::Draining,
            FleetHealth::Stopped => FleetState::Stopped,
        },
        slots: status.slots,
        running: status.running,
        given_back,
    }
}

/// Keeps a single fleet on standby, except while this node owns the partition of the fleet's name. Ends with the fleet.
pub(crate) async fn follow_name(engine: EngineHandle, fleet: FleetHandle) {
    let name = fleet.options().worker_id.to_string();
    let partition = engine.env.options.partitions.partition_of(PartitionFamily::Flow, name.as_bytes());
    let follow = async {
        loop {
            if let Ok(term) = engine.term(partition).await {
                fleet.set_standby(false);

                // The term holds while this node is certain to be the partition's only owner. Nothing announces that
                // the node's lease in the store has expired, so check again when it would.
                while term.holds() {
                    tokio::select! {
                        biased;
                        () = term.ended.wait() => {}
                        () = engine.env.clock.sleep(term.lease.left()) => {}
                    }
                }
                fleet.set_standby(true);
            }
            engine.env.clock.sleep(LOOK_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        () = fleet.stopped() => {}
        () = follow => {}
    }
}
