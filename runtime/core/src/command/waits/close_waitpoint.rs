//! `close_waitpoint`: closes a waitpoint that `create_waitpoint` made in advance, and that has expired or will not be
//! used.
//!
//! Such a waitpoint is pending until a suspension makes it active. For a wait whose worker is still sending out its
//! tokens, see `suspend/notification.rs`. For one that was set aside for another wait, see `postponed_waits.rs`.

use super::waiting::close_waitpoints;
use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::error::{ContentionKind, StateKind};
use crate::ids::{ExecutionId, WaitpointId};
use crate::record::{CloseReason, WaitKey, WaitpointState};
use crate::view::View;

/// Why a pending waitpoint is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum GiveUp {
    /// The waitpoint has expired. It stays open if its expiry time is still in the future.
    Expiry,
    /// It will not be used.
    Abandonment,
}

/// Arguments of `close_waitpoint`.
///
/// Refused with `waitpoint_not_found` (missing, or of another execution) and
/// `waitpoint_not_pending` (part of an open suspension).
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CloseWaitpoint {
    /// The execution that owns the waitpoint.
    pub execution_id: ExecutionId,
    /// The waitpoint to close.
    pub waitpoint_id: WaitpointId,
    /// The reason for giving the waitpoint up.
    pub because: GiveUp,
}

/// Answer of `close_waitpoint`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub enum CloseWaitpointOutcome {
    /// It is closed now.
    Closed,
    /// It was closed before.
    AlreadyClosed,
    /// Its time is not out.
    NotYetDue,
}

impl ExecutionRule for CloseWaitpoint {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn wait_keys(&self) -> Vec<WaitKey> {
        vec![WaitKey::Waits(self.execution_id.uuid()), WaitKey::Waitpoint(self.execution_id.uuid(), self.waitpoint_id)]
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<CloseWaitpointOutcome, Rejection> {
        let waitpoint =
            view.waitpoint(self.execution_id, self.waitpoint_id).ok_or(ContentionKind::WaitpointNotFound)?;
        let mut waits = view.waits(self.execution_id);
        match waitpoint.state {
            WaitpointState::Closed => return Ok(CloseWaitpointOutcome::AlreadyClosed),
            WaitpointState::Active => return Err(StateKind::WaitpointNotPending.into()),
            WaitpointState::Pending => {}
        }

        let reason = match self.because {
            GiveUp::Expiry if waitpoint.expires_at.is_none_or(|at| at > context.now) => {
                return Ok(CloseWaitpointOutcome::NotYetDue);
            }
            GiveUp::Expiry => CloseReason::NeverCommitted,
            GiveUp::Abandonment => CloseReason::ProactiveClose,
        };

        close_waitpoints(view, &mut waits, &[self.waitpoint_id], reason, context.now);
        view.put_waits(waits);
        Ok(CloseWaitpointOutcome::Closed)
    }
}
