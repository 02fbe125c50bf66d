//! Implements `send_to_actor`, which stores a batch of messages and waits for the outcomes of the asks among them.
//!
//! Each message is an execution. Once it is stored, its item in the response must not be an error, or the sender would
//! send it again. So if the outcome is late or cannot be read, the item only identifies the message.

use super::order::create_in_order;
use crate::engine::EngineHandle;
use crate::services::executions::reads::in_record;
use futures::future::join_all;
use leasehold_backend::Clock;
use leasehold_contract::{
    ActorMessage, Binary, ChildRequest, CreateExecution, CreateOutcome, EngineError, EngineResult, JsonText,
    MailboxAddress, MailboxPolicy, OnFailure, Operator, Reads, SEND_ITEMS_MAX, SEND_WAIT_MS_MAX, SendToActor,
    SentMessage, SentToActor,
};
use leasehold_core::command::Sender;
use leasehold_core::erasure::result_erased;
use leasehold_core::error::ValidationKind;
use leasehold_core::record::Execution;
use leasehold_core::state::PublicState;
use serde_json::{Map, Value, json};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const OP: &str = "send_to_actor";

pub(crate) async fn send_to_actor(engine: &EngineHandle, args: SendToActor) -> EngineResult<SentToActor> {
    let address = MailboxPolicy::actor(&args.name, &args.key).address(&args.address()?.namespace)?;
    if args.items.len() > SEND_ITEMS_MAX {
        let detail = format!(
            "items: at most {SEND_ITEMS_MAX} are allowed, but got {}; send the rest after this call returns",
            args.items.len()
        );
        return Err(EngineError::invalid_input(detail));
    }

    super::live::check_send(engine, &address).await?;

    let began = engine.env.clock.monotonic();
    let mut keys = args.items.iter().map(|item| item.key.as_ref().unwrap_or(&args.key));
    let has_several_keys = keys.next().is_some_and(|first| keys.any(|key| key != first));
    let asks: Vec<_> = args.items.iter().map(|item| item.ask).collect();

    // Keep a copy of each request, to compare it with the stored message if it is a duplicate.
    let creates: Vec<_> = args.items.into_iter().map(|item| Ok((create(engine, &address, item)?, true))).collect();
    let requests: Vec<_> =
        creates.iter().map(|create| create.as_ref().ok().map(|(create, _)| create.clone())).collect();
    let outcomes = create_in_order(engine, creates).await;

    // If all messages failed with the same temporary error, such as a partition move, fail the whole call. Clients then
    // retry it automatically.
    if let Some(first @ Err(error)) = outcomes.first()
        && error.is_retryable()
        && outcomes.iter().all(|outcome| outcome == first)
    {
        return Err(error.clone());
    }

    let most = Duration::from_millis(args.wait_ms.unwrap_or(0).min(SEND_WAIT_MS_MAX));
    let wait = &Wait { most, began, has_several_keys, first_end: CancellationToken::new() };
    let answers = outcomes.into_iter().zip(requests).zip(asks);
    let answers = answers.map(|((outcome, request), is_ask)| answer(engine, outcome, request, is_ask.then_some(wait)));
    Ok(join_all(answers).await.into_iter().collect())
}

/// The wait for outcomes, which all asks of one call share.
struct Wait {
    /// The caller's time limit.
    most: Duration,
    /// The monotonic time at which the call started.
    began: Duration,
    has_several_keys: bool,
    /// Cancelled when the first ask finishes.
    first_end: CancellationToken,
}

impl Wait {
    /// Returns when the call should respond without the remaining outcomes.
    ///
    /// With several actors, a slow one must not hold back the others' results. So once the first ask has finished, the
    /// rest get only as long again as it took.
    async fn over(&self, clock: &dyn Clock) {
        let after_first = async {
            self.first_end.cancelled().await;
            clock.sleep(clock.monotonic().saturating_sub(self.began)).await;
        };
        tokio::select! {
            biased;
            () = clock.sleep(self.most) => {}
            () = after_first, if self.has_several_keys => {}
        }
    }
}

