//! Renews the node's lease on a fixed schedule.
//!
//! The task runs on a runtime of its own where the environment has one, so that load cannot delay it. It stops
//! renewing while the node's actor takes in no answers. A node that hangs therefore loses its partitions.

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

/// The interval at which a stopped heartbeat looks for a sign of life.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The heartbeat of one incarnation.
pub(super) struct Heartbeat {
    is_heard: Arc<AtomicBool>,
}

impl Heartbeat {
    pub fn start(
        tasks: &Scope,
        env: Arc<Env>,
        lease: Arc<NodeLease>,
        supervisor: ActorRef<NodeMsg>,
        node: NodeId,
    ) -> Self {
        let runtime = env.heartbeat_runtime.clone().unwrap_or_else(tokio::runtime::Handle::current);
        let is_heard = Arc::new(AtomicBool::new(true));
        let began = env.clock.monotonic();
        let lease_used = env.options.node_lease.saturating_sub(lease.left());
        let _entered = runtime.enter();
        tasks.spawn(Role::Heartbeat, run(env, lease, supervisor, node, is_heard.clone(), began, lease_used));
        Self { is_heard }
    }

    /// Notes that the node's actor has taken in an answer.
    pub fn heard(&self) {
        self.is_heard.store(true, Ordering::Release);
    }
}

async fn run(
    env: Arc<Env>,
    lease: Arc<NodeLease>,
    supervisor: ActorRef<NodeMsg>,
    node: NodeId,
    is_heard: Arc<AtomicBool>,
    began: Duration,
    lease_used: Duration,
) {
    let (clock, options) = (&env.clock, &env.options);
    // The first answer that the actor has not taken in.
    let mut unheard_since = began;
    // The registration counts as a heartbeat. On a far store much of its lease has passed by now.
    let mut last = began.saturating_sub(lease_used);
    loop {
        tokio::select! {
            biased;
            () = clock.sleep_until(last + options.heartbeat_every) => {}
            // A store that fails at once must not be called in a loop.
            () = lease.doubted.notified() => clock.sleep_until(last + LOOK_EVERY).await,
        }
        while !is_heard.load(Ordering::Acquire) && clock.monotonic() > unheard_since + options.node_lease / 2 {
            clock.sleep(LOOK_EVERY).await;
        }
        let sent = lease.sending();
        last = clock.monotonic();
        let result = env.tasks.guard(Role::Heartbeat, Box::pin(renew(&env, node, last))).await;
        let took = clock.monotonic().saturating_sub(last);
        env.meters.totals().beat(clock.monotonic(), took, result.is_ok());
        if let Ok(Some(store)) = result {
            env.time.measured(last, store);
        }
        if is_heard.swap(false, Ordering::AcqRel) {
            unheard_since = clock.monotonic();
        }
        if supervisor.cast(NodeMsg::Beat { node, sent, result: result.map(|renewed| renewed.is_some()) }).is_err() {
            return;
        }
    }
}

async fn renew(env: &Env, node: NodeId, sent: Duration) -> StoreResult<Option<TimestampMs>> {
    let ttl_ms = u64::try_from(env.options.node_lease.as_millis()).unwrap_or(u64::MAX);
    let Some((cluster, store)) = env.cluster.as_ref().zip(env.backend.membership()) else {
        return env.backend.heartbeat_node(node, ttl_ms).await;
    };
    let Some(roster) = store.heartbeat_member(node, ttl_ms).await? else { return Ok(None) };
    if roster.has_inbox {
        env.announcements.hint();
    }
    let now = roster.now;
    cluster.hear(roster, sent, env.clock.monotonic());
    Ok(Some(now))
}
