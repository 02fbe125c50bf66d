//! Implements `watch_actor`, which streams the changing state of a durable actor.
//!
//! All watchers of one actor on a node share a *relay*, whose `Reader` task does the reading. The partition's owner
//! only reports that the state may have changed, and the reader then reads it. Reads never overlap, so watchers see
//! versions in order, even if the partition moves.
//!
//! A new watcher joins the relay, which triggers another read. Each read is labelled with the number of joins before
//! it, so a watcher never starts with a state that was read before it arrived.

use super::records::state_of;
use crate::cluster::Peer;
use crate::engine::{EngineHandle, remote_calls};
use crate::shared::relays::{Reads, Relay};
use crate::shared::tails::TailPermit;
use crate::supervision::Role;
use futures::{StreamExt, stream};
use leasehold_contract::{ActorFeed, ActorSnapshot, EngineError, EngineResult, Feed, MailboxAddress, WatchActor};
use leasehold_core::ids::ExecutionId;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The pause between two failures. After the first, a relay tries again at once.
const OUTAGE_PAUSE: Duration = Duration::from_secs(1);
/// The failures in a row after which a relay gives up.
const FAILURES_MAX: u32 = 30;
/// The most change reports that are combined into one read.
const CHANGES_AT_ONCE: usize = 1024;

/// The task that reads one actor's state for its relay.
struct Reader {
    engine: EngineHandle,
    address: MailboxAddress,
    reads: Reads,
}

impl Reader {
    async fn run(self) {
        let error = tokio::select! {
            biased;
            () = self.engine.node.stopped.cancelled() => EngineError::StreamDisconnected { cursor: Vec::new() },
            error = self.engine.env.tasks.catch(Role::Request, self.follow_owners()) => {
                error.unwrap_or_else(|_| EngineError::StreamDisconnected { cursor: Vec::new() })
            }
        };
        // The label `u64::MAX` is later than every join.
        self.reads.latest.change(|latest| *latest = Some((u64::MAX, Err(error))));
    }

    /// Follows the actor from owner to owner, and returns the error that ends the relay.
    async fn follow_owners(&self) -> EngineError {
        let mut failures = 0;
        loop {
            let Err(error) = self.follow(&mut failures).await;
            failures += 1;
            if !(error.is_retryable() || Peer::is_routing_error(&error)) || failures == FAILURES_MAX {
                return error;
            }
            tracing::debug!(%error, "an actor watch is waiting for the store or the partition");
            if failures > 1 {
                self.engine.env.clock.sleep(OUTAGE_PAUSE).await;
            }
        }
    }

    /// Reads the state after each change or join. It subscribes before the first read, so that it misses no change.
    async fn follow(&self, failures: &mut u32) -> EngineResult<Infallible> {
        let Self { engine, address, reads: Reads { joins, latest } } = self;
        let open = |peer: Option<Arc<Peer>>| async move {
            match peer {
                Some(peer) => remote_calls::open(&peer, remote_calls::ACTOR_CHANGES, address).await,
                None => changes_here(engine, address.clone()).await,
            }
        };
        let mut changes = engine
            .router
            .at_owner(id_in_partition_of(engine, address).home(), open)
            .await?
            .ready_chunks(CHANGES_AT_ONCE);
        loop {
            let joined = joins.count();
            let stored = state_of(engine, address.clone()).await?;
            latest.change(|latest| *latest = Some((joined, Ok(stored))));
            *failures = 0;
            tokio::select! {
                biased;
                Some(reports) = changes.next() => reports.into_iter().collect::<EngineResult<()>>()?,
                () = joins.after(joined) => {}
            }
        }
    }
}

/// Returns an unused execution id in the actor's partition, for calls that are routed by id.
fn id_in_partition_of(engine: &EngineHandle, address: &MailboxAddress) -> ExecutionId {
    address.place(Uuid::nil(), &engine.env.options.partitions)
}

/// Yields an item whenever the state of an actor of this node may have changed. Fails once its partition has gone.
pub(crate) async fn changes_here(engine: &EngineHandle, address: MailboxAddress) -> EngineResult<Feed<()>> {
    let id = id_in_partition_of(engine, &address);
    let router = engine.router.clone();
    let permit = engine.env.tails.open_actor(id.home(), &address)?;
    let version = permit.version();
    // This call is only a ping. A response proves that the partition's actor runs here, and if that actor stops later,
    // the version changes.
    router.lease_expires_here(id).await?;
    Ok(Feed::new(stream::try_unfold((router, permit, version), move |(router, permit, seen)| async move {
        let version = permit.changed(seen).await;
        router.lease_expires_here(id).await?;
        Ok(Some(((), (router, permit, version))))
    })))
}

/// One caller's share of a relay.
struct Watcher {
    relay: Arc<Relay>,
    /// Counts the watcher toward the node's limit on stream readers.
    _permit: TailPermit,
}

impl Watcher {
    /// Waits for an error, or for a read that `is_wanted` accepts, given the number of joins before that read.
    async fn read(&self, is_wanted: impl Fn(u64, &ActorSnapshot) -> bool) -> EngineResult<ActorSnapshot> {
        let read = self.relay.reads.latest.until(|latest| match latest.as_ref()? {
            (joins, Ok(stored)) if !is_wanted(*joins, stored) => None,
            (_, read) => Some(read.clone()),
        });
        read.await
    }
}

pub(crate) async fn watch_actor(engine: &EngineHandle, args: WatchActor) -> EngineResult<ActorFeed> {
    let address = args.address()?;
    let permit = engine.env.tails.open(id_in_partition_of(engine, &address))?;
    let relay = engine.relays.of(address.clone(), |reads| {
        engine.env.tasks.hold(Role::Request, Reader { engine: engine.clone(), address, reads }.run())
    });
    let watcher = Watcher { relay, _permit: permit };

    watcher.relay.reads.joins.note();
    let joined = watcher.relay.reads.joins.count();
    let first = watcher.read(|joins, _| joins >= joined).await?;

    let later = stream::try_unfold((watcher, first.version), |(watcher, seen)| async move {
        let stored = watcher.read(|_, stored| stored.version != seen).await?;
        let version = stored.version;
        Ok(Some((stored, (watcher, version))))
    });
    Ok(Feed::new(stream::iter([Ok(first)]).chain(later)))
}
