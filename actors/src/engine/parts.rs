//! Lists the parts of a running node.

use crate::node::NodeMsg;
use crate::node::identity::Identity;
use crate::node::lease::NodeLease;
use crate::shared::hub::EventHub;
use crate::write::dispatcher::CurrentDispatcher;
use leasehold_fleet::Fleets;
use ractor::ActorRef;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// The parts of a node that the engine's handle uses.
#[derive(Clone, Default)]
pub struct Node {
    pub(crate) actor: Option<ActorRef<NodeMsg>>,
    pub(crate) dispatcher: Arc<CurrentDispatcher>,
    pub(crate) identity: Arc<Identity>,
    pub(crate) lease: Option<Arc<NodeLease>>,
    pub(crate) events: Option<EventHub>,
    pub(crate) fleets: Arc<Fleets>,
    pub(crate) kinds: Arc<crate::apps::live::Kinds>,
    /// Cancelled when the node ends.
    pub(crate) stopped: CancellationToken,
}
