//! Bundles the handles through which `EngineHandle` reaches the running parts of its node.
//!
//! The optional fields are `None` only in a default value, which has no node behind it.

use crate::node::NodeMsg;
use crate::node::identity::Identity;
use crate::node::lease::NodeLease;
use crate::write::dispatcher::CurrentDispatcher;
use leasehold_fleet::Fleets;
use ractor::ActorRef;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio_util::sync::CancellationToken;

/// The parts of a node that the engine's handle uses.
#[derive(Clone, Default)]
pub struct Node {
    /// The root of the supervision tree.
    pub(crate) actor: Option<ActorRef<NodeMsg>>,
    /// Finds the current dispatcher, which is replaced when the node registers again.
    pub(crate) dispatcher: Arc<CurrentDispatcher>,
    /// The node's current id.
    pub(crate) identity: Arc<Identity>,
    /// The node's own lease in the store, which its heartbeat renews.
    pub(crate) lease: Option<Arc<NodeLease>>,
    /// The fleets that run in this process.
    pub(crate) fleets: Arc<Fleets>,
    /// The registered kinds of live actors.
    pub(crate) kinds: Arc<crate::apps::live::Kinds>,
    /// True once a worker with a codec has started here. Live actors then need one to store their state.
    pub(crate) has_worker_codec: Arc<AtomicBool>,
    /// Cancelled when the node ends.
    pub(crate) stopped: CancellationToken,
}
