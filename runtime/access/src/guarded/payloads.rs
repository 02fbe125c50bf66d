//! Removes payloads, results and other user data from the responses to a caller without the scope `payloads`.
//!
//! Such a caller may still see the state and the progress of work, so these operations are filtered instead of denied.

use super::Checked;
use leasehold_contract::{
    ApprovalPage, DeleteSchedule, EngineResult, GetSchedule, ListApprovals, ListSteps, ScheduleAnswer, StepPage,
    SuspensionView,
};
use leasehold_core::ids::ExecutionId;
use leasehold_operations::Scope;

impl Checked {
    /// Returns true if user data must be left out of the responses.
    pub(super) fn redacts(&self) -> bool {
        !self.caller.has(Scope::Payloads)
    }

    pub(super) async fn list_steps(&self, args: ListSteps) -> EngineResult<StepPage> {
        let mut page = self.engine().list_steps(args).await?;
        if self.redacts() {
            for entry in &mut page.items {
                entry.value = None;
                entry.value_base64 = None;
                if let Some(undo) = &mut entry.undo {
                    undo.payload = None;
                    undo.input_payload = None;
                }
            }
        }
        Ok(page)
    }

    pub(super) async fn read_suspension(&self, id: ExecutionId) -> EngineResult<Option<SuspensionView>> {
        let mut view = self.engine().read_suspension(id).await?;
        if let Some(view) = view.as_mut().filter(|_| self.redacts()) {
            view.continuation_metadata_pointer = None;
            for keyed in &mut view.signals {
                keyed.signal.payload = None;
            }
        }
        Ok(view)
    }

    /// Removes the work that a schedule submits, which contains payloads, unless the caller may read them.
    pub(super) fn shown_schedule(&self, mut answer: ScheduleAnswer) -> ScheduleAnswer {
        if self.redacts() {
            answer.execution = None;
            answer.flow = None;
        }
        answer
    }

    pub(super) async fn get_schedule(&self, args: GetSchedule) -> EngineResult<ScheduleAnswer> {
        Ok(self.shown_schedule(self.engine().get_schedule(args).await?))
    }

    pub(super) async fn delete_schedule(&self, args: DeleteSchedule) -> EngineResult<ScheduleAnswer> {
        Ok(self.shown_schedule(self.engine().delete_schedule(args).await?))
    }

    pub(super) async fn list_approvals(&self, args: ListApprovals) -> EngineResult<ApprovalPage> {
        let mut page = self.engine().list_approvals(args).await?;
        for approval in page.items.iter_mut().filter(|_| self.redacts()) {
            approval.subject = None;
        }
        Ok(page)
    }
}
