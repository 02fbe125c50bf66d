//! `resume_execution`: resume a suspended execution regardless of its condition.
//!
//! This is how an operator ends a wait whose signal will not come. The same attempt then continues.

use super::waiting::{close_suspension, resume};
use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::error::StateKind;
use crate::ids::ExecutionId;
use crate::record::{CloseReason, Closed, ResumeTrigger, WaitKey};
use crate::state::PublicState;
use crate::view::View;

/// Arguments of `resume_execution`.
///
/// Refused with `execution_not_found` and `execution_not_suspended`. A retry gets the latter too.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ResumeExecution {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// The trigger that resumes the execution.
    pub trigger: ResumeTrigger,
    /// The delay before the execution may be claimed.
    pub resume_delay_ms: u64,
}

/// The response of `resume_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Resumed {
    /// Resumable, or delayed.
    pub public_state: PublicState,
}

impl ExecutionRule for ResumeExecution {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn wait_keys(&self) -> Vec<WaitKey> {
        vec![WaitKey::Waits(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Resumed, Rejection> {
        let execution = view.execution(self.execution_id)?;
        let mut waits = view.waits(self.execution_id);
        let open = waits.current.as_mut().filter(|suspension| suspension.is_open());
        open.ok_or(StateKind::ExecutionNotSuspended)?.save_resume_delay(self.resume_delay_ms);

        let closed = Closed {
            at: context.now,
            reason: CloseReason::Resumed,
            closer_signal_id: None,
            timeout_signal_id: None,
            resume_trigger: Some(self.trigger),
        };
        close_suspension(view, &mut waits, closed);
        view.put_waits(waits);
        // The empty text adds nothing to the description of the delay.
        let public_state = resume(view, &execution, self.resume_delay_ms, "", context.now);
        Ok(Resumed { public_state })
    }
}
