//! Defines the records that a partition stores, and the keys that name them.
//!
//! A record is read and replaced whole. Payloads and large results are stored beside their execution as a [`Blob`], so
//! that a state change never rewrites them.
//!
//! Executions, attempts, idempotency keys and lanes have their own columns or indexes in each store. All other records
//! are *kept* records, which a store holds as opaque bytes under sortable names, so a new kind needs no SQL or Lua.
//! `kind.rs` lists them, and rules read and write most of them through the trait [`Named`].
//!
//! The encoding has no field names, so a stored record cannot gain fields. New data goes into its [`Extensions`].

mod any;
mod attempt;
mod attributes;
pub mod bulk;
mod codec_fault;
mod execution;
mod extensions;
mod extras;
pub mod flow;
mod grace;
mod grant;
pub mod group;
mod idempotency;
mod intent;
mod kept;
mod kind;
mod lane;
mod lane_order;
mod lane_shares;
mod lease;
pub mod limits;
mod loss;
mod named;
mod names;
mod post;
pub(crate) mod schedule;
mod seed;
mod signal;
mod start_deadline;
mod stored_command;
mod suspend_dedup;
mod suspension;
pub mod tag_index;
mod timeout_on_call;
mod timer;
mod wait;
mod waitpoint;
mod worker;

pub use any::{Kinded, NamedRecord, Record};
pub use attempt::{Attempt, AttemptKey, Lineage};
pub use attributes::Attributes;
pub use execution::{
    AttemptTimeout, Execution, ExecutionSpec, PRIORITY_MAX, Pending, Progress, RANK_PER_PRIORITY, ResultRef, band,
    last_of_band,
};
pub(crate) use extensions::Tag;
pub use extensions::{Extension, Extensions};
pub use extras::Extras;
pub(crate) use grace::{ExcusedLapse, Grace};
pub use grant::{Grant, GrantPurpose};
pub use idempotency::{Idempotency, IdempotencyKey};
pub use intent::{Effect, Intent};
pub use kind::RecordKind;
pub use lane::Lane;
pub(crate) use lane_order::OwesRounds;
pub use lane_order::{LaneOrder, LaneVersion};
pub use lane_shares::{FairRound, Fairness, LaneShares};
pub use lease::{Holder, Lease, renewal_advice_ms};
pub use loss::{Loss, LossCause, Lost};
pub use named::{Named, NamedKey};
pub use names::{RecordRange, ordered};
pub(crate) use post::{Hop, PostBody, Replay};
pub use post::{Post, PostMark, PostPosition};
pub use seed::Seed;
pub use signal::{
    INLINE_PAYLOAD_BYTES_MAX, Signal, SignalBytes, SignalDedup, SignalDedupKey, SignalKey, SignalPayload,
};
pub(crate) use start_deadline::StartDeadline;
pub use stored_command::{STORED_COMMAND_BYTES_MAX, Storable, StoredCommand};
pub use suspend_dedup::{IssuedWaitpoint, SuspendDedup, SuspendDedupKey, SuspendDetails, SuspendOutcome};
pub use suspension::{
    BoundWaitpoint, BufferedSummary, CloseReason, Closed, Requester, ResumePolicy, ResumeTarget, ResumeTrigger,
    Suspended, Suspension, SuspensionReason, SuspensionTimeout, TimeoutBehavior, Waits, WaitsMark,
};
pub(crate) use timeout_on_call::TimeoutOnCall;
pub use timer::{AT_ONCE, Timer};
pub use wait::{WaitKey, WaitRecord};
pub use waitpoint::{Waitpoint, WaitpointOwner, WaitpointState};
pub use worker::Registration;

use crate::ids::LaneId;
use flow::FlowKey;
use uuid::Uuid;

/// Results up to this many bytes live inside the execution's record.
///
/// A small result is written once, by the change that ends the execution;
/// a row of its own would cost more than its bytes.
pub const INLINE_RESULT_BYTES_MAX: usize = 256;

/// Names a record within its partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub enum RecordKey {
    /// An execution, by its uuid.
    Execution(Uuid),
    /// An earlier attempt. The current one is part of its execution's record.
    Attempt(AttemptKey),
    /// The record of a create's idempotency key.
    Idempotency(IdempotencyKey),
    /// A lane seen by this partition.
    Lane(LaneId),
    /// A record of suspensions, waitpoints or signals.
    Wait(WaitKey),
    /// A record of a flow.
    Flow(FlowKey),
    /// A record of any other kind.
    Named(NamedKey),
}

impl From<WaitKey> for RecordKey {
    fn from(key: WaitKey) -> Self {
        Self::Wait(key)
    }
}

impl From<FlowKey> for RecordKey {
    fn from(key: FlowKey) -> Self {
        Self::Flow(key)
    }
}

impl RecordKey {
    /// Returns the attributes of its kind, if it names a [`Named`] record.
    pub const fn attributes(&self) -> Option<Attributes> {
        match self {
            Self::Named(key) => Some(key.kind.attributes()),
            _ => None,
        }
    }

    /// Returns true if a new record of this key adds work, which a full store refuses.
    pub fn grows(&self) -> bool {
        matches!(self, Self::Execution(_) | Self::Flow(FlowKey::Flow(_) | FlowKey::Member(..) | FlowKey::Edge(..)))
            || self.attributes().is_some_and(|attributes| attributes.grows)
    }

    /// The kind of record, as stores and errors name it.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Execution(_) => "execution",
            Self::Attempt(_) => "attempt",
            Self::Idempotency(_) => "idempotency",
            Self::Lane(_) => "lane",
            Self::Wait(key) => key.kind(),
            Self::Flow(key) => key.kind(),
            Self::Named(_) => "named",
        }
    }
}

/// Which bytes of an execution a blob holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BlobKind {
    /// The payload that the execution was created with.
    Payload,
    /// The result that the execution completed with.
    Result,
}

impl BlobKind {
    /// The name stores use.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Payload => "payload",
            Self::Result => "result",
        }
    }
}

/// Names a blob within its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlobKey {
    /// The execution's uuid.
    pub execution: Uuid,
    /// The part of the execution that the blob holds.
    pub kind: BlobKind,
}

/// Bytes that live beside a record.
pub type Blob = bytes::Bytes;
