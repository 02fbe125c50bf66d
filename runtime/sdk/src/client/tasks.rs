//! Submits typed tasks, and waits for their output.

use super::Client;
use super::asked::{decode, describe_failure, explain_delay, read_failure};
use super::target::{self, Target};
use super::{Submission, Submitted};
use crate::TaskDef;
use bytes::Bytes;
use leasehold_contract::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::REJECTED;
use leasehold_core::state::PublicState;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Formatter};
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

impl Client {
    /// Begins a submission with the task's default options. Set further options, and then await it.
    ///
    /// You get a [`TaskHandle`] as soon as the task is stored. [`TaskDef`] has an example.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let task = client.submit_task(MAIL, &"ann@example.com".into()).idempotency_key("welcome:ann").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn submit_task<I: Serialize, O>(&self, task: TaskDef<I, O>, input: &I) -> Submission<TaskHandle<O>> {
        self.submit_json(task.kind(), input).with_defaults(&task.definition).returning(TaskHandle::new)
    }

    /// Returns the handle of a task that was submitted earlier. It sends no request, so the id is not checked.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, TaskDef};
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # use std::time::Duration;
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// client.task_handle(MAIL, id).result(Duration::from_secs(30)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn task_handle<I, O>(&self, _task: TaskDef<I, O>, id: ExecutionId) -> TaskHandle<O> {
        TaskHandle::new(self.target.clone(), Submitted { execution_id: id, duplicate: false })
    }
}

/// A submitted task whose output is `O`. Dropping the handle does not cancel the task.
///
/// ```no_run
/// # use leasehold_sdk::{Client, TaskDef, TaskError};
/// # use std::time::Duration;
/// const DOUBLE: TaskDef<u64, u64> = TaskDef::new("double");
///
/// # async fn example(client: Client) -> Result<(), TaskError> {
/// let task = client.submit_task(DOUBLE, &21).await?;
/// println!("submitted {}", task.id());
/// assert_eq!(task.result(Duration::from_secs(5)).await?, 42);
/// # Ok(())
/// # }
/// ```
pub struct TaskHandle<O> {
    target: Arc<dyn Target>,
    submitted: Submitted,
    output: PhantomData<fn() -> O>,
}

impl<O> TaskHandle<O> {
    fn new(target: Arc<dyn Target>, submitted: Submitted) -> Self {
        Self { target, submitted, output: PhantomData }
    }

    /// Returns the id of the execution, for a client's `cancel`, `follow` or `task_handle`.
    pub const fn id(&self) -> ExecutionId {
        self.submitted.execution_id
    }

    /// Returns true if the submission found an existing execution with the same key or id.
    pub const fn is_duplicate(&self) -> bool {
        self.submitted.duplicate
    }

    /// Waits at most `max` for the task to end, and returns its output.
    ///
    /// # Errors
    ///
    /// [`TaskError::Failed`] has the reason if the task did not complete. A timeout cancels nothing.
    pub async fn result(&self, max: Duration) -> Result<O, TaskError>
    where
        O: DeserializeOwned,
    {
        let result = wait_for_result(&*self.target, self.id(), max).await?;
        Ok(decode(self.id(), result.as_deref())?)
    }
}

impl<O> Clone for TaskHandle<O> {
    fn clone(&self) -> Self {
        Self::new(self.target.clone(), self.submitted)
    }
}

impl<O> fmt::Debug for TaskHandle<O> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TaskHandle").field(&self.id()).finish()
    }
}

/// Waits for a task to end, and returns its result, or reads why it has failed or is still waiting.
async fn wait_for_result(
    target: &dyn Target,
    execution_id: ExecutionId,
    max: Duration,
) -> Result<Option<Bytes>, TaskError> {
    let state = match target::wait(target, execution_id, max).await {
        Ok(outcome) if outcome.is_success() => return Ok(outcome.result),
        Ok(outcome) => outcome.public_state,
        Err(EngineError::Timeout { .. }) => {
            return Err(TaskError::Timeout { execution_id, cause: explain_delay(target, execution_id).await });
        }
        // The wait has retried until `max`. A retryable error would invite the caller to submit the task again.
        Err(error) if error.is_retryable() => {
            return Err(TaskError::Timeout { execution_id, cause: error.to_string() });
        }
        Err(error) => return Err(error.into()),
    };

    let (reason, category) = describe_failure(target, state, read_failure(target, execution_id).await).await;
    // An ordered task's permanent error is stored with this prefix, which only the engine needs.
    let category = category.trim_start_matches(REJECTED).to_owned();
    Err(TaskError::Failed { execution_id, state, reason, category })
}

/// The reason why [`TaskHandle::result`] has no output.
///
/// ```
/// # use leasehold_sdk::{TaskError, TaskHandle};
/// # async fn example(task: TaskHandle<String>) -> Result<(), TaskError> {
/// match task.result(std::time::Duration::from_secs(5)).await {
///     Ok(receipt) => println!("paid: {receipt}"),
///     Err(TaskError::Failed { reason, .. }) => println!("not paid: {reason}"),
///     Err(TaskError::Timeout { .. }) => println!("still running"),
///     Err(error) => return Err(error),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TaskError {
    /// The task failed, expired, was cancelled or was skipped.
    #[non_exhaustive]
    #[error("task {execution_id} ended as {state}: {reason}")]
    Failed {
        /// The task's execution.
        execution_id: ExecutionId,
        /// The state in which it ended.
        state: PublicState,
        /// The message of the handler's last error, or the reason for the cancellation or expiry.
        reason: String,
        /// The category of the handler's last error, or else the name of the state.
        category: String,
    },
    /// The wait timed out. The task is still stored and may complete, so wait again instead of submitting it again.
    #[non_exhaustive]
    #[error("task {execution_id} has no result yet: {cause}")]
    Timeout {
        /// The task's execution.
        execution_id: ExecutionId,
        /// The reason why the task is waiting, or why the engine could not be reached.
        cause: String,
    },
    /// The engine refused the request, or the result was erased or could not be decoded.
    #[error(transparent)]
    Engine(#[from] EngineError),
}
