//! Starts and stops an engine, and gives the embedding application access to its status and its parts.

use super::{EngineHandle, Node};
use crate::env::Env;
use crate::node::identity::Identity;
use crate::node::lease::NodeLease;
use crate::node::{self, NodeArgs, NodeMsg, NodeStatus};
use crate::write::dispatcher::CurrentDispatcher;
use crate::write::router::Router;
use crate::write::routes::Routes;
use leasehold_backend::{StoreError, StoreResult};
use leasehold_core::envelope::owner_id;
use leasehold_core::ids::NodeId;
use leasehold_fleet::FleetHandle;

use std::sync::Arc;
use tokio::sync::oneshot;

impl EngineHandle {
    /// Prepares the store, registers a node, takes every free partition and
    /// serves them.
    ///
    /// # Errors
    ///
    /// Any error of the store; nothing is left running then.
    pub async fn start(env: Env) -> StoreResult<Self> {
        let env = Arc::new(env);
        // An upgrade may wait for older nodes, so it comes before any actor starts.
        let store = env.prepare_store().await?;
        env.log.store.get_or_init(|| store.store_id);
        env.retention.born_format.get_or_init(|| store.born_format);
        let owner = owner_id(store.store_id, &env.backend.location().await?);
        env.retention.object_owner.get_or_init(|| owner);
        if let Some(cluster) = &env.cluster {
            cluster.prepare(&env).await?;
        }

        let routes = Arc::new(Routes::new(env.options.partitions.all()));
        let dispatcher = Arc::new(CurrentDispatcher::default());
        let identity = Arc::new(Identity::default());
        let router = Router::new(env.clone(), routes.clone(), crate::apps::live::before_call);
        // In a cluster, the node also distrusts its lease after the machine may have been paused.
        let lease = Arc::new(if env.cluster.is_some() { NodeLease::wary } else { NodeLease::new }(env.clock.clone()));
        let args = NodeArgs {
            env: env.clone(),
            router: router.clone(),
            routes,
            dispatcher: dispatcher.clone(),
            lease: lease.clone(),
            identity: identity.clone(),
        };
        let actor = node::start(args).await?;

        // The duties need a handle, and the handle needs the node's actor, so the duties start last.
        let node = Node { actor: Some(actor.clone()), dispatcher, identity, lease: Some(lease), ..Node::default() };
        let engine = Self::new(env, router, node);
        let duties = NodeMsg::Supervise(super::duties::of(&engine));
        actor.cast(duties).map_err(|_| StoreError::busy("the node has stopped"))?;
        engine.end_lost_terms();

        // Return only once the node has tried to take its first partitions.
        crate::cluster::first_round(&engine).await;
        Ok(engine)
    }

    /// Stops the node immediately: stops its partitions, marks the node as dead in the store, and closes the store.
    /// Call `shutdown_prepare` first to let running work finish.
    pub async fn shutdown(&self) {
        self.node.kinds.warn_of_pending();
        self.node.stopped.cancel();
        self.env.terms.node_ended.set();
        self.node.kinds.clear();
        if let Some(actor) = &self.node.actor {
            let (reply, done) = oneshot::channel();
            if actor.cast(NodeMsg::Shutdown(reply)).is_ok() {
                // An error means that the actor has already stopped.
                drop(done.await);
            }
        }
        self.env.backend.close().await;
    }

    /// Ends the node as a crash would: nothing is flushed, nobody is told,
    /// the store is left as it is. For tests of recovery.
    pub async fn crash(&self) {
        self.node.stopped.cancel();
        self.env.terms.node_ended.set();
        self.node.kinds.clear();
        if let Some(actor) = &self.node.actor {
            actor.kill();
            let mut waited = 0;
            // The actor stops only when its task is next polled. The bound keeps a test from hanging.
            while actor.get_status() != ractor::ActorStatus::Stopped && waited < 1000 {
                tokio::task::yield_now().await;
                waited += 1;
            }
        }
    }

    /// Returns a future that ends when the node has ended. It does not keep the engine alive.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        let actor = self.node.actor.clone();
        async move {
            if let Some(actor) = actor {
                // Without a time limit the wait cannot fail.
                let _ = actor.wait(None).await;
            }
        }
    }

    /// Returns the node's status, or `None` if it has stopped.
    pub async fn status(&self) -> Option<NodeStatus> {
        let (reply, status) = oneshot::channel();
        self.node.actor.as_ref()?.cast(NodeMsg::Status(reply)).ok()?;
        status.await.ok()
    }

    /// Returns the cause while calls to the store fail, such as a full disk or a refused password.
    ///
    /// It explains the errors that carry no text: `retry_exhausted`, `resource_exhausted`,
    /// `partition_unavailable` and `outcome_unknown`. The next successful write ends it.
    pub fn store_trouble(&self) -> Option<String> {
        self.env.store_health.cause().map(|error| error.to_string())
    }

    /// Counts the flow partitions that are still loading. A partition that a caller needs is loaded first.
    pub fn loading_partitions(&self) -> usize {
        self.env.read_order.loading.count()
    }

    /// Tells the engine that your transaction has committed rows to the inbox, so that it admits them now instead of at
    /// its next periodic check. This also reaches other nodes on the store. The call is optional, and extra calls are
    /// harmless.
    pub fn announce(&self) {
        self.env.announcements.hint();
        self.env.backend.announce();
    }

    /// Returns the node's current id. The node gets a new one if it loses its lease.
    pub fn identity(&self) -> Option<NodeId> {
        self.node.identity.get()
    }

    /// The worker fleets of this engine that have not ended.
    pub fn fleets(&self) -> Vec<FleetHandle> {
        self.node.fleets.living()
    }

    /// Returns the environment that the actors share.
    #[doc(hidden)]
    pub fn env(&self) -> &Arc<Env> {
        &self.env
    }

    /// The router, for callers that speak to partitions themselves.
    #[doc(hidden)]
    pub fn router(&self) -> &Router {
        &self.router
    }

    /// Returns the current dispatcher, for workers in this process.
    #[doc(hidden)]
    pub fn dispatcher(&self) -> &Arc<CurrentDispatcher> {
        &self.node.dispatcher
    }
}
