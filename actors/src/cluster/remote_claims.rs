//! Claims tasks on other nodes for this node's workers, and handles such claims from peers.
//!
//! Each node reports its unclaimed work (its `Needs`) in its status updates. A credit is a worker's capacity for one
//! task. When a local worker has credits for a peer's work, the dispatcher deducts them and a claim goes to that peer.
//! Unused credits are refunded after the response, so two nodes never spend the same credit.
//!
//! The dispatcher requests each such claim with a `Fetch`, in which:
//!
//! * `floors` has the least urgent priority that the claim may take in each lane.
//! * `position` is the claim's place in the node's admission queue, which lets more urgent claims ask a quota first.
//! * `sink` receives the claimed tasks.

use super::member::Member;
use super::peer::Peer;
use super::protocol::{Claim, Claimed, ClaimedBefore, Leased};
use crate::engine::EngineHandle;
use crate::supervision::Role;
use crate::write::delivery::{CLAIMS_WAIT, IMMEDIATE_CLAIMS_WAIT, PollInbox, claims_wait, give_back};
use crate::write::dispatcher::{Fetch, Needs, WorkerSpec};
use futures::future::join_all;
use leasehold_contract::{CREDITS_MAX, EngineError, EngineResult, Task};
use leasehold_core::ids::{PollId, RequestId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The interval between searches for the tasks of a claim whose response was lost.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);
/// The time limit of that search. Tasks that it has not found run again when their leases expire.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends a claim each time the dispatcher matches a local worker with a peer's unclaimed work. Never returns.
pub(super) async fn run(member: &Arc<Member>) {
    let mut fetches = member.dispatcher.join(member.cluster.status_changed.clone());
    while let Some(Fetch { node, worker, spec, credits, floors, position, sink }) = fetches.recv().await {
        let owned = member.clone();
        // The claim outlives the incarnation, so that it can still requeue the tasks of a lost response.
        member.env().tasks.spawn(Role::Peer, async move {
            // If the work may have a quota, wait for the claims of a higher priority in the admission queue.
            if let Some((position, rank)) = &position {
                position.follow(&*owned.env().clock, *rank).await;
            }
            if sink.is_closed() {
                // The worker has disconnected. The peer's next status update reports the work again.
                return;
            }

            let floors = Some(floors).filter(|floors| !floors.is_empty());
            let peer = owned.cluster.directory().peers.get(&node).filter(|peer| peer.is_up()).cloned();
            let is_other_zone = peer.as_ref().is_some_and(|peer| peer.is_other_zone);
            let fetched = match peer {
                Some(peer) => {
                    // `searches: false` lets the peer's dispatcher choose the partitions (see `claim_here`).
                    let claim = Claim { worker: spec, credits, searches: false, floors };
                    fetch(&owned.engine, &peer, claim, sink).await.ok()
                }
                None => None,
            };
            drop(position);

            // Update the peer's unclaimed work, and refund the unused credits.
            let (count, needs) = fetched.unzip();
            match needs {
                Some(needs) => owned.dispatcher.set_needs(node, needs, is_other_zone),
                None => owned.dispatcher.forget_needs(node),
            }
            owned.dispatcher.credit(worker, credits.saturating_sub(count.unwrap_or(0)));
        });
    }
    std::future::pending::<()>().await;
}

/// Claims tasks on a peer and sends them to `sink`. Returns their number and the peer's remaining unclaimed work.
async fn fetch(
    engine: &EngineHandle,
    peer: &Peer,
    mut claim: Claim,
    sink: mpsc::Sender<Vec<Task>>,
) -> EngineResult<(u32, Needs)> {
    // The claim needs its own request id, so that its tasks can be found if the response is lost.
    let generated_id = match claim.worker.request_id {
        None => Some(RequestId::from_uuid(engine.env.entropy.uuid())),
        // If the worker sent a `PollId`, derive this claim's id from it. Keep any other id (`generated_id` is then
        // `None`), because such a worker recovers lost tasks itself, by retrying with the same id.
        Some(given) => PollId::of(given).map(|poll| poll.claim(engine.env.entropy.next_u64())),
    };
    claim.worker.request_id = generated_id.or(claim.worker.request_id);

    let sent = engine.env.clock.monotonic();
    let (tasks, needs) = match peer.ask(&claim).await {
        Ok(claimed) => (claimed.tasks, claimed.needs),
        Err(error) => {
            tracing::debug!(node = %peer.node, %error, "a claim at another node failed");
            // Routing errors include a broken connection, so the peer may have claimed tasks all the same.
            if generated_id.is_some() && Peer::is_routing_error(&error) {
                engine.env.tasks.spawn(Role::Peer, requeue_lost_tasks(engine.clone(), claim));
            }
            return Err(error);
        }
    };

    let count = tasks.len() as u32;
    if count > 0 {
        // A node that only forwards has no commits from which to estimate the store's latency, so use this claim.
        engine.env.pace.note(engine.env.clock.monotonic().saturating_sub(sent));
    }
    if count > 0
        && let Err(undelivered) = sink.try_send(tasks)
    {
        give_back(&engine.router, undelivered.into_inner());
    }
    Ok((count, needs))
}

