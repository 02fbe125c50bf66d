//! Carries the entries of each node's logs to the nodes that have subscribers.
//!
//! A relay begins with the heads of its logs, and repeats them after any break. A subscriber reads the
//! difference from the store, so no entry is lost with a connection or in a move.

use super::forward::Holding;
use super::member::Member;
use super::peer::Peer;
use super::protocol::{Entry, FollowLog, Logged, ReadHeads};
use crate::engine::EngineHandle;
use crate::shared::logs::Pushed;
use crate::write::router::unserved;
use futures::future::join_all;
use futures::{Stream, stream};
use leasehold_backend::LoggedEvent;
use leasehold_contract::EngineResult;
use leasehold_core::partition::Partition;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::broadcast::error::TryRecvError;

/// The most entries of one message.
const ENTRIES_MAX: usize = 256;

/// Yields the entries that this node commits.
pub(super) fn tell(member: Arc<Member>) -> impl Stream<Item = EngineResult<Logged>> {
    let log = member.env().log.clone();
    let state = (log.pushes.subscribe(), log.relays.subscribe(), log, true);
    stream::unfold(state, |(mut pushes, relay, log, mut is_broken)| async move {
        let mut logged = Logged::default();
        while logged.entries.len() < ENTRIES_MAX {
            let push = match pushes.try_recv() {
                Err(TryRecvError::Empty) if is_broken || !logged.entries.is_empty() => break,
                Err(TryRecvError::Empty) => pushes.recv().await.ok().flatten(),
                // The sender lives as long as the log.
                push => push.ok().flatten(),
            };
            match push.as_deref() {
                Some(Pushed { is_own: false, .. }) => {}
                Some(Pushed { partition, logged: LoggedEvent { id, event }, .. }) => {
                    logged.entries.push(Entry { partition: *partition, id: *id, entry: event.clone() });
                }
                None => is_broken = true,
            }
        }
        if is_broken {
            logged.heads = log.own_heads();
        }
        Some((Ok(logged), (pushes, relay, log, false)))
    })
}

/// Follows a peer's logs whenever this node has a subscriber.
pub(super) async fn follow(member: &Member, peer: &Peer) -> EngineResult<Infallible> {
    let log = &member.env().log;
    loop {
        log.audience.present().await;
        let mut standing = peer.open(&FollowLog {}).await?;
        loop {
            let logged = tokio::select! {
                biased;
                () = log.audience.absent() => break,
                logged = standing.next() => logged?,
            };
            let hub = member.engine.node.events.as_ref().filter(|hub| hub.is_heard());
            for Entry { partition, id, entry } in logged.entries {
                if let Some(hub) = hub.filter(|_| !entry.facts.is_empty()) {
                    hub.publish(Arc::new(entry.event.clone()));
                }
                log.relayed(partition, LoggedEvent { id, event: entry });
            }
            log.raise(logged.heads);
        }
    }
}

/// Learns the heads of the logs whose owners answer, this node included. Returns their partitions.
pub(crate) async fn ask_heads(engine: &EngineHandle) -> BTreeSet<Partition> {
    let (log, mut answered) = (&engine.env.log, BTreeSet::new());
    let peers: Vec<_> = engine.env.cluster.iter().flat_map(|cluster| cluster.peers()).collect();
    let answers = join_all(peers.iter().map(|peer| peer.ask(&ReadHeads {}))).await;
    for heads in answers.into_iter().flatten().chain([log.own_heads()]) {
        answered.extend(heads.iter().map(|(partition, _)| *partition));
        log.raise(heads);
    }
    answered
}

/// Learns the present head of every log, so that a subscription from "now" begins behind all that was answered.
pub(crate) async fn learn_heads(engine: &EngineHandle) -> EngineResult<()> {
    let env = &*engine.env;
    let Some(cluster) = env.cluster.as_deref() else { return Ok(()) };
    let (mut holding, mut missing) =
        (Holding::new(cluster, env), env.options.partitions.all().collect::<BTreeSet<_>>());
    loop {
        let changed = cluster.changed.notified();
        missing = &missing - &ask_heads(engine).await;
        let Some(&partition) = missing.first() else { return Ok(()) };
        if !holding.wait(changed, partition).await {
            return Err(unserved(partition));
        }
    }
}
