//! Waits for the result of a message to a durable actor.
//!
//! The errors must tell the caller whether the message may still run. Once it is stored, a failure to read its result
//! is therefore reported as a timeout, and never as a refusal that would invite sending it again.

use super::target::{self, Target};
use leasehold_contract::{
    EngineError, EngineResult, ExplainExecution, Feed, FollowExecution, FollowItem, RefusalCause, SentMessage,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use leasehold_core::mailbox::{REJECTED, is_rejection};
use leasehold_core::state::PublicState;
use serde::de::DeserializeOwned;
use std::fmt::{self, Formatter};
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// The longest that a timeout waits for its explanation.
const EXPLAIN_TIME: Duration = Duration::from_secs(2);

/// Ends the message of an error that a repeated call has returned.
const REPEAT_NOTE: &str =
    " (this is the stored error of an earlier call with this idempotency key; use a new key to retry)";

/// The reason why an ask has no result.
///
/// ```
/// # use leasehold_sdk::{ActorHandle, AskError, DurableActor, Method};
/// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
/// # impl DurableActor for Cart { const NAME: &str = "cart"; }
/// # const ADD: Method<Cart, String, usize> = Method::new("add");
/// # async fn example(cart: ActorHandle<Cart>) -> anyhow::Result<()> {
/// match cart.ask(ADD, "tea".into()).await {
///     Ok(count) => println!("{count} items"),
///     Err(AskError::Rejected { reason, .. }) => println!("the cart refused the item: {reason}"),
///     Err(other) => return Err(other.into()),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AskError {
    /// The method has returned a permanent error, or met a `deadlock`. The state is unchanged.
    #[non_exhaustive]
    #[error("the actor rejected the message: {reason}{}", if *is_repeat { REPEAT_NOTE } else { "" })]
    Rejected {
        /// The message.
        execution_id: ExecutionId,
        /// The text of the error.
        reason: String,
        /// The category of the error.
        category: String,
        /// True if an earlier call had the caller's idempotency key, and this is its stored error.
        is_repeat: bool,
    },
    /// The message has failed otherwise, has expired or was cancelled. The state is unchanged.
    #[non_exhaustive]
    #[error("{execution_id} ended as {state}: {reason}{}", if *is_repeat { REPEAT_NOTE } else { "" })]
    Failed {
        /// The message.
        execution_id: ExecutionId,
        /// The state in which it has ended.
        state: PublicState,
        /// The cause.
        reason: String,
        /// The category of a failure, or else the name of the state.
        category: String,
        /// True if an earlier call had the caller's idempotency key, and this is its stored error.
        is_repeat: bool,
    },
    /// The message is stored and may still run. A client's `wait` and `cancel` take its id.
    #[non_exhaustive]
    #[error("timed out waiting for message {execution_id}, which has not been cancelled: {cause}")]
    Timeout {
        /// The message.
        execution_id: ExecutionId,
        /// The reason why it waits, or why its end could not be read.
        cause: String,
    },
    /// The engine has refused the message, or the result was erased or has another type.
    #[error(transparent)]
    Engine(#[from] EngineError),
}

/// The reason and the category of a failure as the engine has them. The reason may be encrypted.
pub(super) struct StoredFailure {
    reason: Option<String>,
    category: Option<String>,
}

/// The engine's response to one message that the client has sent.
pub(super) struct Sent {
    pub message: SentMessage,
    /// True if an earlier message had the idempotency key that the caller chose. A key that the client has generated
    /// does not count.
    pub is_repeat: bool,
}

/// A stored message whose method returns `O`.
pub struct Asked<O> {
    target: Arc<dyn Target>,
    sent: Sent,
    result: PhantomData<fn() -> O>,
}

impl<O> Asked<O> {
    pub(super) fn new(target: Arc<dyn Target>, sent: Sent) -> Self {
        Self { target, sent, result: PhantomData }
    }

    /// Returns the id of the message's execution.
    pub const fn id(&self) -> ExecutionId {
        self.sent.message.execution_id
    }

    /// Returns true if an earlier message has its idempotency key.
    pub const fn is_duplicate(&self) -> bool {
        self.sent.message.duplicate
    }

    /// Yields the pieces of output (*frames*) that the method streams, and then its outcome. A
    /// [`Transcript`](crate::Transcript) folds them into text.
    pub async fn follow(&self) -> EngineResult<Feed<FollowItem>> {
        let feed = self.target.engine().follow_execution(FollowExecution::new(self.id())).await?;
        Ok(self.target.codec().open_feed(feed))
    }

    /// Waits for its result, at most `max`.
    pub async fn result(&self, max: Duration) -> Result<O, AskError>
    where
        O: DeserializeOwned,
    {
        let json = result(&*self.target, &self.sent, max).await?;
        Ok(decode(self.id(), json.as_deref())?)
    }
}

impl<O> fmt::Debug for Asked<O> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Asked").field(&self.id()).finish()
    }
}

