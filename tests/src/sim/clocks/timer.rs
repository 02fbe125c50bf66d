//! One timer of each kind, and the bounds within which it must fire.

use super::{HOUR_MS, PARTITIONS, Stage, TICK_MS};
use bytes::Bytes;
use leasehold_backend::prelude::*;
use leasehold_backend::{Clock, Entropy};
use leasehold_contract::{
    ClaimPolicy, CreateExecution, EngineError, EngineResult, Executions, FailureReason, Handle, Leases,
};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace, WorkerId, WorkerInstanceId};
use leasehold_core::record::{Record, RecordKey};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;

/// One heartbeat and two seconds.
const DATE_SLACK_MS: u64 = 7000;

/// The lead that partition time works off slowly, and the tick in which the end is seen.
const LENGTH_SLACK_MS: u64 = 1000 + TICK_MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Delay,
    Deadline,
    Lease,
    Backoff,
    AttemptTimeout,
}

/// An execution with one running timer.
#[derive(Debug)]
pub(super) struct Timer {
    id: ExecutionId,
    kind: Kind,
    /// The date of a delay or a deadline.
    date: TimestampMs,
    /// The length of the other kinds.
    length_ms: u64,
    /// The monotonic time at which it was set or renewed, and the restarts until then.
    set_at_ms: u64,
    /// The same, without renewals.
    began_at_ms: u64,
    restarts: u64,
    handle: Option<Handle>,
}

impl Timer {
    /// Sets a timer of a random kind, in a lane of its own.
    pub(super) async fn set(stage: &Stage) -> EngineResult<Self> {
        let kind =
            [Kind::Delay, Kind::Deadline, Kind::Lease, Kind::Backoff, Kind::AttemptTimeout][stage.below(5) as usize];
        let id = ExecutionId::from_parts(stage.below(PARTITIONS.into()) as u16, stage.dice.uuid());
        let (length_ms, set_at_ms) = (2000 + stage.below(28_000), stage.elapsed_ms());
        let date = stage.clock.now().plus(length_ms + stage.below(2) * HOUR_MS);
        let lane_id = LaneId::try_new(format!("at-{set_at_ms}")).expect("a lane");
        let policy = match kind {
            Kind::Backoff => Some(serde_json::json!({
                "retry_policy": {"max_retries": 1, "backoff": {"type": "fixed", "delay_ms": length_ms}}
            })),
            Kind::AttemptTimeout => Some(serde_json::json!({"timeout_policy": {"attempt_timeout_ms": length_ms}})),
            _ => None,
        };
        let create = CreateExecution {
            execution_id: id,
            namespace: Namespace::try_new("sim").expect("a namespace"),
            lane_id: lane_id.clone(),
            execution_kind: "timer".into(),
            input_payload: Bytes::new(),
            payload_encoding: None,
            priority: 0,
            creator_identity: "sim".into(),
            idempotency_key: None,
            tags: BTreeMap::new(),
            policy_json: policy.map(|policy| policy.to_string().into()),
            delay_until: (kind == Kind::Delay).then_some(date),
            execution_deadline_at: (kind == Kind::Deadline).then_some(date),
        };
        stage.engine.create_execution(create).await?;
        let mut timer = Self {
            id,
            kind,
            date,
            length_ms,
            set_at_ms,
            began_at_ms: stage.elapsed_ms(),
            restarts: stage.restarts,
            handle: None,
        };
        if timer.is_date() {
            return Ok(timer);
        }
        let claim = ClaimPolicy {
            worker_id: WorkerId::try_new("worker").expect("a worker"),
            worker_instance_id: WorkerInstanceId::try_new("worker-1").expect("a worker"),
            lease_ttl_ms: if kind == Kind::Lease { length_ms } else { 500 * HOUR_MS } as u32,
            max_wait_ms: None,
            request_id: None,
        };
        let handle = stage.engine.claim(&lane_id, &CapabilitySet::EMPTY, &claim).await?;
        let handle = handle.ok_or_else(EngineError::execution_not_found)?;
        if kind == Kind::Backoff {
            let reason = FailureReason { message: "again".to_owned(), detail: None };
            stage.engine.fail(&handle, reason, FailureClass::Transient).await?;
        }
        timer.handle = (kind == Kind::Lease).then_some(handle);
        Ok(timer)
    }

    /// Returns the time that a new owner leaves to the holder of its lease.
    fn grace_ms(&self) -> u64 {
        match self.kind {
            Kind::Lease => self.length_ms + 5000,
            Kind::AttemptTimeout => 35_000,
            Kind::Delay | Kind::Deadline | Kind::Backoff => 0,
        }
    }

    fn is_date(&self) -> bool {
        matches!(self.kind, Kind::Delay | Kind::Deadline)
    }

    /// Returns true while the timer runs, and an error when it is early or late.
    pub(super) async fn judge(&mut self, stage: &Stage, shown: &[TimestampMs]) -> Result<bool, &'static str> {
        let now_ms = stage.elapsed_ms();
        // Without a node no timer is late. One that fired just before the node's end is judged now, by the clock of then.
        let serving_since_ms = stage.serving.map_or(now_ms, |(_, since_ms)| since_ms);
        // A refused renewal shows as a lapse below.
        if let Some(handle) = &self.handle
            && stage.serving.is_some()
            && stage.below(30) == 0
            && stage.engine.renew(handle).await.is_ok()
        {
            (self.set_at_ms, self.restarts) = (now_ms, stage.restarts);
        }
        let (too_early, too_late) = if self.is_date() {
            let lately = &shown[shown.len().saturating_sub((DATE_SLACK_MS / TICK_MS) as usize)..];
            let watched = now_ms > self.set_at_ms.max(serving_since_ms) + TICK_MS;
            (
                lately.iter().all(|at| at.plus(DATE_SLACK_MS) < self.date),
                watched && lately.iter().all(|at| *at >= self.date),
            )
        } else {
            let is_inherited = self.began_at_ms < serving_since_ms;
            let end_ms = self.set_at_ms + self.length_ms;
            let latest_ms =
                if serving_since_ms <= self.set_at_ms { end_ms } else { serving_since_ms + 2 * self.length_ms };
            // A renewal does not shorten a grace.
            let latest_ms = latest_ms.max(serving_since_ms + if is_inherited { self.grace_ms() } else { 0 });
            (self.restarts == stage.restarts && now_ms < end_ms, now_ms > latest_ms + LENGTH_SLACK_MS)
        };
        match self.has_fired(stage).await {
            true if too_early => Err("a timer fired early"),
            false if too_late => Err("a timer is late"),
            fired => Ok(!fired),
        }
    }

    async fn has_fired(&self, stage: &Stage) -> bool {
        let loaded = stage.backend.load(self.id.home(), &[RecordKey::Execution(self.id.uuid())], &[]).await;
        let records = loaded.expect("a store without faults").records;
        let vector = records[0].as_ref().and_then(Record::as_execution).expect("an acknowledged execution").vector();
        match self.kind {
            Kind::Delay | Kind::Backoff => vector.is_eligible(),
            Kind::Deadline => vector.is_terminal(),
            Kind::Lease => vector.is_reclaimable(),
            Kind::AttemptTimeout => !vector.is_active(),
        }
    }
}
