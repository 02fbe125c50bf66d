//! Puts a node without partitions in front of the engine, so that every call is forwarded.

use super::Options;
use super::watched::{Calls, LeftOpen, Watched};
use leasehold_actors::cluster::ClusterOptions;
use leasehold_actors::{EngineHandle, Env};
use leasehold_backend::{Backend, Clock, SeededEntropy};
use leasehold_link::Pipes;
use std::sync::Arc;

/// The two nodes of a forwarding harness, before they start.
pub(super) struct Door(Pipes);

impl Door {
    /// Buries the nodes of the engine before, which the harness has ended.
    pub async fn new(backend: &dyn Backend, clock: Arc<dyn Clock>) -> Self {
        for row in backend.nodes().await.expect("the store can be read") {
            backend.bury_node(row.node, true).await.expect("the store can be written");
        }
        Self(Pipes::new(clock))
    }

    /// Returns the settings of the node that owns all partitions.
    pub fn owner(&self) -> ClusterOptions {
        ClusterOptions::new(self.0.at("owner"), "owner")
    }

    /// Starts the node in front, and waits until it reaches the owner.
    pub async fn open(
        self,
        backend: &Arc<dyn Backend>,
        calls: &Arc<Calls>,
        owner: &EngineHandle,
        options: &Options,
    ) -> EngineHandle {
        let mut member = ClusterOptions::new(self.0.at("door"), "door");
        member.weight = 0.0;
        let watched = Arc::new(Watched { store: LeftOpen(backend.clone()), calls: calls.clone() });
        let entropy = Arc::new(SeededEntropy::new(owner.env().entropy.next_u64()));
        let env = Env::new(watched, owner.env().clock.clone(), entropy, options.engine.clone());
        let door = EngineHandle::start(env.clustered(member)).await.expect("the second node starts");
        let is_linked =
            |node: &EngineHandle| node.cluster_report().is_some_and(|it| it.links.iter().any(|link| link.is_up));
        while !(is_linked(&door) && is_linked(owner)) {
            tokio::task::yield_now().await;
        }
        door
    }
}
