//! Requests and answers that deliver and show signals.

use crate::base64::Base64;
use crate::payload::{JsonPayload, as_json};
use crate::values::unreadable;
use bytes::Bytes;
use leasehold_contract::{
    DeliverApprovalSignal, DeliverSignal, EngineError, EngineResult, KeyedSignal, ResumeSignal, SignalOutcome,
};
use leasehold_core::ids::SignalId;
use leasehold_core::time::TimestampMs;
use leasehold_core::token::WaitpointToken;
use leasehold_input::Instant;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// The request of `deliver_signal`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DeliverSignalRequest {
    pub execution_id: Option<String>,
    pub waitpoint_id: String,
    pub signal_id: Option<String>,
    pub signal_name: String,
    #[serde(default)]
    pub signal_category: String,
    #[serde(default)]
    pub source_type: String,
    #[serde(default)]
    pub source_identity: String,
    pub target_scope: Option<String>,
    pub waitpoint_token: Option<WaitpointToken>,
    /// A string is base64; any other JSON is the payload itself.
    #[schema(value_type = Option<Value>)]
    pub payload: Option<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "JsonPayload::is_absent")]
    pub payload_json: JsonPayload,
    pub payload_encoding: Option<String>,
    pub correlation_id: Option<String>,
    pub idempotency_key: Option<String>,
    pub created_at: Option<Instant>,
    pub dedup_ttl_ms: Option<u64>,
    #[serde(default)]
    pub resume_delay_ms: u64,
    pub max_signals_per_execution: Option<u64>,
    /// Part of the wire protocol, without effect.
    #[serde(default)]
    pub signal_maxlen: Value,
}

impl TryFrom<DeliverSignal> for DeliverSignalRequest {
    type Error = EngineError;

    fn try_from(args: DeliverSignal) -> EngineResult<Self> {
        Ok(Self {
            waitpoint_id: args.waitpoint_id.to_string(),
            signal_id: Some(args.signal_id.to_string()),
            signal_name: args.signal_name,
            signal_category: args.signal_category,
            source_type: args.source_type,
            source_identity: args.source_identity,
            target_scope: Some(args.target_scope),
            waitpoint_token: Some(args.waitpoint_token),
            payload: args.payload.map(base64_text).transpose()?,
            payload_encoding: Some(args.payload_encoding),
            correlation_id: args.correlation_id,
            idempotency_key: args.idempotency_key,
            created_at: args.created_at.map(Instant),
            dedup_ttl_ms: Some(args.dedup_ttl_ms),
            resume_delay_ms: args.resume_delay_ms,
            max_signals_per_execution: Some(args.max_signals_per_execution),
            ..Self::default()
        })
    }
}

/// The answer of `deliver_signal`.
pub type DeliverSignalAnswer = SignalOutcome;

fn base64_text(bytes: Bytes) -> EngineResult<Box<RawValue>> {
    serde_json::value::to_raw_value(&Base64::from(bytes))
        .map_err(|error| EngineError::invalid_input(format!("payload: {error}")))
}

/// The request of `deliver_approval_signal`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DeliverApprovalSignalRequest {
    pub execution_id: Option<String>,
    pub lane_id: Option<String>,
    pub waitpoint_id: String,
    pub signal_id: Option<String>,
    pub signal_name: String,
    pub idempotency_suffix: String,
    #[serde(default)]
    pub source_identity: String,
    pub signal_dedup_ttl_ms: Option<u64>,
    pub max_signals_per_execution: Option<u64>,
}

impl From<DeliverApprovalSignal> for DeliverApprovalSignalRequest {
    fn from(args: DeliverApprovalSignal) -> Self {
        Self {
            lane_id: Some(args.lane_id.to_string()),
            waitpoint_id: args.waitpoint_id.to_string(),
            signal_id: Some(args.signal_id.to_string()),
            signal_name: args.signal_name,
            idempotency_suffix: args.idempotency_suffix,
            source_identity: args.source_identity,
            signal_dedup_ttl_ms: Some(args.signal_dedup_ttl_ms),
            max_signals_per_execution: Some(args.max_signals_per_execution),
            execution_id: None,
        }
    }
}

/// A signal with what it carries.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignalView {
    /// Present where a suspension lists the signal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waitpoint_key: Option<String>,
    pub signal_id: SignalId,
    pub signal_name: String,
    pub signal_category: String,
    pub source_type: String,
    pub source_identity: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub correlation_id: Option<String>,
    pub accepted_at: TimestampMs,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<Base64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub payload_json: Option<Box<RawValue>>,
}

impl From<ResumeSignal> for SignalView {
    fn from(signal: ResumeSignal) -> Self {
        Self {
            waitpoint_key: None,
            signal_id: signal.signal_id,
            signal_name: signal.signal_name,
            signal_category: signal.signal_category,
            source_type: signal.source_type,
            source_identity: signal.source_identity,
            correlation_id: signal.correlation_id,
            accepted_at: signal.accepted_at,
            payload_json: signal.payload.as_deref().and_then(as_json),
            payload: signal.payload.map(Into::into),
        }
    }
}

impl TryFrom<SignalView> for ResumeSignal {
    type Error = EngineError;

    fn try_from(signal: SignalView) -> EngineResult<Self> {
        Ok(Self {
            signal_id: signal.signal_id,
            signal_name: signal.signal_name,
            signal_category: signal.signal_category,
            source_type: signal.source_type,
            source_identity: signal.source_identity,
            correlation_id: signal.correlation_id,
            accepted_at: signal.accepted_at,
            payload: signal.payload.map(|text| text.decoded("payload")).transpose()?,
        })
    }
}

impl From<KeyedSignal> for SignalView {
    fn from(keyed: KeyedSignal) -> Self {
        Self { waitpoint_key: Some(keyed.waitpoint_key), ..keyed.signal.into() }
    }
}

impl TryFrom<SignalView> for KeyedSignal {
    type Error = EngineError;

    fn try_from(signal: SignalView) -> EngineResult<Self> {
        Ok(Self {
            waitpoint_key: signal.waitpoint_key.clone().ok_or_else(|| unreadable("no waitpoint_key"))?,
            signal: signal.try_into()?,
        })
    }
}

/// The answer of `observe_signals`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ObserveSignalsAnswer {
    pub signals: Vec<SignalView>,
}
