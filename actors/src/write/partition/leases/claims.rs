//! Chooses executions from the ready queues, leases them and delivers them once the claim is durable.
//!
//! A claim chooses its *candidates* from the [window](crate::write::partition::scanners::window) of a queue that is in
//! memory. It may have to wait for their records, or for [admission](crate::write::limits) by their budgets and quotas.
//! It is then [parked](crate::write::partition::parked), and its candidates are reserved so that no other claim chooses
//! them. A claim's `sink` is the callback that receives its tasks.
//!
//! Most claims come from the [dispatcher](crate::write::dispatcher). The partition *offers* it a summary of its ready
//! work, and the dispatcher sends a claim when it has a worker for that work. Both then deduct the claim from the
//! summary, so a claim that succeeds needs no new offer.
//!
//! `self.generation` is the partition's state in memory since it was last loaded, including its ready queues and its
//! record cache.

use crate::write::partition::commit::release::Release;
use crate::write::partition::parked::{Parked, Tried};
use crate::write::partition::state::State;
use crate::write::partition::{ClaimRequest, ClaimSink};
use crate::write::poll_budget::PollBudget;
use crate::write::task_steps::of_task;
use crate::write::{delivery, last_suspension};
use leasehold_contract::{Task, TaskTerms};
use leasehold_core::command::{Claim, ClaimOutcome, ClaimedExecution, Operation, Reply};
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::{AttemptId, ExecutionId, LeaseId, RequestId};
use leasehold_core::index::queue;
use leasehold_core::mailbox::ActorTask;
use leasehold_core::record::Execution;
use std::sync::Arc;
use tokio::sync::oneshot;
use uuid::Uuid;

/// The result of claiming one candidate.
enum CandidateOutcome {
    /// The claim is decided. The task, if there is one, must wait for the commit with this number. 0 means
    /// that there is nothing to wait for.
    Decided(Option<Box<Task>>, u64),
    /// Records were missing and have been asked for.
    Missing,
}

impl State {
    /// Handles a new claim, and deducts it from what was offered to the dispatcher.
    pub(crate) fn claim_as_asked(&mut self, request: Box<ClaimRequest>, sink: ClaimSink) {
        self.generation.ready.took(&request);
        self.claim(request, sink);
    }

    /// Chooses candidates and claims them. Parks the claim if the queues have not been read yet.
    fn claim(&mut self, mut request: Box<ClaimRequest>, sink: ClaimSink) {
        // This node no longer owns the partition.
        if self.is_lost() {
            sink(Err(self.unavailable()));
            return;
        }
        // The partition is loading or being handed over, or has not read the claim's lanes yet.
        if !self.serves() || self.awaits_scan(&request) {
            // This wait may be long, so it must not count toward the node's limit on claims in flight.
            request.in_flight = None;
            self.parked.push_back(Parked::Claim(request, sink, Vec::new()));
            return;
        }

        // Choose the candidates, but only so many that their uncached payloads fit into one read of the store.
        let mut candidates = self.generation.ready.candidates(&request);
        self.fit_into_load(&mut candidates);
        if candidates.is_empty() {
            self.deliver(sink, Vec::new(), &request);
            return;
        }

        let parked_before = self.parked.len();
        self.claim_candidates(request, sink, candidates);
        // Record whether the claim had to wait for the store.
        self.env.read_order.count_claim(self.parked.len() > parked_before);
    }

    /// Replies with the executions that a request has claimed and still holds. Waits until the leases are loaded.
    pub(crate) fn claimed_before(&mut self, request: RequestId, reply_to: oneshot::Sender<Vec<Uuid>>) {
        if self.serves() {
            // The caller may have stopped waiting.
            reply_to.send(self.generation.leases.of_request(request)).unwrap_or_default();
        } else {
            self.parked.push_back(Parked::ClaimedBefore(request, reply_to));
        }
    }

