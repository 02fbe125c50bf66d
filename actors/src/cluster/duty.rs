//! Runs the cluster's background tasks: the server for peers, the claims at other nodes, and the rebalancer, which
//! tracks the members and moves partitions.
//!
//! The tasks restart with an empty [`Directory`](super::directory::Directory) for each [incarnation](crate::node), that
//! is, whenever the node registers under a new id.

use super::directory::Directory;
use super::member::Member;
use super::rebalancer::Rebalancer;
use super::{Cluster, Incarnation, answer, node_info, remote_claims};
use crate::engine::EngineHandle;
use crate::env::Env;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_backend::{StoreError, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_link::{Connections, Endpoint};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Cluster {
    /// Checks that the store and the options are valid for a cluster, and loads the shared secret.
    pub(crate) async fn prepare(&self, env: &Env) -> StoreResult<()> {
        let Some(store) = env.backend.membership().filter(|_| !env.backend.exclusive()) else {
            return Err(StoreError::refused(format!(
                "A cluster needs a shared store, but this {} store supports only one node. Use PostgreSQL or Valkey, \
                 or disable clustering.",
                env.backend.tag().as_str()
            )));
        };
        if !(0.0..=1000.0).contains(&self.options.weight) {
            return Err(StoreError::refused("The weight of a node must be from 0 to 1000."));
        }

        let secret = match &self.options.secret {
            Some(secret) => secret.clone(),
            None => node_info::shared_secret(store, &*env.entropy).await?,
        };
        self.secret.get_or_init(|| secret.into());
        Ok(())
    }
}

/// Waits until the node has tried to take its first partitions. Returns at once without a cluster.
pub(crate) async fn first_round(engine: &EngineHandle) {
    if let Some(cluster) = &engine.env.cluster {
        cluster.has_begun.cancelled().await;
    }
}

/// Waits for each new incarnation of the node and runs the cluster's tasks for it.
pub(crate) fn duty(engine: EngineHandle) -> BoxFuture<'static, ()> {
    let run = async move {
        let cluster = engine.env.cluster.clone()?;
        let mut incarnations = cluster.incarnation.subscribe();
        let mut former_ids = BTreeSet::new();
        let mut connections = Connections::new(cluster.closer.clone());
        loop {
            let is_new = |incarnation: &Option<Incarnation>| {
                incarnation.as_ref().is_some_and(|incarnation| !incarnation.ended.is_cancelled())
            };
            let incarnation = incarnations.wait_for(is_new).await.ok()?.clone()?;

            let endpoint = Endpoint {
                network: cluster.options.network.clone(),
                clock: engine.env.clock.clone(),
                entropy: engine.env.entropy.clone(),
                store: *engine.env.log.store.get()?,
                node: incarnation.node,
                secret: cluster.secret.get()?.clone(),
            };
            let dispatcher = engine.node.dispatcher.get();
            let member = Member { engine: engine.clone(), cluster: cluster.clone(), incarnation, endpoint, dispatcher };
            let node = member.incarnation.node;
            run_incarnation(Arc::new(member), former_ids.clone(), &mut connections).await;
            former_ids.insert(node);
        }
    };
    run.map(|_: Option<()>| ()).boxed()
}

/// Clears the directory and closes the connections to peers when an incarnation ends, even by a panic.
struct DirectoryGuard<'a>(&'a Cluster);

impl Drop for DirectoryGuard<'_> {
    fn drop(&mut self) {
        let ended = std::mem::take(&mut *self.0.directory());
        ended.peers.values().for_each(|peer| peer.link.renew());
        self.0.homes.set(Vec::new());
        self.0.changed.notify_waiters();
    }
}

/// Runs until the incarnation ends. It takes back the partitions that the store lists under one of `former_ids`.
async fn run_incarnation(member: Arc<Member>, former_ids: BTreeSet<NodeId>, connections: &mut Connections) {
    let cluster = &*member.cluster;
    let node = member.incarnation.node;
    *cluster.directory() = Directory { node: Some(node), ..Directory::default() };
    let _guard = DirectoryGuard(cluster);

    tokio::select! {
        biased;
        () = member.incarnation.ended.cancelled() => {}
        never = connections.serve(member.endpoint.clone(), answer::handler(member.clone())) => match never {},
        () = remote_claims::run(&member) => {}
        () = Rebalancer::new(member.clone(), former_ids).run() => {}
    }

    // The cluster's throughput is only accurate from now on. The peers restart their measurement too, once this
    // incarnation disappears from the store's list of nodes.
    member.env().meters.restart_window(member.now());
}
