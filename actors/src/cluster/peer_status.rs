//! Exchanges status updates and pings with peers, and detects peers that stop responding.
//!
//! A status update says which partitions a node owns, what unclaimed work it has, and whether it is leaving.
//!
//! The store alone decides who is a member and who owns a partition, but it is read only with each heartbeat. These
//! updates go into the [`Directory`](super::directory::Directory), so that routing and remote claims can react at once.

use super::callers::NOT_A_MEMBER;
use super::member::Member;
use super::peer::{Peer, Reachability, transport_error};
use super::protocol::{Listen, PartitionEpoch, PeerStatus, Ping, PingActors, PingData, Request, Want};
use super::relay;
use futures::{Stream, stream};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::NodeId;
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

const PING_EVERY: Duration = Duration::from_millis(500);
/// A peer counts as unreachable after this many ping intervals without a response.
const MISSES_MAX: u32 = 3;
/// Multiplies the ping interval and timeout for the connections that also carry payloads.
const DATA_PING_FACTOR: u32 = 6;
/// The delay before reconnecting to an unreachable peer.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Streams this node's status to a peer: immediately, after each change, and at least once per ping interval.
pub(super) fn stream_status(member: Arc<Member>, to: NodeId) -> impl Stream<Item = EngineResult<PeerStatus>> {
    let cluster = &member.cluster;
    let mut directory = cluster.directory();
    // A peer has connected, so this node is reachable. If the peer is unknown, it has just joined.
    directory.is_reached = true;
    if directory.peers.contains_key(&to) {
        cluster.wake();
    } else {
        cluster.refresh_roster();
    }
    drop(directory);

    let seen = cluster.status_changed.count();
    stream::unfold((member, seen, None), |(member, mut seen, mut last_sent)| async move {
        let cluster = &member.cluster;
        let mut ping = member.env().clock.sleep(PING_EVERY);
        loop {
            let is_ping = last_sent.is_none()
                || tokio::select! {
                    biased;
                    () = &mut ping => true,
                    () = cluster.status_changed.after(seen) => false,
                };
            seen = cluster.status_changed.count();

            let needs = member.dispatcher.needs();
            let is_leaving = cluster.is_leaving();
            let directory = cluster.directory();
            // Send the list of partitions only after a gain or when the node begins to leave. A loss needs no message,
            // because the new owner reports its gain.
            let current = (directory.gains, is_leaving);
            let has_changed = last_sent.replace(current) != Some(current);
            let owned = if has_changed {
                directory.owned(member.incarnation.node).map(PartitionEpoch::of).collect()
            } else {
                Vec::new()
            };
            drop(directory);

            if is_ping || has_changed || !needs.groups.is_empty() {
                let kinds = member.engine.node.kinds.names();
                return Some((Ok(PeerStatus { is_leaving, owned, kinds, needs }), (member, seen, last_sent)));
            }
        }
    })
}

/// Stays connected to a peer and reconnects after failures. The rebalancer stops this task when the peer is gone.
pub(super) async fn listen(member: Arc<Member>, peer: Arc<Peer>) {
    let cluster = &member.cluster;
    loop {
        let Err(error) = tokio::select! {
            biased;
            ended = receive_status(&member, &peer) => ended,
            ended = ping(&member, &peer, &Ping {}, 1) => ended,
            ended = ping(&member, &peer, &PingData {}, DATA_PING_FACTOR) => ended,
            ended = ping(&member, &peer, &PingActors {}, DATA_PING_FACTOR) => ended,
            ended = announce_lanes(&member, &peer) => ended,
            ended = relay::follow(&member, &peer) => ended,
        };

        let cause = if let EngineError::Transport { message, .. } = error { message } else { error.to_string() };
        // A peer needs the store both to reject us and to register under a new id. If our own lease has expired, either
        // event shows that the store is down only for this node.
        let peer_reaches_store = cause == NOT_A_MEMBER || peer.link.is_replaced();
        if peer_reaches_store && member.engine.node.lease.as_ref().is_some_and(|lease| lease.left().is_zero()) {
            cluster.directory().is_shut_out = true;
        }

        let before = peer.set_reach(Reachability::Unreachable(cause.clone()));
        peer.link.renew();
        member.dispatcher.forget_needs(peer.node);
        if !matches!(before, Reachability::Unreachable(_)) {
            if before != (Reachability::Up { is_leaving: true }) {
                tracing::warn!(
                    node = %peer.node,
                    address = peer.address,
                    cause,
                    "cluster node is unreachable; this node keeps trying to reconnect"
                );
            }
            // The peer may have deregistered, so read the roster again.
            cluster.refresh_roster();
        }

        member.env().clock.sleep(RETRY_PAUSE).await;
    }
}

/// Fails if `work` takes longer than [`MISSES_MAX`] intervals.
///
/// Each interval has its own timer, so a long stall of this process counts as only one miss.
async fn in_time<T>(
    member: &Member,
    peer: &Peer,
    every: Duration,
    work: impl Future<Output = EngineResult<T>>,
) -> EngineResult<T> {
    // The test kit's clock can jump several times during one round trip. Its crashes break the connections.
    if member.env().clock.skips() {
        return work.await;
    }

    let mut work = pin!(work);
    for _ in 0..MISSES_MAX {
        if let Some(done) = member.within(every, &mut work).await {
            return done;
        }
    }

    // The calls to a silent peer must not wait for their timeouts.
    peer.link.reset();
    let waited = every * MISSES_MAX;
    Err(transport_error(format!(
        "it has not responded for {waited:?}; it is frozen or overloaded, or its cluster.advertise address is blocked"
    )))
}

/// Pings a peer on one connection until a ping fails. `factor` multiplies the interval and the timeout.
async fn ping(member: &Member, peer: &Peer, ping: &impl Request, factor: u32) -> EngineResult<Infallible> {
    let every = PING_EVERY * factor;
    loop {
        let next = member.env().clock.sleep(every);
        in_time(member, peer, every, peer.ask(ping)).await?;
        next.await;
    }
}

/// Applies a peer's status updates until the stream fails or times out.
async fn receive_status(member: &Member, peer: &Peer) -> EngineResult<Infallible> {
    let cluster = &member.cluster;
    let mut responses = in_time(member, peer, PING_EVERY, peer.open(&Listen {})).await?;
    loop {
        let PeerStatus { is_leaving, owned, kinds, needs } =
            in_time(member, peer, PING_EVERY, responses.next()).await?;
        cluster.learn(owned.into_iter().map(|held| held.by(peer.node)));
        *peer.kinds.lock() = kinds;

        let before = peer.set_reach(Reachability::Up { is_leaving });
        if before != (Reachability::Up { is_leaving }) {
            tracing::info!(node = %peer.node, address = peer.address, is_leaving, "cluster node is reachable");
            cluster.changed.notify_waiters();
            cluster.wake();
        }
        member.dispatcher.set_needs(peer.node, needs, peer.is_other_zone);
    }
}

/// Tells the peer which lanes have workers, because a node loads a lane's queue only once it has a worker.
async fn announce_lanes(member: &Member, peer: &Peer) -> EngineResult<Infallible> {
    let mut sent = 0;
    loop {
        let lanes = member.env().read_order.lanes.after(sent).await;
        sent += lanes.len();
        peer.ask(&Want { lanes }).await?;
    }
}
