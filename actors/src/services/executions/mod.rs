//! Creates executions and applies changes from callers that hold no lease.

mod fields;
mod operator;
pub(crate) mod reads;
pub(crate) mod reasons;
pub(crate) mod replays;
pub(crate) mod views;

use crate::engine::EngineHandle;
use crate::services::actors::order::create_in_order;
use crate::services::limits::known::LimitCheck;
use leasehold_contract::{BULK_MAX, EngineResult, Executions, Handle, ReplayAnswer};
use leasehold_core::command::{
    CancelExecution, Cancelled, ChangePriority, Changed, CommandSource, CreateExecution, CreateOutcome,
    ExpireExecution, ExpireOutcome, Minted, ProgressUpdated, PromoteDelayed, PromoteOutcome, ReplayExecution,
    SetExecutionTag, TagSet, UpdateProgress,
};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_macros::async_impl;
use tracing::instrument;

const CREATE_EXECUTIONS: &str = leasehold_operations::named("create_executions").name;

#[async_impl]
impl Executions for EngineHandle {
    async fn create_execution(&self, args: CreateExecution) -> EngineResult<CreateOutcome> {
        LimitCheck::new(self).require(&args).await?;
        self.submit(args.execution_id, args).await
    }

    async fn create_executions(&self, args: Vec<CreateExecution>) -> EngineResult<Vec<EngineResult<CreateOutcome>>> {
        // The caller chose the ids, so each may exist already.
        self.create_new_executions(args.into_iter().map(|args| (args, false)).collect()).await
    }

    async fn create_under_new_id(&self, args: CreateExecution) -> EngineResult<CreateOutcome> {
        self.create_new_execution(args).await
    }

    async fn create_under_new_ids(&self, args: Vec<CreateExecution>) -> EngineResult<Vec<EngineResult<CreateOutcome>>> {
        self.create_new_executions(args.into_iter().map(|args| (args, true)).collect()).await
    }

    async fn cancel_execution(&self, args: CancelExecution) -> EngineResult<Cancelled> {
        self.submit(args.execution_id, args).await
    }

    async fn cancel(&self, handle: &Handle, reason: String) -> EngineResult<Cancelled> {
        let held = self.open(handle)?;
        self.cancel_execution(CancelExecution {
            execution_id: held.execution_id,
            reason,
            source: CommandSource::Custom("worker".to_owned()),
            fence: held.fence().into(),
            if_replays: None,
        })
        .await
    }

    async fn replay_execution(&self, args: ReplayExecution) -> EngineResult<ReplayAnswer> {
        replays::replay_execution(self, args).await
    }

    async fn change_priority(&self, args: ChangePriority) -> EngineResult<Changed> {
        self.submit(args.execution_id, args).await
    }

    async fn progress(
        &self,
        handle: &Handle,
        percent: Option<u8>,
        message: Option<String>,
    ) -> EngineResult<ProgressUpdated> {
        let held = self.open(handle)?;
        let update = UpdateProgress { execution_id: held.execution_id, fence: held.fence().into(), percent, message };
        self.submit(held.execution_id, update).await
    }

    async fn expire_execution(&self, args: ExpireExecution) -> EngineResult<ExpireOutcome> {
        if args.execution_id.partition() >= self.partition_count() {
            return Ok(ExpireOutcome::NotFoundCleaned);
        }
        self.submit(args.execution_id, args).await
    }

    async fn promote_delayed(&self, args: PromoteDelayed) -> EngineResult<PromoteOutcome> {
        if args.execution_id.partition() >= self.partition_count() {
            return Ok(PromoteOutcome::NotFoundCleaned);
        }
        self.submit(args.execution_id, args).await
    }

    async fn set_execution_tag(&self, args: SetExecutionTag) -> EngineResult<TagSet> {
        self.submit(args.execution_id, args).await
    }

    #[instrument(level = "debug", skip_all, fields(%execution_id))]
    async fn get_execution_tag(&self, execution_id: ExecutionId, key: &str) -> EngineResult<Option<String>> {
        let execution = self.find("get_execution_tag", execution_id).await?;
        Ok(execution.and_then(|execution| execution.tags.get(key).cloned()))
    }
}

impl EngineHandle {
    /// Runs [`Executions::create_execution`] for an id that was generated for this call, which saves a read.
    pub async fn create_new_execution(&self, args: CreateExecution) -> EngineResult<CreateOutcome> {
        LimitCheck::new(self).require(&args).await?;
        self.submit(args.execution_id, Minted(args)).await
    }

    /// Runs [`Executions::create_executions`]. True beside an item means that its id was generated for this call.
    #[instrument(name = "engine", level = "debug", skip_all, fields(op = CREATE_EXECUTIONS, count = args.len()))]
    pub async fn create_new_executions(
        &self,
        args: Vec<(CreateExecution, bool)>,
    ) -> EngineResult<Vec<EngineResult<CreateOutcome>>> {
        if args.len() > BULK_MAX {
            return Err(EngineError::invalid_input(format!(
                "one call can create at most {BULK_MAX} executions, but got {}; split the batch",
                args.len()
            )));
        }
        Ok(create_in_order(self, args.into_iter().map(Ok).collect()).await)
    }
}