    /// Loads, admits and leases the candidates. If a step has to wait, they are reserved and this function runs again.
    pub(crate) fn claim_candidates(
        &mut self,
        mut request: Box<ClaimRequest>,
        sink: ClaimSink,
        mut candidates: Vec<Uuid>,
    ) {
        if candidates.is_empty() || !self.serves() {
            // The claim has no usable candidates, so it starts over.
            self.claim(request, sink);
            return;
        }
        // The poll has ended or its response is full, so leasing these executions would be wasted.
        if request.room.as_ref().is_some_and(PollBudget::is_closed) {
            self.generation.ready.unreserve(&candidates, &self.generation.cache);
            return self.deliver(sink, Vec::new(), &request);
        }

        // `missing` becomes true if the claim must wait: for the records of its lanes or its candidates, or because the
        // next commit is at its size limit.
        let mut missing = self.want_lanes(&request) || self.generation.full_commit.is_some();
        // Each `want_` call starts the load of any missing records, so it must be made for every candidate.
        for id in &candidates {
            missing |= self.want_candidate(*id);
        }
        if missing {
            self.generation.ready.reserve(&candidates, &self.generation.cache);
            self.parked.push_back(Parked::Claim(request, sink, candidates));
            return;
        }

        if let Some(room) = request.room.take() {
            self.fit_into_response(&room, &mut candidates);
        }

        // Candidates with a budget or a quota need admission first.
        let unadmitted = self.unadmitted(&candidates);
        if !unadmitted.is_empty() {
            self.generation.ready.reserve(&candidates, &self.generation.cache);
            return self.ask_limits(unadmitted, (request, sink, candidates));
        }

        // The claim needs no further quota, so leave the admission queue and let later claims ask.
        request.position = None;
        self.generation.ready.unreserve(&candidates, &self.generation.cache);

        // Lease each candidate. `commit` becomes the last commit that must be durable before the tasks are delivered.
        let mut tasks = Vec::with_capacity(candidates.len());
        let mut commit = 0;
        let mut not_loaded = Vec::new();
        for &id in &candidates {
            match self.claim_one(id, &request) {
                CandidateOutcome::Decided(task, waits_for) => {
                    commit = commit.max(waits_for);
                    tasks.extend(task.map(|task| *task));
                }
                CandidateOutcome::Missing => not_loaded.push(id),
            }
        }

        if tasks.is_empty() && !not_loaded.is_empty() {
            self.generation.ready.reserve(&not_loaded, &self.generation.cache);
            self.parked.push_back(Parked::Claim(request, sink, not_loaded));
            return;
        }

        // The missing records of the other candidates are being loaded. Offer them again for the next claim.
        self.generation.ready.mark_dirty(&not_loaded, &self.generation.cache);
        self.read_ahead(&candidates);
        self.env.note_claims(tasks.len());
        self.hand_out(request, sink, tasks, commit);
    }

    /// Drops the candidates whose payloads do not fit in the poll's response. The others keep their space, even while
    /// they wait for admission.
    fn fit_into_response(&mut self, room: &PollBudget, candidates: &mut Vec<Uuid>) {
        let fits = |id: &&Uuid| room.take(self.generation.cache.payload(**id).map_or(0, bytes::Bytes::len));
        let dropped = candidates.split_off(candidates.iter().take_while(fits).count());
        self.generation.ready.unreserve(&dropped, &self.generation.cache);
    }

