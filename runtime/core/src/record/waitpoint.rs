//! Defines the record of a waitpoint, the address at which an execution receives signals. A sender must present the
//! waitpoint's token.
//!
//! A waitpoint can be created before its suspension. It is then pending, and buffers signals. A fast reply is thus not
//! lost if it arrives before the worker has suspended.

use super::suspension::CloseReason;
use crate::ids::{AttemptIndex, ExecutionId, SignalId, SuspensionId, WaitpointId};
use crate::state::wire_enum;
use crate::time::TimestampMs;
use crate::token::{Bound, WaitpointToken};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

wire_enum!(
    /// The state of a waitpoint. Closed is final.
    WaitpointState {
        /// Made, and not part of a suspension yet; signals are kept for it.
        Pending = "pending",
        /// Part of an open suspension.
        Active = "active",
        /// Takes nothing any more.
        Closed = "closed",
    }
);

/// A place where an execution receives signals.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Waitpoint {
    /// Its identity.
    pub waitpoint_id: WaitpointId,
    /// The execution that owns the waitpoint.
    pub execution_id: ExecutionId,
    /// The attempt that made it.
    pub attempt_index: AttemptIndex,
    /// The suspension it is or was part of.
    pub suspension_id: Option<SuspensionId>,
    /// The key by which conditions refer to the waitpoint; never changes.
    pub waitpoint_key: Arc<str>,
    /// The token that senders of signals must present; never changes.
    pub token: Option<WaitpointToken>,
    /// The state of a waitpoint.
    pub state: WaitpointState,
    /// The creation time. It never changes, because the token signs it.
    pub created_at: TimestampMs,
    /// When it became part of a suspension.
    pub activated_at: Option<TimestampMs>,
    /// When a signal here satisfied the condition.
    pub satisfied_at: Option<TimestampMs>,
    /// When it was closed.
    pub closed_at: Option<TimestampMs>,
    /// When it runs out: a pending one by itself, an active one with its
    /// suspension.
    pub expires_at: Option<TimestampMs>,
    /// Why it was closed.
    pub close_reason: Option<CloseReason>,
    /// Signals that were evaluated here.
    pub signal_count: u64,
    /// Those of them that matched.
    pub matched_signal_count: u64,
    /// When the last signal came.
    pub last_signal_at: Option<TimestampMs>,
    /// Signals kept while it is pending, in the order in which they came.
    pub buffered: Vec<SignalId>,
}

/// Leads from a waitpoint's id to its execution, and keeps that id unique in the partition. Never changes.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct WaitpointOwner {
    /// The waitpoint.
    pub waitpoint_id: WaitpointId,
    /// The execution under which it is stored.
    pub execution_id: ExecutionId,
}

impl Waitpoint {
    /// Returns the record that leads to this waitpoint.
    pub const fn owner(&self) -> WaitpointOwner {
        WaitpointOwner { waitpoint_id: self.waitpoint_id, execution_id: self.execution_id }
    }

    /// Returns the values that its token signs.
    pub fn bound(&self) -> Bound<'_> {
        Bound { waitpoint_id: self.waitpoint_id, waitpoint_key: &self.waitpoint_key, created_at: self.created_at }
    }

    /// Returns true if the waitpoint accepts signals.
    pub fn is_open(&self) -> bool {
        self.state != WaitpointState::Closed
    }

    /// Returns the time at which a pending waitpoint expires. An active one ends with its suspension instead.
    pub fn due_at(&self) -> Option<TimestampMs> {
        self.expires_at.filter(|_| self.state == WaitpointState::Pending)
    }

    /// Closes it.
    pub(crate) fn close(&mut self, reason: CloseReason, now: TimestampMs) {
        self.state = WaitpointState::Closed;
        self.closed_at = Some(now);
        self.close_reason = Some(reason);
        self.buffered = Vec::new();
    }
}
