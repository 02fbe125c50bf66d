//! Lets several nodes on one store act as one engine.
//!
//! # Model
//!
//! ```text
//! heartbeat ── roster ──▶ rebalancer ── placement ──▶ takes free partitions, starts moves
//!                             └── one task per peer ◀── peer status: owners, ready work, signs of life
//! Router ── no local route ──▶ directory ──▶ peer ──▶ the owner's Router
//! ```
//!
//! There is no leader. Each node applies the algorithm in `placement` to the store's tables, and takes or gives away
//! only its own partitions.
//!
//! * **Membership.** Each heartbeat returns the *roster*, the list of registered nodes. Each node publishes a
//!   `NodeInfo` with its addresses, weight and versions, which the store's API calls a `card`. A node that registers
//!   again under a new id is a new member.
//! * **Routing.** The `Directory` caches the members and owners. Any node accepts any request, and forwards commands to
//!   the owner. Peers stream a `PeerStatus` to each other, which includes their ready work (`Needs`), so a worker can
//!   claim tasks from every node.
//! * **Placement.** Each node's `Rebalancer` computes how many partitions the node should own. Operators pin partitions
//!   and drain nodes with `PlacementOverrides`, which the store's API calls `wishes`.
//! * **Moves.** The previous owner stops deciding, waits for its last commit, and sends its epoch to the receiver. The
//!   receiver takes the partition by compare-and-set, and loads it from the store.
//!
//! # Authority
//!
//! The store alone names the owner of a partition. The directory and the peer status only route, and may be stale.
//! A node answers only callers that its own store lists.
//!
//! # Failures
//!
//! A peer that misses three pings is unreachable: its callers wait, and nothing is taken from it. Once its lease has
//! expired, another node marks it as dead, and its partitions become free. A request is sent again only if it was
//! certainly not decided. A node that reaches no peer for a whole lease gives its partitions up, if two others still
//! reach each other.

mod answer;
mod callers;
mod caused;
mod departures;
pub(crate) mod describe;
mod directory;
mod duty;
mod forward;
mod handle;
mod member;
mod meters;
mod metrics;
mod moves;
mod node_info;
mod peer;
mod peer_status;
#[doc(hidden)]
pub mod placement;
pub(crate) mod protocol;
mod readiness;
mod rebalancer;
pub(crate) mod relay;
pub(crate) mod remote_claims;
mod report;
mod timeouts;
mod unavailable;

pub(crate) use duty::{duty, first_round};
pub use node_info::{Hold, NodeInfo, PlacementOverrides, shared_secret};
pub(crate) use peer::{Peer, ResponseStream};
pub use protocol::REPORT_ROUTE;
pub use report::{ClusterReport, LinkReport, LostNode};

use crate::shared::watched::Changes;
use directory::Directory;
use leasehold_backend::Roster;
use leasehold_core::ids::{Homes, NodeId};
use leasehold_link::{Closer, Network};
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// The settings of one node of a cluster.
#[derive(Clone)]
#[non_exhaustive]
pub struct ClusterOptions {
    /// Accepts and opens the connections between nodes.
    pub network: Arc<dyn Network>,
    /// The address at which other nodes reach this one.
    pub address: String,
    /// The address of the node's public API, for people.
    pub http_address: String,
    /// A name that outlives restarts. Pins refer to it. If it is empty, the node uses its address.
    pub label: String,
    /// The node's zone. Its workers prefer the work of nodes in the same zone.
    pub zone: String,
    /// The size of its share, relative to other nodes. A node of weight 0 owns nothing.
    pub weight: f64,
    /// The time without a change of members before partitions are balanced, 15 seconds by default.
    pub settle: Duration,
    /// Replaces the secret that the store keeps.
    pub secret: Option<Vec<u8>>,
}

impl ClusterOptions {
    /// Returns the default settings of a node at this address.
    pub fn new(network: Arc<dyn Network>, address: impl Into<String>) -> Self {
        Self {
            network,
            address: address.into(),
            label: String::new(),
            http_address: String::new(),
            zone: String::new(),
            weight: 1.0,
            settle: Duration::from_secs(15),
            secret: None,
        }
    }
}

impl std::fmt::Debug for ClusterOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterOptions").field("address", &self.address).finish_non_exhaustive()
    }
}

/// One incarnation of the node, as published by the node actor.
#[derive(Clone)]
pub(crate) struct Incarnation {
    pub node: NodeId,
    /// A random number of this incarnation, which the store checks together with each partition's epoch.
    pub nonce: u64,
    /// Cancelled when the incarnation ends.
    pub ended: CancellationToken,
    /// A panic in one of these tasks ends the incarnation.
    pub tasks: crate::supervision::Scope,
}