    /// Decides the claim of one execution, and builds its task from the cache.
    fn claim_one(&mut self, id: Uuid, request: &ClaimRequest) -> CandidateOutcome {
        // The lane turned out to be paused or disabled. The execution keeps its place in the queue.
        if self.generation.ready.is_in_closed_lane(id, &self.generation.cache) {
            return CandidateOutcome::Decided(None, 0);
        }
        let Some(payload) = self.generation.cache.payload(id).cloned() else {
            tracing::error!(
                execution = %id,
                "the payload of a ready execution is missing; the execution cannot run. Run `leasehold doctor --deep`"
            );
            self.drop_from_windows(id);
            return CandidateOutcome::Decided(None, 0);
        };

        let command = Claim {
            execution_id: ExecutionId::from_parts(self.partition.index, id),
            worker_id: request.worker_id.clone(),
            worker_instance_id: request.worker_instance_id.clone(),
            holder: request.holder,
            capabilities: request.capabilities.clone(),
            request_id: request.request_id,
            lease_id: LeaseId::from_uuid(self.env.entropy.uuid()),
            attempt_id: AttemptId::from_uuid(self.env.entropy.uuid()),
            lease_ttl_ms: request.lease_ttl_ms,
        }
        .into_command();
        let (outcome, commit) = match self.decide_claim(id, command) {
            Tried::Decided(outcome, commit) => (outcome, commit),
            Tried::Missing => return CandidateOutcome::Missing,
        };

        match outcome {
            Ok(Reply::Claim(ClaimOutcome::Claimed(claimed))) => {
                let task = self.generation.cache.execution(id).and_then(|execution| {
                    // An actor method must not run without its state, so let the lease expire.
                    let actor = ActorTask::of(execution, &self.generation.cache)
                        .inspect_err(|error| {
                            tracing::error!(
                                execution = %id,
                                %error,
                                "a claimed message is unreadable; it is not delivered and its lease will expire. Run \
                                 `leasehold doctor --deep`"
                            );
                        })
                        .ok()?;

                    // `Fresh` is an ordinary new attempt. One that continues or reclaims earlier work gets its last
                    // suspension.
                    let has_waited = execution.waits.is_some() && claimed.kind != HandleKind::Fresh;
                    let suspension =
                        if has_waited { last_suspension::cached(&self.generation.cache, execution) } else { None };
                    let steps = of_task(&request.capabilities, execution, Some(&self.generation.cache));
                    let task = task(execution, *claimed, payload);
                    Some(Box::new(Task {
                        suspension: suspension.map(Arc::new),
                        steps,
                        actor: actor.map(Box::new),
                        ..task
                    }))
                });
                return CandidateOutcome::Decided(task, commit);
            }
            // The candidate is no longer claimable.
            Ok(_) => {}
            Err(error) => tracing::error!(
                execution = %id,
                %error,
                "could not claim a ready execution; it is skipped for now. Check it with `leasehold explain`"
            ),
        }
        self.drop_from_windows(id);
        CandidateOutcome::Decided(None, commit)
    }

    /// Removes an execution that turned out not to be claimable from the ready windows.
    fn drop_from_windows(&mut self, id: Uuid) {
        self.generation.ready.remove(id, self.commit.slot.commit());
        if let Some(execution) = self.generation.cache.execution(id).cloned() {
            tracing::debug!(
                execution = %execution.id,
                queue = queue(&execution).name(),
                "skipped a stale entry of the ready queue"
            );
        }
    }

    /// Delivers tasks once their commit is durable.
    fn hand_out(&mut self, request: Box<ClaimRequest>, sink: ClaimSink, tasks: Vec<Task>, commit: u64) {
        if commit <= self.commit.durable {
            self.deliver(sink, tasks, &request);
        } else {
            self.commit.waiting.add(commit, Release::Tasks { sink, tasks, request });
        }
    }

    /// Sends tasks to the claimer, and immediately releases those that it cannot accept.
    pub(crate) fn deliver(&mut self, sink: ClaimSink, tasks: Vec<Task>, _request: &ClaimRequest) {
        for undelivered in sink(Ok(tasks)) {
            self.run_internal(delivery::undelivered(&self.router, &undelivered.claimed));
        }
    }
}

/// Builds the task that a worker receives for a claimed execution, without the parts that need further reads.
pub fn task(execution: &Execution, claimed: ClaimedExecution, payload: bytes::Bytes) -> Task {
    let trace = execution.extras.get().and_then(|extras| extras.trace_context.as_ref());
    Task {
        claimed,
        namespace: execution.spec.namespace.clone(),
        execution_kind: execution.spec.kind.clone(),
        payload,
        payload_encoding: execution.spec.payload_encoding.clone(),
        tags: execution.tags.clone(),
        priority: execution.priority,
        created_at: execution.spec.created_at,
        retry_count: execution.retry_count,
        lease_reclaim_count: execution.lease_reclaim_count,
        suspension: None,
        steps: None,
        trace: trace.map(|trace| Box::new(trace.for_worker())),
        terms: Some(TaskTerms::of(execution)),
        actor: None,
        fair: execution.is_fair(),
        transit: std::time::Duration::ZERO,
    }
}
