//! `deliver_approval_signal`: a signal on behalf of somebody whom the caller
//! has authenticated. No token is asked for, and none is verified: people answer
//! after days, when the key of the token may verify no more.

use super::deliver_signal::{DEFAULT_SIGNAL_ENCODING, DeliverSignal, SignalOutcome};
use super::{Decide, text};
use crate::access::votes::{personal_key, voted_already};
use crate::decision::{Context, Rejection};
use crate::error::{EngineError, Entity};
use crate::ids::{ExecutionId, LaneId, SignalId, WaitpointId};
use crate::record::{SignalDedupKey, SignalKey, Suspension, WaitKey};
use crate::suspension::check_signal_name;
use crate::token::WaitpointToken;
use crate::view::View;

/// Arguments of `deliver_approval_signal`.
///
/// Refused, in this order, with `invalid_input` (texts),
/// `execution_not_found`, `waitpoint_not_found` (none of this execution, or one
/// without a token), `invalid_input` (another lane) and as `deliver_signal` is
/// once the sender has proved itself.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct DeliverApprovalSignal {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// The lane it must stand in.
    pub lane_id: LaneId,
    /// Which of its waitpoints.
    pub waitpoint_id: WaitpointId,
    /// Minted by the caller.
    pub signal_id: SignalId,
    /// By convention `approved` or `rejected`; at most
    /// [`text::KIND_BYTES_MAX`] bytes, as is the suffix.
    pub signal_name: String,
    /// With the name, makes a repeat a duplicate. Both answers may be given
    /// under the same suffix.
    pub idempotency_suffix: String,
    /// The approver's identity, for conditions that count distinct sources; empty if not given.
    pub source_identity: String,
    /// The lifetime of the idempotency key; 0 ignores the key.
    pub signal_dedup_ttl_ms: u64,
    /// The maximum number of signals over the execution's life; 0 means no limit.
    pub max_signals_per_execution: u64,
}

impl DeliverApprovalSignal {
    fn idempotency_key(&self) -> String {
        format!("approval:{}:{}", self.signal_name, self.idempotency_suffix)
    }

    /// Returns true if the open suspension has counted another signal of this approver, at any waitpoint.
    fn has_voted(&self, view: &mut View<'_>) -> bool {
        let Some(open) = view.waits(self.execution_id).current.filter(Suspension::is_open) else { return false };
        open.progress.satisfiers().iter().filter(|counted| counted.signal_id != self.signal_id).any(|counted| {
            let key = counted.waitpoint_key(&open.condition);
            open.waitpoints.iter().filter(|bound| Some(&*bound.waitpoint_key) == key).any(|bound| {
                let key = SignalKey { waitpoint_id: bound.waitpoint_id, signal_id: counted.signal_id };
                let signal = view.signal(self.execution_id, key);
                signal.is_some_and(|signal| signal.source_identity.eq_ignore_ascii_case(&self.source_identity))
            })
        })
    }

    fn signal(&self) -> DeliverSignal {
        DeliverSignal {
            execution_id: self.execution_id,
            waitpoint_id: self.waitpoint_id,
            signal_id: self.signal_id,
            signal_name: self.signal_name.clone(),
            signal_category: "approval".to_owned(),
            source_type: "operator".to_owned(),
            source_identity: self.source_identity.clone(),
            payload: None,
            payload_encoding: DEFAULT_SIGNAL_ENCODING.to_owned(),
            correlation_id: None,
            idempotency_key: Some(self.idempotency_key()),
            target_scope: "execution".to_owned(),
            created_at: None,
            dedup_ttl_ms: self.signal_dedup_ttl_ms,
            resume_delay_ms: 0,
            max_signals_per_execution: self.max_signals_per_execution,
            waitpoint_token: WaitpointToken::new(""),
        }
    }
}

impl Decide for DeliverApprovalSignal {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn wait_keys(&self) -> Vec<WaitKey> {
        let waitpoint_id = self.waitpoint_id;
        vec![
            WaitKey::Waits(self.execution_id.uuid()),
            WaitKey::Waitpoint(self.execution_id.uuid(), waitpoint_id),
            WaitKey::Signal(self.execution_id.uuid(), SignalKey { waitpoint_id, signal_id: self.signal_id }),
            WaitKey::SignalDedup(
                self.execution_id.uuid(),
                SignalDedupKey { waitpoint_id, key: self.idempotency_key().into() },
            ),
        ]
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<SignalOutcome, Rejection> {
        check_signal_name(&self.signal_name)?;
        text::label("idempotency_suffix", &self.idempotency_suffix)?;
        text::label("source_identity", &self.source_identity)?;
        let execution = view.execution(self.execution_id)?;
        let waitpoint = view
            .waitpoint(self.execution_id, self.waitpoint_id)
            .filter(|waitpoint| waitpoint.token.is_some())
            .ok_or_else(|| EngineError::not_found(Entity::Waitpoint))?;
        if execution.lane_id != self.lane_id {
            let detail =
                format!("lane_mismatch: args.lane_id={} exec_core.lane_id={}", self.lane_id, execution.lane_id);
            return Err(EngineError::invalid_input(detail).into());
        }
        if self.idempotency_suffix == personal_key(&self.source_identity) && self.has_voted(view) {
            return Err(voted_already(&self.source_identity).into());
        }
        self.signal().deliver(view, &execution, &waitpoint, context.now)
    }
}
