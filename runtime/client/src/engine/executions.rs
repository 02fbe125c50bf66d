//! Implements [`Executions`] over HTTP.

use super::{HttpEngine, handle_fields};
use leasehold_contract::{
    CancelExecution, Cancelled, ChangePriority, Changed, CreateExecution, CreateOutcome, EngineError, EngineResult,
    Executions, ExpireExecution, ExpireOutcome, Handle, ProgressUpdated, PromoteDelayed, PromoteOutcome, ReplayAnswer,
    ReplayExecution, SetExecutionTag, TagSet,
};
use leasehold_core::envelope::{WAITS, for_older_node};
use leasehold_core::ids::ExecutionId;
use leasehold_macros::async_impl;
use leasehold_wire::{
    CancelExecutionAnswer, CancelExecutionRequest, ChangePriorityAnswer, ChangePriorityRequest, CreateExecutionAnswer,
    CreateExecutionRequest, CreateExecutionsAnswer, CreateExecutionsRequest, CreatedItem, ExpireExecutionRequest,
    ProgressAnswer, ProgressRequest, ReplayExecutionAnswer, ReplayExecutionRequest, SetExecutionTagAnswer,
    SetExecutionTagRequest, TagAnswer,
};

#[async_impl]
impl Executions for HttpEngine {
    async fn create_execution(&self, args: CreateExecution) -> EngineResult<CreateOutcome> {
        let call = call!(create_execution).json(&CreateExecutionRequest::try_from(args)?);
        self.call::<CreateExecutionAnswer>(call).await.map(Into::into)
    }

    async fn create_executions(&self, args: Vec<CreateExecution>) -> EngineResult<Vec<EngineResult<CreateOutcome>>> {
        // An item that cannot be converted keeps its error, and is left out of the request.
        let mut executions = Vec::with_capacity(args.len());
        let sent: Vec<_> = args.into_iter().map(|item| item.try_into().map(|item| executions.push(item))).collect();
        let call = call!(create_executions).json(&CreateExecutionsRequest { executions });
        let CreateExecutionsAnswer(items) = self.call(call).await?;

        let mut outcomes = items.into_iter().map(|item| match item {
            CreatedItem::Accepted(answer) => Ok(answer.into()),
            CreatedItem::Refused { error } => Err(error.into_error("create_executions")),
        });
        let mut next = || outcomes.next().unwrap_or(Err(EngineError::OutcomeUnknown { op: "create_executions" }));
        Ok(sent.into_iter().map(|sent| sent.and_then(|()| next())).collect())
    }

    async fn cancel_execution(&self, args: CancelExecution) -> EngineResult<Cancelled> {
        let call = call!(cancel_execution, args.execution_id).json(&CancelExecutionRequest::from(args));
        self.call::<CancelExecutionAnswer>(call).await.map(Into::into)
    }

    async fn cancel(&self, handle: &Handle, reason: String) -> EngineResult<Cancelled> {
        let (id, handle) = handle_fields(handle)?;
        let request = CancelExecutionRequest { handle, reason, ..CancelExecutionRequest::default() };
        self.call::<CancelExecutionAnswer>(call!(cancel, id).json(&request)).await.map(Into::into)
    }

    async fn replay_execution(&self, args: ReplayExecution) -> EngineResult<ReplayAnswer> {
        let call = call!(replay_execution, args.execution_id).json(&ReplayExecutionRequest::from(args));
        self.call::<ReplayExecutionAnswer>(call).await.map(Into::into)
    }

    async fn change_priority(&self, args: ChangePriority) -> EngineResult<Changed> {
        let call = call!(change_priority, args.execution_id).json(&ChangePriorityRequest::from(args));
        self.call::<ChangePriorityAnswer>(call).await.map(Into::into)
    }

    async fn progress(
        &self,
        handle: &Handle,
        percent: Option<u8>,
        message: Option<String>,
    ) -> EngineResult<ProgressUpdated> {
        let (id, handle) = handle_fields(handle)?;
        let send = |cause: Option<&str>, message| {
            let request = ProgressRequest {
                handle: handle.clone(),
                percent: percent.map(Into::into),
                message,
                cause: cause.map(str::to_owned),
                ..ProgressRequest::default()
            };
            self.call::<ProgressAnswer>(call!(progress, id).json(&request))
        };

        // The prefix marks a worker's report that its codec is failing, which HTTP carries as a `cause`. An older
        // server rejects that field, and gets an ordinary message instead.
        if let Some(report) = message.as_deref().and_then(|message| message.strip_prefix(WAITS)) {
            match send(Some(ProgressRequest::CODEC_FAILING), Some(report.to_owned())).await {
                Err(error) if error.is_unknown_field("cause") => {}
                answer => return answer.map(Into::into),
            }
        }
        send(None, message.map(for_older_node)).await.map(Into::into)
    }

    async fn expire_execution(&self, args: ExpireExecution) -> EngineResult<ExpireOutcome> {
        self.call(call!(expire_execution, args.execution_id).json(&ExpireExecutionRequest::from(args))).await
    }

    async fn promote_delayed(&self, args: PromoteDelayed) -> EngineResult<PromoteOutcome> {
        self.call(call!(promote_delayed, args.execution_id)).await
    }

    async fn set_execution_tag(&self, args: SetExecutionTag) -> EngineResult<TagSet> {
        leasehold_core::tags::validate_tag_key(&args.key)?;
        let request = SetExecutionTagRequest { execution_id: None, value: args.value };
        let call = call!(set_execution_tag, args.execution_id, args.key).json(&request);
        self.call::<SetExecutionTagAnswer>(call).await.map(Into::into)
    }

    async fn get_execution_tag(&self, execution_id: ExecutionId, key: &str) -> EngineResult<Option<String>> {
        if key.is_empty() {
            return Ok(None);
        }
        let call = call!(get_execution_tag, execution_id, key).optional();
        Ok(self.call::<Option<TagAnswer>>(call).await?.map(|tag| tag.value))
    }
}
