//! Renews the node's lease on a fixed schedule.
//!
//! The task runs on a runtime of its own where the environment has one, so that load cannot delay it. It stops
//! renewing once the node's actor has not handled a result for half a lease. A node that hangs therefore loses its
//! partitions.
//!
//! This [lease](crate::node::lease) lets the node own partitions, and is unrelated to the leases of workers. In a
//! cluster, each heartbeat also returns the roster of registered nodes. Each [incarnation](crate::node) has its own
//! heartbeat task.

use super::NodeMsg;
use crate::env::Env;
use crate::node::lease::NodeLease;
use crate::supervision::{Role, Scope};
use leasehold_backend::StoreResult;
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use ractor::ActorRef;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The shortest time between two heartbeats, and the interval at which a paused heartbeat checks the actor again.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The heartbeat of one incarnation.
pub(super) struct Heartbeat {
    /// True if the node's actor has handled a result since the last one was sent to it.
    is_handled: Arc<AtomicBool>,
}

impl Heartbeat {
    /// Starts sending heartbeats for `node`. Their results go to `supervisor`, the node's actor.
    pub fn start(
        tasks: &Scope,
        env: Arc<Env>,
        lease: Arc<NodeLease>,
        supervisor: ActorRef<NodeMsg>,
        node: NodeId,
    ) -> Self {
        let runtime = env.heartbeat_runtime.clone().unwrap_or_else(tokio::runtime::Handle::current);
        let is_handled = Arc::new(AtomicBool::new(true));
        let began = env.clock.monotonic();
        let lease_used = env.options.node_lease.saturating_sub(lease.left());
        let _entered = runtime.enter();
        tasks.spawn(Role::Heartbeat, run(env, lease, supervisor, node, is_handled.clone(), began, lease_used));
        Self { is_handled }
    }

    /// Records that the node's actor has handled a result.
    pub fn note_handled(&self) {
        self.is_handled.store(true, Ordering::Release);
    }
}

/// Sends heartbeats until the node's actor stops. `lease_used` is the part of the lease that had passed at `began`.
async fn run(
    env: Arc<Env>,
    lease: Arc<NodeLease>,
    supervisor: ActorRef<NodeMsg>,
    node: NodeId,
    is_handled: Arc<AtomicBool>,
    began: Duration,
    lease_used: Duration,
) {
    let clock = &env.clock;
    let options = &env.options;
    // The time of the oldest result that the actor has not handled.
    let mut unhandled_since = began;
    // The registration counts as a heartbeat. On a distant store, much of its lease has passed by now.
    let mut last = began.saturating_sub(lease_used);

    loop {
        tokio::select! {
            biased;
            () = clock.sleep_until(last + options.heartbeat_every) => {}
            // An early heartbeat was requested. The pause avoids a busy loop if the store fails immediately.
            () = lease.doubted.notified() => clock.sleep_until(last + POLL_INTERVAL).await,
        }

        // Stop renewing while the node's actor hangs, so that other nodes can take its partitions.
        while !is_handled.load(Ordering::Acquire) && clock.monotonic() > unhandled_since + options.node_lease / 2 {
            clock.sleep(POLL_INTERVAL).await;
        }

        let sent = lease.sending();
        last = clock.monotonic();
        let result = env.tasks.guard(Role::Heartbeat, Box::pin(renew(&env, node, last))).await;
        let took = clock.monotonic().saturating_sub(last);
        env.meters.totals().beat(clock.monotonic(), took, result.is_ok());
        // Use the store's time in the response to correct this node's own.
        if let Ok(Some(store)) = result {
            env.time.measured(last, store);
        }

        if is_handled.swap(false, Ordering::AcqRel) {
            unhandled_since = clock.monotonic();
        }
        if supervisor.cast(NodeMsg::Beat { node, sent, result: result.map(|renewed| renewed.is_some()) }).is_err() {
            return;
        }
    }
}

/// Renews the lease, and passes the roster on to the cluster. Returns the store's time, or `None` if the lease is lost.
async fn renew(env: &Env, node: NodeId, sent: Duration) -> StoreResult<Option<TimestampMs>> {
    let ttl_ms = u64::try_from(env.options.node_lease.as_millis()).unwrap_or(u64::MAX);
    let Some((cluster, store)) = env.cluster.as_ref().zip(env.backend.membership()) else {
        return env.backend.heartbeat_node(node, ttl_ms).await;
    };
    let Some(roster) = store.heartbeat_member(node, ttl_ms).await? else { return Ok(None) };
    // The store's inbox has entries, so wake its reader.
    if roster.has_inbox {
        env.announcements.hint();
    }
    let now = roster.now;
    cluster.hear(roster, sent, env.clock.monotonic());
    Ok(Some(now))
}
