//! Asks budgets and quotas whether the executions that a claim has chosen may start, and resumes the claim with the
//! results. The requests go to other partitions, so they run in background tasks.
//!
//! These candidates stay reserved while the claim waits, so that no other claim chooses them. A quota admits an
//! execution with a numbered ticket, which is valid only while it is above the execution's `turn` counter. A refused
//! execution leaves the ready queue until its limit wakes it.
//!
//! [`crate::write::limits`] describes the whole protocol.

use crate::supervision::Role;
use crate::write::limits::{AdmissionReply, PAUSE, ask};
use crate::write::messages::{ClaimRequest, ClaimSink, FullKey, PartitionMsg};
use crate::write::partition::parked::Tried;
use crate::write::partition::state::State;
use leasehold_contract::EngineResult;
use leasehold_core::command::limits::{AdmissionResult, Admitted, HoldBack};
use leasehold_core::command::{ClaimOutcome, Command, Operation, Reply};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Execution;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The time for which an admission stays cached while its claim loads records. A slow store extends it.
const ADMISSION_TTL: Duration = Duration::from_secs(5);

/// A claim that bypasses the dispatcher tries other candidates after a refusal, for at most this many requests.
const REFUSALS_MAX: u64 = 4096;

impl State {
    /// Runs a request in a background task, and sends its result to this actor as a message.
    fn start_request(&mut self, request: impl Future<Output = AdmissionReply> + Send + 'static) {
        let myself = self.myself.clone();
        let generation = self.generation.number;
        self.generation.admissions.running += 1;
        self.generation.tasks.spawn(Role::Admission, async move {
            let reply = Box::new(request.await);
            // If the actor has stopped, its replacement starts from the stored records.
            drop(myself.cast(PartitionMsg::AdmissionReplied { reply, generation }));
        });
    }

    /// Handles the result of a background request.
    pub(crate) fn admission_ended(&mut self, reply: AdmissionReply) {
        if !self.serves() {
            return;
        }

        self.generation.admissions.running -= 1;
        match reply {
            AdmissionReply::Decided(number, admission_results) => {
                self.apply_admission_results(number, admission_results);
            }
            AdmissionReply::BackoffEnded(candidates) => candidates.into_iter().for_each(|id| self.end_cooldown(id)),
            AdmissionReply::AuditRequested => {}
        }
    }

    /// Lets claims choose a candidate again, after it has stayed reserved because of a refusal or a failed request.
    ///
    /// Call this as soon as the command `HoldBack` has taken the candidate out of the ready queue, because its limit
    /// may then wake it at any time.
    pub(crate) fn end_cooldown(&mut self, id: Uuid) {
        if self.generation.admissions.cooling_down.remove(&id) {
            self.generation.ready.unreserve(&[id], &self.generation.cache);
        }
    }

    /// Returns the candidates that need admission and have no valid cached one.
    pub(crate) fn unadmitted(&mut self, candidates: &[Uuid]) -> Vec<Arc<Execution>> {
        let cached = &mut self.generation.admissions.cached;
        if !cached.is_empty() {
            let now = self.env.clock.monotonic();
            cached.retain(|_, (_, until)| *until > now);
        }

        let is_admitted = |execution: &Execution| {
            let admission = cached.get(&execution.id.uuid());
            admission.is_some_and(|(ticket, _)| ticket.is_none_or(|ticket| ticket > execution.admission().turn))
        };

        let executions = candidates.iter().filter_map(|id| self.generation.cache.execution(*id));
        executions.filter(|execution| execution.needs_admission() && !is_admitted(execution)).cloned().collect()
    }

    /// Requests admission for `unadmitted`, and holds the claim until the results arrive. Its candidates must be
    /// reserved.
    pub(crate) fn ask_limits(
        &mut self,
        unadmitted: Vec<Arc<Execution>>,
        mut claim: (Box<ClaimRequest>, ClaimSink, Vec<Uuid>),
    ) {
        let position = claim.0.position.take();
        self.generation.admissions.claims_begun += 1;
        let env = self.env.clone();
        let router = self.router.clone();
        let number = self.generation.admissions.claims_begun;
        self.generation.admissions.claims.insert(number, claim);
        self.start_request(async move {
            AdmissionReply::Decided(number, ask::admission_results(&env, &router, &unadmitted, position).await)
        });
    }

