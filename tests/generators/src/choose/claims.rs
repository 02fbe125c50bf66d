//! Grants, claims and reclaims.

use super::{Batches, Chooser};
use crate::arguments::LANES;
use crate::call::Call;
use crate::model::State;
use leasehold_contract::{
    ClaimExecution, ClaimForWorker, ClaimPolicy, ClaimResumedExecution, IssueClaimGrant, IssueGrantAndClaim,
    IssueReclaimGrant, ListExpiredLeases, PollTasks, PromoteDelayed, ReclaimExecution, ResumeGrant, ResumeToken,
    RevokeLease,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{
    AttemptId, AttemptIndex, ExecutionId, LaneId, LeaseId, RequestId, WorkerId, WorkerInstanceId,
};

impl Chooser<'_> {
    /// Work changes hands, or is looked for.
    pub(super) fn claiming(&mut self) -> Vec<Call> {
        if self.dice.one_in(6)
            && let Some(call) = self.model.postponed.pop()
        {
            return vec![call];
        }
        match self.dice.below(34) {
            0..=5 => vec![self.claim()],
            6..=12 => vec![self.poll()],
            13..=16 => self.grant_and_claim(),
            17..=20 => self.reclaim(),
            21..=24 => self.resume(),
            25 | 26 => vec![self.claim_for_worker()],
            27 => vec![self.operator_claim()],
            28 => vec![self.list_expired()],
            _ => vec![self.scan()],
        }
    }

    fn lease_id(&self) -> LeaseId {
        LeaseId::from_uuid(self.dice.uuid())
    }

    fn attempt_id(&self) -> AttemptId {
        AttemptId::from_uuid(self.dice.uuid())
    }

    /// None, a new one, or one that was used before.
    fn request_id(&mut self) -> Option<RequestId> {
        if self.dice.one_in(2) {
            return None;
        }
        let again = if self.dice.one_in(3) { self.dice.any(&self.model.requests) } else { None };
        let id = again.unwrap_or_else(|| RequestId::from_uuid(self.dice.uuid()));
        self.model.requests.push(id);
        Some(id)
    }

    fn claim(&mut self) -> Call {
        let (worker_id, worker_instance_id, capabilities) = self.worker();
        let wait = self.wait();
        let policy = ClaimPolicy {
            worker_id,
            worker_instance_id,
            lease_ttl_ms: self.ttl_ms() as u32,
            max_wait_ms: self.dice.one_in(3).then_some(wait.as_millis() as u64),
            request_id: self.request_id(),
        };
        Call::Claim(self.lane_of(self.any()), capabilities, policy)
    }

    pub(super) fn poll(&mut self) -> Call {
        Call::PollTasks(self.poll_args())
    }

    pub(super) fn poll_args(&mut self) -> PollTasks {
        let (worker_id, worker_instance_id, capabilities) = self.worker();
        let one_queue = self.profile.batches == Batches::OneQueue && self.dice.one_in(2);
        let several = one_queue || self.profile.batches == Batches::Any;
        let lanes = if one_queue || self.dice.one_in(3) {
            vec![self.lane_of(self.any())]
        } else {
            LANES[..2].iter().copied().map(LaneId::new).collect()
        };
        let capabilities = if one_queue { CapabilitySet::EMPTY } else { capabilities };
        PollTasks {
            lanes,
            worker_id,
            worker_instance_id,
            capabilities,
            credits: if several { 1 + self.dice.below(5) as u32 } else { u32::from(!self.dice.one_in(30)) },
            prefetch: 0,
            lease_ttl_ms: self.ttl_ms(),
            max_wait: self.wait(),
            request_id: self.request_id(),
        }
    }

    /// Chooses the user of a grant, most likely its worker.
    fn user(&self, worker_id: &WorkerId, instance: &WorkerInstanceId) -> (WorkerId, WorkerInstanceId) {
        match self.dice.below(16) {
            0 => (self.worker().0, instance.clone()),
            1 => (worker_id.clone(), self.worker().1),
            _ => (worker_id.clone(), instance.clone()),
        }
    }

    /// Puts the last call off at times, so that its grant lapses or other calls meet the grant.
    fn now_or_later(&mut self, mut calls: Vec<Call>) -> Vec<Call> {
        if self.dice.one_in(5) {
            self.model.postponed.extend(calls.pop());
        }
        calls
    }

    fn scan(&self) -> Call {
        // An execution that has left its queue must be gone from the scan.
        let id = self.mostly(State::Leased);
        let partition = if self.dice.one_in(4) { self.partition() } else { id.home() };
        Call::ScanEligibleExecutions(self.lane_of(id), partition, self.dice.pick(&[0, 1, 3, 1000]))
    }

    fn grant(&self, execution_id: ExecutionId) -> IssueClaimGrant {
        let (worker_id, worker_instance_id, capabilities) = self.worker();
        IssueClaimGrant {
            execution_id,
            lane_id: self.lane_of(execution_id),
            worker_id,
            worker_instance_id,
            capabilities,
            capability_hash: self.maybe_text(),
            route_snapshot_json: self.maybe_text(),
            admission_summary: self.maybe_text(),
            grant_ttl_ms: self.ttl_ms(),
        }
    }

    fn grant_and_claim(&mut self) -> Vec<Call> {
        let execution_id = self.mostly(State::Eligible);
        let grant = self.grant(execution_id);
        let (worker_id, worker_instance_id) = self.user(&grant.worker_id, &grant.worker_instance_id);
        let claim = ClaimExecution {
            execution_id,
            worker_id,
            worker_instance_id,
            lane_id: grant.lane_id.clone(),
            lease_id: self.lease_id(),
            lease_ttl_ms: self.ttl_ms(),
            attempt_id: self.attempt_id(),
            expected_attempt_index: self.dice.one_in(6).then(|| AttemptIndex(self.dice.below(2) as u32)),
            attempt_policy_json: self.maybe_text(),
            attempt_timeout_ms: self.dice.one_in(4).then(|| self.dice.below(3000)),
            execution_deadline_at: self.dice.one_in(8).then(|| self.now.plus(self.dice.below(9000))),
        };
        self.now_or_later(vec![grant.into(), claim.into()])
    }

    /// A grant and a reclaim of what was lost; where nothing was, a lease is
    /// taken away first.
    fn reclaim(&mut self) -> Vec<Call> {
        if self.in_state(State::Lost).is_none()
            && let Some(held) = self.dice.any(&self.model.held)
        {
            let execution_id = held.lease.execution_id;
            let reason = self.text();
            let revoke = RevokeLease { execution_id, expected_lease_id: None, worker_instance_id: None, reason };
            return vec![Call::RevokeLease(revoke)];
        }
        let execution_id = self.mostly(State::Lost);
        let (worker_id, worker_instance_id, capabilities) = self.worker();
        let grant = IssueReclaimGrant {
            execution_id,
            worker_id,
            worker_instance_id,
            capabilities,
            capability_hash: self.maybe_text(),
            route_snapshot_json: None,
            admission_summary: self.maybe_text(),
            grant_ttl_ms: self.ttl_ms(),
        };
        let (worker_id, worker_instance_id) = self.user(&grant.worker_id, &grant.worker_instance_id);
        let reclaim = ReclaimExecution {
            execution_id,
            worker_id,
            worker_instance_id,
            lease_id: self.lease_id(),
            lease_ttl_ms: self.ttl_ms(),
            attempt_id: self.attempt_id(),
            attempt_policy_json: self.maybe_text(),
            max_reclaim_count: self.dice.one_in(3).then(|| self.dice.below(3) as u32),
        };
        self.now_or_later(vec![grant.into(), reclaim.into()])
    }

    /// An interrupted attempt goes on; often its holder interrupts it first.
    fn resume(&mut self) -> Vec<Call> {
        let held = self.dice.recent(&self.model.held).filter(|_| !self.dice.one_in(3));
        let execution_id = held.map_or_else(|| self.mostly(State::Interrupted), |held| held.lease.execution_id);
        let delay = held.map(|held| Call::Delay(held.clone(), self.now));
        let grant = self.grant(execution_id);
        let (worker_id, worker_instance_id) = self.user(&grant.worker_id, &grant.worker_instance_id);
        let use_it = if self.dice.one_in(2) {
            Call::ClaimResumedExecution(ClaimResumedExecution {
                execution_id,
                worker_id,
                worker_instance_id,
                lane_id: grant.lane_id.clone(),
                lease_id: self.lease_id(),
                lease_ttl_ms: self.ttl_ms(),
                current_attempt_index: None,
                remaining_attempt_timeout_ms: self.dice.one_in(3).then(|| self.dice.below(3000)),
            })
        } else {
            Call::ClaimFromResumeGrant(ResumeToken {
                grant: ResumeGrant {
                    execution_id,
                    partition_key: execution_id.home().into(),
                    grant_key: format!("{execution_id}:claim"),
                    expires_at_ms: self.now.plus(grant.grant_ttl_ms),
                    lane_id: grant.lane_id.clone(),
                },
                worker_id,
                worker_instance_id,
                lease_ttl_ms: self.ttl_ms(),
            })
        };
        let promote = Call::PromoteDelayed(PromoteDelayed { execution_id });
        self.now_or_later(delay.into_iter().chain([promote, grant.into(), use_it]).collect())
    }

    fn claim_for_worker(&self) -> Call {
        let (worker_id, worker_instance_id, capabilities) = self.worker();
        Call::ClaimForWorker(ClaimForWorker {
            lane_id: self.lane(),
            worker_id,
            worker_instance_id,
            worker_capabilities: capabilities,
            grant_ttl_ms: self.ttl_ms(),
        })
    }

    fn operator_claim(&self) -> Call {
        let execution_id = self.mostly(State::Eligible);
        Call::IssueGrantAndClaim(IssueGrantAndClaim {
            execution_id,
            lane_id: self.lane_of(execution_id),
            lease_id: self.lease_id(),
            attempt_id: self.attempt_id(),
            lease_duration_ms: self.ttl_ms(),
        })
    }

    fn list_expired(&self) -> Call {
        Call::ListExpiredLeases(ListExpiredLeases {
            as_of: self.dice.one_in(2).then(|| self.now.plus(self.dice.below(20_000))),
            after: self.dice.one_in(3).then(|| (self.now, self.any())),
            limit: self.dice.pick(&[None, Some(0), Some(1), Some(2), Some(20_000)]),
            namespace: None,
        })
    }
}