/// Returns the result of a message. It waits only if the response to the send did not already include the outcome.
async fn result(target: &dyn Target, sent: &Sent, max: Duration) -> Result<Option<bytes::Bytes>, AskError> {
    let &Sent { message: ref sent, is_repeat } = sent;
    let execution_id = sent.execution_id;
    let (state, stored) = match sent.public_state {
        Some(PublicState::Completed) => {
            let stored = sent.result.as_ref().map(|json| json.bytes().clone());

            // The message has run, so a failure to decode its result must not look like a refusal.
            let unread = |error: EngineError| AskError::Timeout { execution_id, cause: error.to_string() };
            return target.codec().open_bytes(stored).await.map_err(unread);
        }
        Some(state @ (PublicState::Failed | PublicState::Expired | PublicState::Cancelled)) => {
            (state, Ok(StoredFailure { reason: sent.reason.clone(), category: sent.category.clone() }))
        }
        _ => match target::wait(target, execution_id, max).await {
            Ok(outcome) if outcome.is_success() => return Ok(outcome.result),
            Ok(outcome) => (outcome.public_state, read_failure(target, execution_id).await),
            Err(EngineError::Timeout { .. }) => {
                return Err(AskError::Timeout { execution_id, cause: explain_delay(target, execution_id).await });
            }
            Err(error @ EngineError::NotFound { .. }) => return Err(error.into()),
            Err(error) if error.refusal_cause() == Some(RefusalCause::ResultErased) => return Err(error.into()),
            // The caller must not take this for a refusal, and send the message again.
            Err(error) => return Err(AskError::Timeout { execution_id, cause: error.to_string() }),
        },
    };

    let (reason, category) = describe_failure(target, state, stored).await;
    Err(if is_rejection(&category) {
        let category = category.trim_start_matches(REJECTED).to_owned();
        AskError::Rejected { execution_id, reason, category, is_repeat }
    } else {
        AskError::Failed { execution_id, state, reason, category, is_repeat }
    })
}

/// Decodes the result of a completed execution. The error says that the execution itself has succeeded.
pub(super) fn decode<O: DeserializeOwned>(id: ExecutionId, result: Option<&[u8]>) -> EngineResult<O> {
    crate::results::decode(result).map_err(|error| {
        let expected = std::any::type_name::<O>();
        EngineError::invalid_input(format!("{id} has completed, but its result is not a {expected}: {error}"))
    })
}

/// Returns the decrypted reason and the category of a failure. Without a category, it uses the name of the state.
pub(super) async fn describe_failure(
    target: &dyn Target,
    state: PublicState,
    stored: EngineResult<StoredFailure>,
) -> (String, String) {
    let StoredFailure { mut reason, category } = stored.unwrap_or_else(|error| StoredFailure {
        reason: Some(format!("could not read the failure reason: {error}")),
        category: None,
    });
    let category = category.filter(|_| state == PublicState::Failed).unwrap_or_else(|| state.to_string());
    target.codec().open_reason(&mut reason).await;
    (reason.unwrap_or_default(), category)
}

/// Reads the reason and the category of an execution that has ended without success.
pub(super) async fn read_failure(target: &dyn Target, id: ExecutionId) -> EngineResult<StoredFailure> {
    let Some(status) = target.engine().read_execution_status(id).await? else {
        return Ok(StoredFailure { reason: None, category: None });
    };

    // List only the current attempt, by starting after the one before it.
    let before = status.info.current_attempt_index.0.checked_sub(1).map(AttemptIndex);
    let last = target.engine().list_attempts(id, before, 1).await?.attempts.pop();
    let reason = status.cancellation_reason.or(status.failure_reason).or(status.reason);
    Ok(StoredFailure { reason, category: last.and_then(|attempt| attempt.failure_category) })
}

/// Returns why an execution has not ended yet, for the text of a timeout.
pub(super) async fn explain_delay(target: &dyn Target, id: ExecutionId) -> String {
    let explained = tokio::select! {
        biased;
        explained = target.engine().explain_execution(ExplainExecution::new(id)) => explained,
        () = target.clock().sleep(EXPLAIN_TIME) => return "the server is not responding".to_owned(),
    };
    match explained {
        Ok(found) => found.blockers.first().map_or(found.summary, |first| format!("{}: {}", first.cause, first.detail)),
        Err(error) => format!("could not read the cause of the delay: {error}"),
    }
}
