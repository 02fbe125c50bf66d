//! The arguments of `deliver_approval_signal`, which sends one person's vote to an execution that waits for approval.

use leasehold_core::command::{DEFAULT_MAX_SIGNALS_PER_EXECUTION, DEFAULT_SIGNAL_DEDUP_TTL_MS, DeliverApprovalSignal};
use leasehold_core::ids::{ExecutionId, LaneId, SignalId, WaitpointId};

/// Names a waitpoint of an execution.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitpointName {
    /// The id, which belongs to one suspension only.
    Id(WaitpointId),
    /// The key in the current suspension, or else in the last.
    Key(String),
}

impl WaitpointName {
    /// Returns the id, if it is one.
    pub const fn id(&self) -> Option<WaitpointId> {
        if let Self::Id(id) = self { Some(*id) } else { None }
    }

    /// Returns the key, if it is one.
    pub fn key(&self) -> Option<&str> {
        if let Self::Key(key) = self { Some(key) } else { None }
    }
}

/// Arguments of `deliver_approval_signal`. Refused as [`DeliverApprovalSignal`] says.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DeliverApproval {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The lane that it must be in.
    pub lane_id: LaneId,
    /// The waitpoint.
    pub waitpoint: WaitpointName,
    /// A new id for the signal.
    pub signal_id: SignalId,
    /// By convention `approved` or `rejected`.
    pub signal_name: String,
    /// A second signal with the same name and suffix at the same waitpoint is treated as a duplicate.
    pub idempotency_key: String,
    /// The approver, for conditions that count distinct sources.
    pub source_identity: String,
    /// The lifetime of the idempotency key; 0 ignores the key.
    pub signal_dedup_ttl_ms: u64,
    /// Refuses the signal if the execution has received this many; 0 means no limit.
    pub max_signals_per_execution: u64,
}

impl DeliverApproval {
    /// Names no approver, and takes the default limits.
    pub fn new(
        execution_id: ExecutionId,
        lane_id: LaneId,
        waitpoint: WaitpointName,
        signal_id: SignalId,
        signal_name: impl Into<String>,
        idempotency_key: impl Into<String>,
    ) -> Self {
        Self {
            execution_id,
            lane_id,
            waitpoint,
            signal_id,
            signal_name: signal_name.into(),
            idempotency_key: idempotency_key.into(),
            source_identity: String::new(),
            signal_dedup_ttl_ms: DEFAULT_SIGNAL_DEDUP_TTL_MS,
            max_signals_per_execution: DEFAULT_MAX_SIGNALS_PER_EXECUTION,
        }
    }

    /// Returns the signal for the waitpoint with this id.
    pub fn into_signal(self, waitpoint_id: WaitpointId) -> DeliverApprovalSignal {
        DeliverApprovalSignal {
            execution_id: self.execution_id,
            lane_id: self.lane_id,
            waitpoint_id,
            signal_id: self.signal_id,
            signal_name: self.signal_name,
            idempotency_suffix: self.idempotency_key,
            source_identity: self.source_identity,
            signal_dedup_ttl_ms: self.signal_dedup_ttl_ms,
            max_signals_per_execution: self.max_signals_per_execution,
        }
    }
}

impl From<DeliverApprovalSignal> for DeliverApproval {
    fn from(signal: DeliverApprovalSignal) -> Self {
        Self {
            execution_id: signal.execution_id,
            lane_id: signal.lane_id,
            waitpoint: WaitpointName::Id(signal.waitpoint_id),
            signal_id: signal.signal_id,
            signal_name: signal.signal_name,
            idempotency_key: signal.idempotency_suffix,
            source_identity: signal.source_identity,
            signal_dedup_ttl_ms: signal.signal_dedup_ttl_ms,
            max_signals_per_execution: signal.max_signals_per_execution,
        }
    }
}
