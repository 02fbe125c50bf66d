//! Streams each node's event log entries to the nodes that have subscribers.
//!
//! A subscriber on any node must see the events of all partitions, without polling the store for them.
//!
//! A stream sends the latest position of each partition's log, its [head](crate::shared::logs), when it starts and
//! after any gap. A subscriber that is behind a head reads the missing entries from the store, so a broken connection
//! or a partition move loses none.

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

/// The maximum number of entries in one message.
const ENTRIES_MAX: usize = 256;

/// Yields the entries that this node commits.
pub(super) fn stream_entries(member: Arc<Member>) -> impl Stream<Item = EngineResult<Logged>> {
    let log = member.env().log.clone();
    // `has_gap` means that the peer may have missed entries. It starts as true, so the first message has the heads.
    // The `relays` receiver is never read. Holding it tells the log that a peer is following.
    let state = (log.pushes.subscribe(), log.relays.subscribe(), log, true);
    stream::unfold(state, |(mut pushes, relay, log, mut has_gap)| async move {
        let mut logged = Logged::default();
        while logged.entries.len() < ENTRIES_MAX {
            // `None` means a gap. The log also sends `None` itself when a head changes without an entry.
            let push = match pushes.try_recv() {
                Err(TryRecvError::Empty) if has_gap || !logged.entries.is_empty() => break,
                Err(TryRecvError::Empty) => pushes.recv().await.ok().flatten(),
                // The channel cannot close while we hold the log, so an error means that this receiver lagged.
                push => push.ok().flatten(),
            };
            match push.as_deref() {
                // Skip the entries that were relayed from other nodes.
                Some(Pushed { is_own: false, .. }) => {}
                Some(Pushed { partition, logged: LoggedEvent { id, event }, .. }) => {
                    logged.entries.push(Entry { partition: *partition, id: *id, entry: event.clone() });
                }
                None => has_gap = true,
            }
        }

        if has_gap {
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
        let mut responses = peer.open(&FollowLog {}).await?;
        loop {
            let logged = tokio::select! {
                biased;
                () = log.audience.absent() => break,
                logged = responses.next() => logged?,
            };

            for Entry { partition, id, entry } in logged.entries {
                log.relayed(partition, LoggedEvent { id, event: entry });
            }
            // Advance the known heads, so that subscribers read any gap from the store.
            log.raise(logged.heads);
        }
    }
}

/// Updates the log heads from this node and every peer that responds. Returns the partitions that were covered.
pub(crate) async fn ask_heads(engine: &EngineHandle) -> BTreeSet<Partition> {
    let log = &engine.env.log;
    let mut answered = BTreeSet::new();
    let peers: Vec<_> = engine.env.cluster.iter().flat_map(|cluster| cluster.peers()).collect();
    let answers = join_all(peers.iter().map(|peer| peer.ask(&ReadHeads {}))).await;

    for heads in answers.into_iter().flatten().chain([log.own_heads()]) {
        answered.extend(heads.iter().map(|(partition, _)| *partition));
        log.raise(heads);
    }
    answered
}

/// Fetches the current head of every log, so that a subscription from "now" starts after all acknowledged changes.
pub(crate) async fn learn_heads(engine: &EngineHandle) -> EngineResult<()> {
    let env = &*engine.env;
    let Some(cluster) = env.cluster.as_deref() else { return Ok(()) };
    // Limits how long this call waits for every partition to have an owner that responds.
    let mut holding = Holding::new(cluster, env);
    let mut missing: BTreeSet<_> = env.options.partitions.all().collect();

    loop {
        let changed = cluster.changed.notified();
        missing = &missing - &ask_heads(engine).await;
        let Some(&partition) = missing.first() else { return Ok(()) };
        if !holding.wait(changed, partition).await {
            return Err(unserved(partition));
        }
    }
}
