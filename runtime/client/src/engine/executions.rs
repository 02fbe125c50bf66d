//! Sends the operations of `Executions` whose requests need hand-written code. `table.rs` generates the others.

use super::{HttpEngine, handle_fields};
use leasehold_contract::{
    CancelExecution, Cancelled, CreateExecution, CreateOutcome, EngineError, EngineResult, Handle, ProgressUpdated,
    PromoteDelayed, PromoteOutcome,
};
use leasehold_core::envelope::WAITS;
use leasehold_core::ids::ExecutionId;
use leasehold_wire::{
    CancelExecutionAnswer, CancelExecutionRequest, CreateExecutionAnswer, CreateExecutionRequest,
    CreateExecutionsAnswer, CreateExecutionsRequest, CreatedItem, ProgressAnswer, ProgressRequest, TagAnswer,
};

pub(super) async fn create_execution(engine: &HttpEngine, args: CreateExecution) -> EngineResult<CreateOutcome> {
    let call = call!(create_execution).json(&CreateExecutionRequest::try_from(args)?);
    engine.call::<CreateExecutionAnswer>(call).await.map(Into::into)
}

pub(super) async fn create_executions(
    engine: &HttpEngine,
    args: Vec<CreateExecution>,
) -> EngineResult<Vec<EngineResult<CreateOutcome>>> {
    // An item that cannot be converted keeps its error, and is left out of the request.
    let mut executions = Vec::with_capacity(args.len());
    let sent: Vec<_> = args.into_iter().map(|item| item.try_into().map(|item| executions.push(item))).collect();
    let call = call!(create_executions).json(&CreateExecutionsRequest { executions });
    let CreateExecutionsAnswer(items) = engine.call(call).await?;

    let mut outcomes = items.into_iter().map(|item| match item {
        CreatedItem::Accepted(answer) => Ok(answer.into()),
        CreatedItem::Refused { error } => Err(error.into_error("create_executions")),
    });
    let mut next = || outcomes.next().unwrap_or(Err(EngineError::OutcomeUnknown { op: "create_executions" }));
    Ok(sent.into_iter().map(|sent| sent.and_then(|()| next())).collect())
}

pub(super) async fn cancel_execution(engine: &HttpEngine, args: CancelExecution) -> EngineResult<Cancelled> {
    let call = call!(cancel_execution, args.execution_id).json(&CancelExecutionRequest::from(args));
    engine.call::<CancelExecutionAnswer>(call).await.map(Into::into)
}

pub(super) async fn cancel(engine: &HttpEngine, handle: &Handle, reason: String) -> EngineResult<Cancelled> {
    let (id, handle) = handle_fields(handle)?;
    let request = CancelExecutionRequest { handle, reason, ..CancelExecutionRequest::default() };
    engine.call::<CancelExecutionAnswer>(call!(cancel, id).json(&request)).await.map(Into::into)
}

pub(super) async fn progress(
    engine: &HttpEngine,
    handle: &Handle,
    percent: Option<u8>,
    message: Option<String>,
) -> EngineResult<ProgressUpdated> {
    let (id, handle) = handle_fields(handle)?;

    // A message that begins with `WAITS` is not progress: the worker reports that its payload codec is failing. Over
    // HTTP, that prefix is replaced by the field `cause`.
    let report = message.as_deref().and_then(|message| message.strip_prefix(WAITS)).map(str::to_owned);
    let request = ProgressRequest {
        handle,
        percent: percent.map(Into::into),
        cause: report.is_some().then(|| ProgressRequest::CODEC_FAILING.to_owned()),
        message: report.or(message),
        ..ProgressRequest::default()
    };
    engine.call::<ProgressAnswer>(call!(progress, id).json(&request)).await.map(Into::into)
}

pub(super) async fn promote_delayed(engine: &HttpEngine, args: PromoteDelayed) -> EngineResult<PromoteOutcome> {
    engine.call(call!(promote_delayed, args.execution_id)).await
}

pub(super) async fn get_execution_tag(
    engine: &HttpEngine,
    execution_id: ExecutionId,
    key: &str,
) -> EngineResult<Option<String>> {
    if key.is_empty() {
        return Ok(None);
    }
    let call = call!(get_execution_tag, execution_id, key).optional();
    Ok(engine.call::<Option<TagAnswer>>(call).await?.map(|tag| tag.value))
}

/// Sends an ordinary create, because a server does not rely on a client's promise that an id is new.
pub(super) async fn create_under_new_id(engine: &HttpEngine, args: CreateExecution) -> EngineResult<CreateOutcome> {
    create_execution(engine, args).await
}

pub(super) async fn create_under_new_ids(
    engine: &HttpEngine,
    args: Vec<CreateExecution>,
) -> EngineResult<Vec<EngineResult<CreateOutcome>>> {
    create_executions(engine, args).await
}
