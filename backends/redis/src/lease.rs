//! Renews and ends a node's lease, and starts the checks that follow a heartbeat. This lease is not a worker's: it is
//! the time for which the node may keep its partitions without another heartbeat.
//!
//! The runtime that opens a connection also drives it. Heartbeats may have a runtime of their own, so they open
//! only their own connections. All other work runs as a task of the node's runtime.
//!
//! The checks look for primaries that were restarted or replaced, and for memory that has become free again. If a
//! primary has changed, the node rejoins with a new id and reloads its partitions. In a Cluster the checks reach every
//! primary, so the heartbeat does not wait for them: the next one acts on their result.
//!
//! A heartbeat is one function call on a dedicated connection. It can also return the list of nodes. If it is slow,
//! further tries run beside it on new connections. While it cannot connect, it borrows the connection for registering
//! nodes.

use crate::connection::{Call, Channel, SendOptions, Wait};
use crate::keys::SYSTEM_TAG;
use crate::library::Function;
use crate::{RedisBackend, memory};
use leasehold_backend::{StoreError, StoreResult};
use leasehold_core::ids::NodeId;
use redis::{Cmd, Value};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The longest lease. Lua computes with doubles, which keep larger expiry times inexactly.
pub(crate) const TTL_MS_MAX: u64 = 1 << 52;

/// Returns the call that *buries* a node: marks it as dead, which frees its partitions.
pub(crate) fn burial(store: &RedisBackend, node: NodeId, proven_gone: bool) -> Cmd {
    let mut call = Function::Bury.about_nodes(&store.keys);
    call.arg(node.to_string()).arg(store.given_time()).arg(u8::from(proven_gone));
    call
}

/// Completes and sends the call of a heartbeat function. Returns its answer if the lease was renewed.
pub(crate) async fn send(store: &RedisBackend, mut call: Cmd, node: NodeId, ttl_ms: u64) -> StoreResult<Option<Value>> {
    let lease = Duration::from_millis(ttl_ms.min(TTL_MS_MAX));
    call.arg(node.to_string()).arg(store.given_time()).arg(ttl_ms.min(TTL_MS_MAX));

    let answer = send_within_lease(store, lease, call, None).await;
    // The checks also run after a failed heartbeat, because they may find the new primary.
    let checks = start_checks(store);
    let answer = answer?;
    // The function returns nil if it has not renewed the lease.
    if answer == Value::Nil {
        return Ok(None);
    }

    if let Some(checks) = checks.filter(|_| !store.is_cluster()) {
        // Outside a Cluster, wait for the checks, so that this heartbeat already acts on a failover. The wait is only a
        // small share of the lease, because unresponsive Sentinels must not make the lease expire.
        _ = timeout(lease / 6, checks).await;
    }

    // A server was restarted or replaced. The node marks itself as dead, so that it rejoins and reloads.
    if store.connections.runs().have_changed() {
        tracing::warn!(%node, "the store may have lost commits in a restart or failover; restarting the node's engine");
        send_within_lease(store, lease, burial(store, node, true), store.wait()).await?;
        return Ok(None);
    }
    Ok(Some(answer))
}

/// Sends a command on the heartbeats' connection, and replaces that connection if it stays silent.
///
/// The first try runs in a task, so that a slow login can finish, and a failure still starts a search for the primary.
async fn send_within_lease(
    store: &RedisBackend,
    lease: Duration,
    command: Cmd,
    wait: Option<Wait>,
) -> StoreResult<Value> {
    let call = Call::new(SYSTEM_TAG, vec![command.clone()]);
    let slot = call.slot;
    let must_be_durable = wait.is_some();

    let first = async {
        let connections = Arc::clone(&store.connections);
        let how = SendOptions { channel: Channel::Heartbeats, repeatable: true, wait };
        let answer = tokio::spawn(async move { connections.call(&how, call).await }).await;
        answer.map_err(|error| StoreError::unknown(error.to_string()))?.write()
    };

    // If the first try is slow, further tries run beside it. Once one succeeds, the slow connection is dropped.
    let abandon = || store.connections.topology().of(slot).into_iter().for_each(|primary| primary.abandon_heartbeats());
    let further = || async {
        if must_be_durable {
            return Err(StoreError::busy("a heartbeat that waits for the disk or for replicas cannot be sent twice"));
        }
        Box::pin(store.connections.call_on_new_connection(slot, &command)).await.inspect(|_| abandon())
    };

    let Some(answer) = store.connections.heartbeats().send(lease, Box::pin(first), further).await else {
        abandon();
        return Err(StoreError::unknown(format!("no response to a heartbeat within {} ms", lease.as_millis())));
    };
    Ok(answer?.pop().unwrap_or(Value::Nil))
}

/// Starts the checks, unless the last ones still run or none is needed.
///
/// They are needed while memory is full, and if a primary can be replaced without making the heartbeat fail.
fn start_checks(store: &RedisBackend) -> Option<JoinHandle<()>> {
    if !store.connections.changes_silently() && !store.memory.is_full() {
        return None;
    }
    let running = Arc::clone(&store.checks).try_lock_owned().ok()?;
    let connections = Arc::clone(&store.connections);
    let memory = Arc::clone(&store.memory);
    Some(store.connections.home().spawn(async move {
        connections.check_primaries().await;
        memory::recheck(&connections, &memory).await;
        drop(running);
    }))
}
