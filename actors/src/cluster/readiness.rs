//! Decides whether a cluster node is ready to serve requests, for `/readyz`.
//!
//! A store outage that affects every node leaves them ready. Otherwise the load balancer would remove them all.
//!
//! An isolated node rejects workers' requests for tasks with the retryable error `partition_unavailable`, so that
//! workers try another address. A node is isolated in three cases:
//!
//! * It does not own a partition, and has been unable to reach any owner for longer than `node.lease_ms`.
//! * It has stepped back, because it has reached no peer for `node.lease_ms` while two others reach each other.
//! * Its own [lease](crate::node::lease) has expired, although other nodes can still use the store.
//!
//! In the `/healthz` response, `unreachable_partitions` counts the partitions whose owner does not respond.

use super::Cluster;
use super::directory::Directory;
use crate::engine::EngineHandle;
use crate::env::Env;
use std::sync::atomic::Ordering;

const LEAVING: &str = "the node is leaving its cluster";
const NO_OWNER_YET: &str = "this node has not yet reached any node that owns partitions; run `leasehold cluster why`";
const NOT_REACHED: &str = "no other node has reached this one yet, so it cannot receive partitions; check its \
                           cluster.advertise and the firewall, or run `leasehold cluster why`";
const CUT_OFF: &str = "this node has not reached any node that owns partitions for longer than node.lease_ms; run \
                       `leasehold cluster why`";
const STEPPED_BACK: &str = "this node has given up its partitions, because it reaches no other node while they reach \
                            each other; check its network, or run `leasehold cluster why`";
const SHUT_OUT: &str =
    "this node has lost its lease while other nodes still have theirs; check its connection to the store";

impl Directory {
    /// Returns true if this node owns a partition, or a peer that answers does.
    pub fn reaches_an_owner(&self) -> bool {
        let is_up = |node| self.peers.get(&node).is_some_and(|peer| peer.is_up());
        self.owners.values().any(|owner| Some(owner.node) == self.node || is_up(owner.node))
    }

    /// Returns true if peers own partitions but none has connected to this node, so they could not hand any over.
    fn awaits_first_connection(&self) -> bool {
        !self.is_reached && self.owners.values().any(|owner| self.peers.contains_key(&owner.node))
    }
}

impl Cluster {
    /// Returns the reason if this node is isolated: it can do no work, although other nodes may be able to.
    pub(crate) fn isolation(&self, env: &Env) -> Option<&'static str> {
        let directory = self.directory();
        if directory.is_shut_out {
            return Some(SHUT_OUT);
        }
        if self.has_stepped_back() {
            return Some(STEPPED_BACK);
        }
        let has_lasted = env.clock.monotonic() > directory.ownerless_since? + env.options.node_lease;
        (has_lasted && !directory.reaches_an_owner()).then_some(CUT_OFF)
    }

    fn readiness(&self, env: &Env) -> Result<(), &'static str> {
        if self.is_leaving() {
            return Err(LEAVING);
        }

        if let Some(cause) = self.isolation(env) {
            self.is_ready.store(false, Ordering::Release);
            return Err(cause);
        }

        // These checks apply only at startup and after an isolation. Once they pass, the node stays ready.
        if !self.is_ready.load(Ordering::Acquire) {
            let directory = self.directory();
            if !self.knows_owners.load(Ordering::Acquire) || !directory.reaches_an_owner() {
                return Err(NO_OWNER_YET);
            }
            if self.options.weight > 0.0 && directory.awaits_first_connection() {
                return Err(NOT_REACHED);
            }
            self.is_ready.store(true, Ordering::Release);
        }
        Ok(())
    }
}

impl EngineHandle {
    /// Returns the result of `/readyz`, with the reason if the node is not ready, or `None` without a cluster.
    ///
    /// A node is ready once it can reach a partition owner. If its weight is above 0 and peers own partitions, a peer
    /// must also have connected to it. It stays ready until it leaves or is [isolated](Self::cluster_isolation).
    pub fn cluster_readiness(&self) -> Option<Result<(), &'static str>> {
        self.env.cluster.as_ref().map(|cluster| cluster.readiness(&self.env))
    }

    /// Returns the reason if this node has reached no partition owner or no peer for longer than a node lease, or has
    /// lost the store while other nodes still reach it.
    pub fn cluster_isolation(&self) -> Option<&'static str> {
        self.env.cluster.as_ref()?.isolation(&self.env)
    }
}
