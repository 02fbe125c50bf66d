//! Creating executions and changing them from outside.

use crate::{EngineResult, ReplayAnswer};
use async_trait::async_trait;
use leasehold_core::command::{
    CancelExecution, Cancelled, ChangePriority, Changed, CreateExecution, CreateOutcome, ExpireExecution,
    ExpireOutcome, ProgressUpdated, PromoteDelayed, PromoteOutcome, ReplayExecution, SetExecutionTag, TagSet,
};
use leasehold_core::handle::Handle;
use leasehold_core::ids::ExecutionId;

/// Operations on executions that need no lease, and progress.
#[async_trait]
pub trait Executions: Send + Sync {
    /// Creates an execution, or returns the existing one with the same idempotency key or id.
    ///
    /// Refused with `idempotency_conflict` if that one is of another kind, and with `budget_not_found` or
    /// `quota_policy_not_found` if the policy names a limit that does not exist.
    async fn create_execution(&self, args: CreateExecution) -> EngineResult<CreateOutcome>;

    /// Creates up to [`BULK_MAX`] executions, and returns an outcome for each, in order.
    ///
    /// The valid items that belong to one partition are stored atomically. The items of one mailbox join it in their
    /// order, and may take several commits.
    async fn create_executions(&self, args: Vec<CreateExecution>) -> EngineResult<Vec<EngineResult<CreateOutcome>>>;

    /// As [`Executions::create_execution`], for an id that was generated for this call and so needs no read.
    #[doc(hidden)]
    async fn create_under_new_id(&self, args: CreateExecution) -> EngineResult<CreateOutcome> {
        self.create_execution(args).await
    }

    /// As [`Executions::create_executions`], for ids that were all generated for this call.
    #[doc(hidden)]
    async fn create_under_new_ids(&self, args: Vec<CreateExecution>) -> EngineResult<Vec<EngineResult<CreateOutcome>>> {
        self.create_executions(args).await
    }

    /// Cancels an execution, whatever its state.
    async fn cancel_execution(&self, args: CancelExecution) -> EngineResult<Cancelled>;

    /// Cancels under a lease.
    async fn cancel(&self, handle: &Handle, reason: String) -> EngineResult<Cancelled>;

    /// Runs a terminal execution once more, and returns warnings about its steps.
    async fn replay_execution(&self, args: ReplayExecution) -> EngineResult<ReplayAnswer>;

    /// Changes the priority of an eligible or delayed execution.
    async fn change_priority(&self, args: ChangePriority) -> EngineResult<Changed>;

    /// Reports a worker's progress. `None` leaves that part unchanged.
    async fn progress(
        &self,
        handle: &Handle,
        percent: Option<u8>,
        message: Option<String>,
    ) -> EngineResult<ProgressUpdated>;

    /// Expires an execution whose attempt timeout or deadline is due.
    async fn expire_execution(&self, args: ExpireExecution) -> EngineResult<ExpireOutcome>;

    /// Makes a delayed execution eligible when its time has come.
    async fn promote_delayed(&self, args: PromoteDelayed) -> EngineResult<PromoteOutcome>;

    /// Sets one tag.
    async fn set_execution_tag(&self, args: SetExecutionTag) -> EngineResult<TagSet>;

    /// Reads one tag; none when the execution or the tag does not exist.
    async fn get_execution_tag(&self, execution_id: ExecutionId, key: &str) -> EngineResult<Option<String>>;
}

/// The most items of one bulk create.
pub const BULK_MAX: usize = 1000;