/// The state that the parts of a node share about their cluster.
pub(crate) struct Cluster {
    options: ClusterOptions,
    /// Identifies the process across its incarnations.
    process: Uuid,
    /// The secret with which nodes authenticate each other. It is set at startup.
    secret: OnceLock<Arc<[u8]>>,
    /// The partitions in which this node places new executions. They are its own, so that submits need no forwarding.
    pub homes: Arc<Homes>,
    /// The node's latest incarnation, for which the cluster's tasks restart.
    pub incarnation: watch::Sender<Option<Incarnation>>,
    directory: Mutex<Directory>,
    /// Wakes all who wait for an owner or a peer.
    changed: Notify,
    /// Wakes the rebalancer.
    wake: Notify,
    /// Wakes the unknown callers that wait for a roster.
    roster_read: Notify,
    /// The numbers of the last roster read that began, and that succeeded. A caller's wait can outlive the incarnation.
    rosters_begun: AtomicU64,
    rosters_done: AtomicU64,
    /// Closes the connections over which peers call this node's live actors.
    pub closer: Closer,
    /// Wakes the streams that send updates to peers.
    pub status_changed: Changes,
    /// The last heartbeat's roster, with the monotonic times of request and answer.
    heard: Mutex<Option<(Roster, Duration, Duration)>>,
    /// True if the rebalancer should read the roster again.
    doubts_roster: AtomicBool,
    /// True if the rebalancer should read the partition owners again.
    doubts_owners: AtomicBool,
    /// True once the node has begun to hand its partitions over for a shutdown.
    is_leaving: AtomicBool,
    /// True while the node takes no partitions, because it reaches no peer. It outlives the incarnation.
    has_stepped_back: AtomicBool,
    /// Cancelled after the rebalancer's first round, whatever its result.
    has_begun: CancellationToken,
    /// True once the node has registered and read the owners.
    knows_owners: AtomicBool,
    /// Set when the node becomes ready, and cleared when it is found to be isolated.
    is_ready: AtomicBool,
    /// The nodes that were declared dead without a graceful shutdown, oldest first.
    lost: Mutex<VecDeque<Departure>>,
    /// The number of callers that wait for a partition to get a reachable owner.
    held: AtomicUsize,
    meters: Mutex<meters::Meters>,
}

/// A node that was declared dead without a graceful shutdown.
struct Departure {
    node: LostNode,
    process: Uuid,
    /// The monotonic time at which this node noticed it.
    at: Duration,
}

impl Cluster {
    pub(crate) fn label(&self) -> &str {
        &self.options.label
    }

    pub fn new(mut options: ClusterOptions, process: Uuid) -> Self {
        if options.label.is_empty() {
            options.label.clone_from(&options.address);
        }
        Self {
            options,
            process,
            secret: OnceLock::new(),
            homes: Arc::default(),
            incarnation: watch::Sender::new(None),
            directory: Mutex::default(),
            changed: Notify::new(),
            wake: Notify::new(),
            roster_read: Notify::new(),
            rosters_begun: AtomicU64::new(0),
            rosters_done: AtomicU64::new(0),
            closer: Closer::default(),
            status_changed: Changes::default(),
            heard: Mutex::default(),
            doubts_roster: AtomicBool::new(false),
            doubts_owners: AtomicBool::new(false),
            is_leaving: AtomicBool::new(false),
            has_stepped_back: AtomicBool::new(false),
            has_begun: CancellationToken::new(),
            knows_owners: AtomicBool::new(false),
            is_ready: AtomicBool::new(false),
            lost: Mutex::default(),
            held: AtomicUsize::new(0),
            meters: Mutex::default(),
        }
    }

    fn directory(&self) -> MutexGuard<'_, Directory> {
        self.directory.lock()
    }

    /// Passes the roster of a heartbeat to the rebalancer.
    pub fn hear(&self, roster: Roster, sent: Duration, received: Duration) {
        *self.heard.lock() = Some((roster, sent, received));
        self.wake();
    }

    /// Starts a round of the rebalancer.
    pub fn wake(&self) {
        self.wake.notify_one();
    }

    /// Asks the rebalancer to read the roster from the store, without waiting for the next heartbeat.
    fn refresh_roster(&self) {
        self.doubts_roster.store(true, Ordering::Release);
        self.wake();
    }

    /// Asks the rebalancer to read the partition owners from the store.
    fn refresh_owners(&self) {
        self.doubts_owners.store(true, Ordering::Release);
        self.wake();
    }

    fn has_stepped_back(&self) -> bool {
        self.has_stepped_back.load(Ordering::Acquire)
    }

    fn is_leaving(&self) -> bool {
        self.is_leaving.load(Ordering::Acquire)
    }
}