/// Requeues the tasks of a claim whose response was lost, so that they need not wait for their leases to expire.
///
/// The search is complete once all `flow_count` partitions that hold executions have responded, and none has a task of
/// this claim.
async fn requeue_lost_tasks(engine: EngineHandle, claim: Claim) {
    let Some(request_id) = claim.worker.request_id else { return };
    let clock = &engine.env.clock;
    let until = clock.monotonic() + Duration::from_millis(claim.worker.lease_ttl_ms).min(SEARCH_TIMEOUT);

    while engine.runs() && clock.monotonic() < until {
        clock.sleep(SEARCH_INTERVAL).await;

        let leased = leased_anywhere(&engine, request_id).await;
        match engine.tasks_of(leased.executions, request_id, &claim.worker, usize::MAX).await {
            Ok(tasks) if tasks.is_empty() && leased.partitions.len() == usize::from(engine.router.flow_count()) => {
                return;
            }
            Ok(tasks) => give_back(&engine.router, tasks),
            Err(error) => tracing::debug!(%error, "could not read the tasks of a claim whose response was lost"),
        }
    }
}

/// Tries one peer after another until one returns tasks. This is for callers that cannot wait for a status update.
pub(crate) async fn claim_elsewhere(engine: &EngineHandle, claim: Claim) -> Vec<Task> {
    let clock = &engine.env.clock;
    let until = clock.monotonic() + claims_wait(&engine.env, IMMEDIATE_CLAIMS_WAIT, claim.worker.lease_ttl_ms);
    for peer in engine.env.cluster.iter().flat_map(|cluster| cluster.peers()) {
        let (sink, tasks) = mpsc::channel(1);
        let mut inbox = PollInbox::new(engine.router.clone(), engine.node.dispatcher.get(), tasks);
        let owned = engine.clone();
        let claim = claim.clone();
        // Use a separate task, so that it can requeue what it claimed if the caller disconnects.
        engine.env.tasks.spawn(Role::Peer, async move { drop(fetch(&owned, &peer, claim, sink).await) });

        tokio::select! {
            biased;
            () = inbox.claimed() => {}
            // Even after the time limit, each peer gets a minimal time to answer.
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
    let router = &member.engine.router;
    let dispatcher = &member.dispatcher;
    if !(1..=CREDITS_MAX).contains(&claim.credits) {
        return Err(EngineError::invalid_input(format!(
            "credits: must be from 1 to {CREDITS_MAX}, but is {}",
            claim.credits
        )));
    }
    router.admit_claims()?;
    if !member.read_lanes(&claim.worker.lanes).await.end_soon().await {
        return Ok(Claimed { tasks: Vec::new(), needs: dispatcher.needs() });
    }

    // `searches` asks for a single task without waiting. Try each local partition in turn, from the one with the most
    // urgent work on, or else from a random one.
    if claim.searches {
        let WorkerSpec { lanes, capabilities, .. } = &claim.worker;
        let urgent = lanes.first().and_then(|lane| member.engine.urgent_work(lane, capabilities)?.1);
        let start = urgent.map_or_else(|| member.env().entropy.next_u64() as u16, |partition| partition.index);
        let task = router.claim_one(start, claim.worker.request(None, 1)).await?;
        return Ok(Claimed { tasks: Vec::from_iter(task), needs: dispatcher.needs() });
    }

    // Otherwise the dispatcher matches the worker once.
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
    Ok(Claimed { tasks: inbox.take(), needs: dispatcher.needs() })
}

/// Finds the executions on this node that are leased to the given claim request.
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

/// Runs [`leased_here`] on all nodes. It skips nodes that fail, because one dead node must not block every poll.
pub(crate) async fn leased_anywhere(engine: &EngineHandle, request_id: RequestId) -> Leased {
    let peers: Vec<_> = engine.env.cluster.iter().flat_map(|cluster| cluster.peers()).collect();
    let request = ClaimedBefore { request_id };
    let elsewhere = join_all(peers.iter().map(|peer| peer.ask(&request)));
    let (here, elsewhere) = futures::future::join(leased_here(engine, request_id), elsewhere).await;

    let mut executions = BTreeSet::new();
    let mut partitions = BTreeSet::new();
    for leased in elsewhere.into_iter().flatten().chain([here]) {
        executions.extend(leased.executions);
        partitions.extend(leased.partitions);
    }
    Leased { executions: Vec::from_iter(executions), partitions: Vec::from_iter(partitions) }
}