/// Converts a message to the execution that represents it.
fn create(engine: &EngineHandle, address: &MailboxAddress, item: ActorMessage) -> EngineResult<CreateExecution> {
    if item.method.is_empty() {
        return Err(EngineError::invalid_input("method: must not be empty; name a method of the actor"));
    }

    let invalid = |detail: String| EngineError::validation(ValidationKind::InvalidPolicyJson, detail);
    let policy = item.policy.map(|policy| serde_json::from_slice::<Map<_, _>>(policy.bytes())).transpose();
    let mut policy = policy.map_err(|error| invalid(format!("policy: {error}")))?.unwrap_or_default();
    let mut mailbox = MailboxPolicy::actor(&address.name, item.key.as_ref().unwrap_or(&address.key));
    mailbox.on_failure = item.on_failure;
    if policy.insert("mailbox".to_owned(), json!(mailbox)).is_some_and(|given| !given.is_null()) {
        return Err(invalid(
            "mailbox: not allowed in a message's policy; remove it, and set `on_failure` next to the policy".to_owned(),
        ));
    }

    let mut request = ChildRequest::new(format!("{}.{}", address.name, item.method));
    request.policy = JsonText::new(Value::Object(policy).to_string());
    request.payload = item.payload;
    request.lane_id = item.lane_id;
    request.priority = item.priority;
    request.tags = item.tags;
    request.execution_deadline_at = item.execution_deadline_at;
    let env = &engine.env;
    let on_failure = if item.ask { OnFailure::Skip } else { OnFailure::Pause };
    let sender = Sender::Client(&address.namespace);
    let uuid = env.entropy.ordered_uuid(env.time.now().0);
    let create = CreateExecution::requested(&request, sender, on_failure, uuid, &env.options.partitions)?;
    Ok(CreateExecution { idempotency_key: item.idempotency_key.map(Into::into), ..create })
}

/// Describes a stored message. `wait` is set for an ask.
async fn answer(
    engine: &EngineHandle,
    outcome: EngineResult<CreateOutcome>,
    request: Option<CreateExecution>,
    wait: Option<&Wait>,
) -> EngineResult<SentMessage> {
    let mut sent = match outcome? {
        CreateOutcome::Created { execution_id, public_state } => SentMessage::new(execution_id, Some(public_state)),
        CreateOutcome::Duplicate { execution_id } => SentMessage::new(execution_id, None),
    };
    sent.duplicate = sent.public_state.is_none();
    if let Some(request) = request.filter(|_| sent.duplicate) {
        sent.differs = match engine.compare_execution(sent.execution_id, &request).await {
            Ok(parts) => parts.into_iter().map(str::to_owned).collect(),
            // An idempotency key can outlive its message.
            Err(error) if matches!(error.root(), EngineError::NotFound { .. }) => Vec::new(),
            // Nothing new is stored, so the sender may repeat.
            Err(error) => return Err(error),
        };
    }

    // An error here would make the sender believe that the message is lost.
    if let Err(error) = add_state(engine, &mut sent, wait).await {
        tracing::debug!(
            execution = %sent.execution_id,
            %error,
            "the message was sent, but its outcome could not be read"
        );
    }
    Ok(sent)
}

/// Adds the message's current state to the response. For an ask, it first waits, and also adds the outcome.
async fn add_state(engine: &EngineHandle, sent: &mut SentMessage, wait: Option<&Wait>) -> EngineResult<()> {
    let mut found = None;
    if let Some(wait) = wait.filter(|wait| !wait.most.is_zero()) {
        tokio::select! {
            biased;
            ended = engine.router.watch(sent.execution_id) => {
                found = Some(ended?);
                wait.first_end.cancel();
            }
            () = wait.over(engine.env.clock.as_ref()) => {}
        }
    }

    if found.is_none() && sent.duplicate {
        found = engine.find(OP, sent.execution_id).await?;
    }
    let Some(execution) = found else { return Ok(()) };
    if wait.is_some() {
        add_outcome(engine, sent, &execution).await?;
    }
    sent.public_state = Some(execution.vector().public_state());
    Ok(())
}

async fn add_outcome(engine: &EngineHandle, sent: &mut SentMessage, execution: &Execution) -> EngineResult<()> {
    match execution.vector().public_state() {
        // The response then has no state, so the client requests the result and learns about the erasure.
        PublicState::Completed if execution.is_erased() => return Err(result_erased(execution.id)),
        PublicState::Completed => {
            let bytes = match execution.result.as_ref().map(in_record) {
                None => return Ok(()),
                Some(Some(bytes)) => bytes,
                Some(None) => {
                    engine.get_execution_result(execution.id).await?.ok_or_else(EngineError::execution_not_found)?
                }
            };
            sent.result = JsonText::new(bytes.clone());
            sent.result_base64 = sent.result.is_none().then(|| Binary::new(bytes));
        }
        PublicState::Cancelled => sent.reason.clone_from(&execution.cancellation_reason),
        PublicState::Expired => sent.reason.clone_from(&execution.failure_reason),
        PublicState::Failed => {
            sent.reason.clone_from(&execution.failure_reason);
            sent.category =
                execution.attempt.as_ref().and_then(|attempt| attempt.failure_category.as_deref()).map(str::to_owned);
        }
        _ => {}
    }
    Ok(())
}
