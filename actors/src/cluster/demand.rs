//! Claims the work of other nodes for the workers of this one.
//!
//! A node names its unclaimed work in its news. The dispatcher of a node with free credits subtracts them and
//! sends a claim there. Unused credits return with the answer, so a credit is in one place at a time.

use super::member::Member;
use super::peer::Peer;
use super::protocol::{Claim, Claimed, ClaimedBefore, Leased};
use crate::engine::EngineHandle;
use crate::supervision::Role;
use crate::write::delivery::{CLAIMS_WAIT, IMMEDIATE_CLAIMS_WAIT, PollInbox, claims_wait, give_back};
use crate::write::dispatcher::{Fetch, Needs};
use futures::future::join_all;
use leasehold_contract::{Assignment, CREDITS_MAX, EngineError, EngineResult};
use leasehold_core::format::Format;
use leasehold_core::ids::{PollId, RequestId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The interval at which the tasks of an unanswered claim are sought.
const SEEK_EVERY: Duration = Duration::from_millis(500);
/// After this long they are left to the lapse of their leases.
const SEEK_MAX: Duration = Duration::from_secs(60);

/// Sends the claims that the dispatcher has matched with the needs of peers.
pub(super) async fn run(member: &Arc<Member>) {
    let mut fetches = member.dispatcher.join(member.cluster.news.clone());
    while let Some(Fetch { node, worker, spec, credits, floors, place, sink }) = fetches.recv().await {
        let owned = member.clone();
        member.life.tasks.spawn(Role::Peer, async move {
            if let Some((place, rank)) = &place {
                place.follow(&*owned.env().clock, *rank).await;
            }
            if sink.is_closed() {
                // The worker has left. The next news names the work again.
                return;
            }
            let floors =
                Some(floors).filter(|floors| !floors.is_empty() && owned.env().format.in_force() >= Format::FOUR);
            let peer = owned.cluster.directory().peers.get(&node).filter(|peer| peer.is_up()).cloned();
            let is_far = peer.as_ref().is_some_and(|peer| peer.is_far);
            let fetched = match peer {
                Some(peer) => {
                    fetch(&owned.engine, &peer, Claim { worker: spec, credits, searches: false, floors }, sink)
                        .await
                        .ok()
                }
                None => None,
            };
            drop(place);
            let (count, needs) = fetched.unzip();
            match needs {
                Some(needs) => owned.dispatcher.set_needs(node, needs, is_far),
                None => owned.dispatcher.forget_needs(node),
            }
            owned.dispatcher.credit(worker, credits.saturating_sub(count.unwrap_or(0)));
        });
    }
    std::future::pending::<()>().await;
}

/// Claims at a peer and delivers the tasks. Returns their number, and the peer's remaining needs.
async fn fetch(
    engine: &EngineHandle,
    peer: &Peer,
    mut claim: Claim,
    sink: mpsc::Sender<Vec<Assignment>>,
) -> EngineResult<(u32, Needs)> {
    let minted = match claim.worker.request_id {
        None => Some(RequestId::from_uuid(engine.env.entropy.uuid())),
        // A worker with any other form of id repeats its request itself.
        Some(given) => PollId::of(given).map(|poll| poll.claim(engine.env.entropy.next_u64())),
    };
    claim.worker.request_id = minted.or(claim.worker.request_id);
    let sent = engine.env.clock.monotonic();
    let (tasks, needs) = match peer.ask(&claim).await {
        Ok(claimed) => claimed.into_parts(),
        Err(error) => {
            tracing::debug!(node = %peer.node, %error, "a claim at another node failed");
            if minted.is_some() && Peer::has_missed(&error) {
                engine.env.tasks.spawn(Role::Peer, seek(engine.clone(), claim));
            }
            return Err(error);
        }
    };
    let count = tasks.len() as u32;
    if count > 0 {
        // A node that only forwards has no commits of its own to go by.
        engine.env.pace.note(engine.env.clock.monotonic().saturating_sub(sent));
    }
    if count > 0
        && let Err(undelivered) = sink.try_send(tasks)
    {
        give_back(&engine.router, undelivered.into_inner());
    }
    Ok((count, needs))
}

/// Returns the tasks of an unanswered claim to their queue, so that they need not wait for their leases to lapse.
async fn seek(engine: EngineHandle, claim: Claim) {
    let (Some(request_id), clock) = (claim.worker.request_id, &engine.env.clock) else { return };
    let until = clock.monotonic() + Duration::from_millis(claim.worker.lease_ttl_ms).min(SEEK_MAX);
    while engine.runs() && clock.monotonic() < until {
        clock.sleep(SEEK_EVERY).await;
        let leased = leased_anywhere(&engine, request_id).await;
        match engine.tasks_of(leased.executions, request_id, &claim.worker, usize::MAX).await {
            Ok(tasks) if tasks.is_empty() && leased.partitions.len() == usize::from(engine.router.flow_count()) => {
                return;
            }
            Ok(tasks) => give_back(&engine.router, tasks),
            Err(error) => tracing::debug!(%error, "the tasks of an unanswered claim could not be read"),
        }
    }
}

/// Claims at one peer after another, until one has work. It serves callers that cannot wait for news.
pub(crate) async fn claim_elsewhere(engine: &EngineHandle, claim: Claim) -> Vec<Assignment> {
    let clock = &engine.env.clock;
    let until = clock.monotonic() + claims_wait(&engine.env, IMMEDIATE_CLAIMS_WAIT, claim.worker.lease_ttl_ms);
    for peer in engine.env.cluster.iter().flat_map(|cluster| cluster.peers()) {
        let (sink, tasks) = mpsc::channel(1);
        let mut inbox = PollInbox::new(engine.router.clone(), engine.node.dispatcher.get(), tasks);
        let (owned, claim) = (engine.clone(), claim.clone());
        // The task outlives a caller that hangs up, and then returns what it has claimed.
        engine.env.tasks.spawn(Role::Peer, async move { drop(fetch(&owned, &peer, claim, sink).await) });
        tokio::select! {
            biased;
            () = inbox.claimed() => {}
            () = clock.sleep_until(until.max(clock.monotonic() + IMMEDIATE_CLAIMS_WAIT)) => {}
        }
        let tasks = inbox.take();
        if !tasks.is_empty() {
            return tasks;
        }
    }
    Vec::new()
}

/// Claims from the partitions of this node for a peer's worker.
pub(super) async fn claim_here(member: Arc<Member>, claim: Claim) -> EngineResult<Claimed> {
    let (router, dispatcher, clock) = (&member.engine.router, &member.dispatcher, &*member.env().clock);
    if !(1..=CREDITS_MAX).contains(&claim.credits) {
        return Err(EngineError::invalid_input(format!("credits: {}, 1 to {CREDITS_MAX}", claim.credits)));
    }
    router.admit_claims()?;
    if claim.searches {
        let start = member.env().entropy.next_u64() as u16;
        let task = router.claim_one(start, claim.worker.request(None, 1)).await?;
        return Ok(Claimed::new(Vec::from_iter(task), dispatcher.needs()));
    }
    router.read_lanes(&claim.worker.lanes).ended(clock).await;
    let (sink, tasks) = mpsc::channel(claim.credits as usize);
    let mut inbox = PollInbox::new(router.clone(), dispatcher.clone(), tasks);
    let lease_ttl_ms = claim.worker.lease_ttl_ms;
    dispatcher.claim_for_guest(
        claim.worker,
        sink,
        claim.credits,
        &claim.floors.unwrap_or_default(),
        inbox.room.clone(),
    );
    inbox.collect(CLAIMS_WAIT, lease_ttl_ms).await;
    Ok(Claimed::new(inbox.take(), dispatcher.needs()))
}

/// Finds the executions that a request holds on this node.
pub(super) async fn leased_here(engine: &EngineHandle, request_id: RequestId) -> Leased {
    let mut leased = Leased::default();
    let partitions = engine.env.options.partitions.flows().filter(|at| engine.router.routes().get(*at).is_some());
    let ask = |partition| async move { (partition, engine.router.claimed_before(partition, request_id).await) };
    for (partition, found) in join_all(partitions.map(ask)).await {
        if let Ok(executions) = found {
            leased.executions.extend(executions);
            leased.partitions.push(partition.index);
        }
    }
    leased
}

/// The same on all nodes that answer. One dead node must not stop the polls of all workers.
pub(crate) async fn leased_anywhere(engine: &EngineHandle, request_id: RequestId) -> Leased {
    let peers: Vec<_> = engine.env.cluster.iter().flat_map(|cluster| cluster.peers()).collect();
    let request = ClaimedBefore { request_id };
    let elsewhere = join_all(peers.iter().map(|peer| peer.ask(&request)));
    let (here, elsewhere) = futures::future::join(leased_here(engine, request_id), elsewhere).await;
    let (mut executions, mut partitions) = (BTreeSet::new(), BTreeSet::new());
    for leased in elsewhere.into_iter().flatten().chain([here]) {
        executions.extend(leased.executions);
        partitions.extend(leased.partitions);
    }
    Leased { executions: Vec::from_iter(executions), partitions: Vec::from_iter(partitions) }
}
