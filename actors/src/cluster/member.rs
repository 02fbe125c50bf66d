//! The context that the cluster's tasks share during one incarnation, and the steps that follow acquiring a partition.
//!
//! Each [incarnation](crate::node) of the node has its own node id and its own `Member`, so a task that outlives it
//! cannot act under the new id.

use super::{Cluster, Incarnation};
use crate::engine::EngineHandle;
use crate::env::Env;
use crate::node::NodeMsg;
use crate::reads::lanes::LaneReads;
use crate::write::dispatcher::DispatcherHandle;
use leasehold_backend::{Membership, Owner, Taken};
use leasehold_core::ids::LaneId;
use leasehold_link::Endpoint;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// If an acquired partition's last commit is more than this far ahead of this node's time, the store's clock is read
/// again.
const AHEAD_MAX_MS: u64 = 100;

/// One incarnation of this node as a member of its cluster.
pub(super) struct Member {
    pub engine: EngineHandle,
    pub cluster: Arc<Cluster>,
    pub incarnation: Incarnation,
    /// This node's id and credentials for connections to its peers.
    pub endpoint: Endpoint,
    pub dispatcher: DispatcherHandle,
}

impl Member {
    pub fn env(&self) -> &Env {
        &self.engine.env
    }

    /// Returns the store's operations for clusters.
    pub fn store(&self) -> &dyn Membership {
        self.env().backend.membership().expect("the start refuses a store without membership")
    }

    /// Asks the partitions to read lanes for a peer's worker. It waits until a starting node has tried to take its
    /// first partitions, because without any the lanes would count as read.
    pub async fn read_lanes(&self, lanes: &[LaneId]) -> LaneReads {
        self.cluster.has_begun.cancelled().await;
        self.engine.router.read_lanes(lanes)
    }

    /// Returns the monotonic time.
    pub fn now(&self) -> Duration {
        self.env().clock.monotonic()
    }

    /// Returns `None` if the work takes longer than `timeout`.
    pub async fn within<T>(&self, timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.env().clock.sleep(timeout) => None,
        }
    }

    /// Catches up with the time of newly acquired partitions, because their previous owner may have been ahead.
    pub async fn note_taken(&self, taken: &[Taken]) {
        let env = self.env();
        // The store's clock may have jumped since our last heartbeat, and the former owner has already seen that.
        if taken.iter().any(|one| one.time > env.time.now().plus(AHEAD_MAX_MS)) {
            let sent = self.now();
            match env.backend.now().await {
                Ok(now) => env.time.measured(sent, now),
                Err(error) => env.store_health.note(&error),
            }
        }

        crate::node::note_taken(env, taken, env.time.now(), None);
    }

    /// Starts the actors of acquired partitions, then announces the new owner. `reason` is a metric label.
    pub async fn serve(&self, taken: &[Taken], reason: &'static str) {
        if taken.is_empty() {
            return;
        }

        let node = self.incarnation.node;
        let (reply_to, served) = oneshot::channel();
        let serve = NodeMsg::Serve { node, taken: taken.to_vec(), port: reply_to };
        let is_sent = self.engine.node.actor.as_ref().is_some_and(|actor| actor.cast(serve).is_ok());

        if is_sent && served.await.is_ok() && !self.incarnation.ended.is_cancelled() {
            self.cluster.learn(taken.iter().map(|one| Owner { partition: one.partition, node, epoch: one.epoch }));
            self.cluster.meters.lock().took(reason, taken.len());
        }
    }
}