    /// Caches admissions, holds back refused candidates, and resumes the claim with the rest.
    fn apply_admission_results(
        &mut self,
        number: u64,
        admission_results: Vec<(ExecutionId, EngineResult<AdmissionResult>)>,
    ) {
        let Some((request, sink, mut candidates)) = self.generation.admissions.claims.remove(&number) else { return };
        let ttl = ADMISSION_TTL + 2 * self.env.pace.call_time();
        let mut cooling_down = Vec::new();
        let mut failure = None;
        let until = self.env.clock.monotonic() + ttl;
        let mut full_key = None;

        for (execution_id, admission) in admission_results {
            let id = execution_id.uuid();
            match admission {
                // Admitted. There is a ticket only if the execution has a quota.
                Ok(Ok(ticket)) => {
                    self.generation.admissions.cached.insert(id, (ticket, until));
                    continue;
                }
                // Refused. `HoldBack` takes the execution out of the ready queue until its limit wakes it.
                Ok(Err(refusal)) => {
                    full_key = full_key.or_else(|| FullKey::of(self.generation.cache.execution(id)?, &refusal));
                    let parked = self.parked.len();
                    self.run_internal(HoldBack { execution_id, refusal }.into_command());
                    // `HoldBack` was parked, because it needs records of the execution's flow. Until it runs, the
                    // execution is still ready and every claim of it would be refused again, so keep it reserved.
                    if self.parked.len() > parked {
                        cooling_down.push(id);
                    } else {
                        self.generation.ready.unreserve(&[id], &self.generation.cache);
                    }
                }
                // The request to the limit has failed.
                Err(error) => {
                    cooling_down.push(id);
                    failure = Some(error);
                }
            }
            candidates.retain(|candidate| *candidate != id);
        }

        // One key of a quota policy, such as a customer, is at its limit. Hold back its other executions too.
        if let Some(full) = full_key {
            self.set_aside(&full);
            self.dispatcher.refused(full);
        }
        if let Some(error) = &failure {
            self.request_failed("admission", error);
        }

        if !cooling_down.is_empty() {
            // Keep these candidates reserved for a while, so that the work behind them can run.
            self.generation.admissions.cooling_down.extend(&cooling_down);
            let pause = self.env.clock.sleep(PAUSE);
            self.start_request(async move {
                pause.await;
                AdmissionReply::BackoffEnded(cooling_down)
            });
        }

        // A claim without a group did not come from the dispatcher, so nobody else would retry it. The request counter
        // ends its search at the latest after `REFUSALS_MAX` requests.
        let may_try_others = failure.is_none() && request.group.is_none() && !number.is_multiple_of(REFUSALS_MAX);
        if may_try_others || !candidates.is_empty() {
            self.claim_candidates(request, sink, candidates);
        } else {
            sink(failure.map_or(Ok(Vec::new()), Err));
        }
    }

    /// Decides the claim of a candidate, with its admission if it has one.
    pub(crate) fn decide_claim(&mut self, id: Uuid, command: Command) -> Tried {
        let Some(&(ticket, _)) = self.generation.admissions.cached.get(&id) else { return self.decide(&command) };
        let execution_id = ExecutionId::from_parts(self.partition.index, id);
        let Tried::Decided(outcome, commit) = self.decide(&Admitted { execution_id, ticket, command }.into_command())
        else {
            return Tried::Missing;
        };

        self.generation.admissions.cached.remove(&id);
        // Unwrap the claim's own reply from that of `Admitted`.
        let outcome = outcome.map(|reply| Admitted::outcome(reply).map_or_else(|other| other, |inner| *inner));

        // The quota granted a slot that the claim did not use, so ask the quota to check it.
        if !matches!(outcome, Ok(Reply::Claim(ClaimOutcome::Claimed(_))))
            && let Some(quota) =
                ticket.and(self.generation.cache.execution(id)).and_then(|execution| execution.quota_id())
        {
            let env = self.env.clone();
            let router = self.router.clone();
            self.start_request(async move {
                ask::request_audit(&env, &router, quota, execution_id).await;
                AdmissionReply::AuditRequested
            });
        }
        Tried::Decided(outcome, commit)
    }
}
