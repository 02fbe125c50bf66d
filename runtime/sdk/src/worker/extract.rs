//! Defines the *extractors*: the types that a handler can take as arguments, and that the worker builds for each call.
//!
//! The handler of a `TaskDef` takes its input and up to six extractors. A handler that is registered with
//! `WorkerBuilder::on` takes up to four, such as `Payload<T>` or `PayloadBytes`. Implement [`FromCall`] to add an
//! extractor.

use super::{Coded, category};
use crate::codec::Codec;
use crate::steps::Shared;
use bytes::Bytes;
#[cfg(feature = "engine")]
use leasehold_actors::apps::fleet::HandlerContext;
use leasehold_contract::{ActorTask, Task};
use leasehold_core::backoff::FailureClass;
use leasehold_fleet::HandlerOutcome;
use serde::de::DeserializeOwned;
use std::any::{Any, TypeId, type_name};
use std::collections::HashMap;
use std::ops::Deref;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Shared values by their type.
#[derive(Clone, Default)]
pub(crate) struct DataMap(HashMap<TypeId, Arc<dyn Any + Send + Sync>>);

impl DataMap {
    pub(crate) fn insert<T: Send + Sync + 'static>(&mut self, value: T) {
        self.0.insert(TypeId::of::<T>(), Arc::new(value));
    }

    pub(crate) fn contains(&self, data: DataType) -> bool {
        self.0.contains_key(&data.id)
    }

    pub(crate) fn get<T: Send + Sync + 'static>(&self) -> Option<Arc<T>> {
        self.0.get(&TypeId::of::<T>()).cloned()?.downcast().ok()
    }
}

/// The `T` of a [`Data<T>`] argument.
#[derive(Clone, Copy, Debug)]
pub struct DataType {
    id: TypeId,
    pub(crate) name: &'static str,
}

/// The kind of worker that makes a call, with its context.
#[derive(Clone)]
pub(crate) enum Origin {
    /// A fleet of the engine's own process.
    #[cfg(feature = "engine")]
    Local(HandlerContext),
    /// A worker that reaches the engine by HTTP.
    #[cfg_attr(not(feature = "remote"), allow(dead_code, reason = "only remote workers build it"))]
    Remote(leasehold_fleet::HandlerContext),
}

/// One call of a handler: its task, its lease and the worker's shared data.
pub struct Call {
    /// The task to run.
    pub task: Task,
    origin: Origin,
    /// The context of `origin`, in a type that is the same for embedded and remote workers.
    plain: leasehold_fleet::HandlerContext,
    data: Arc<DataMap>,
    pub(crate) codec: Codec,
    /// The run, if the handler takes steps.
    pub(crate) steps: Option<Arc<Shared>>,
}

impl Call {
    pub(crate) fn new(task: Task, origin: Origin, data: Arc<DataMap>, codec: Codec) -> Self {
        let plain = match &origin {
            #[cfg(feature = "engine")]
            Origin::Local(context) => context.erased(),
            Origin::Remote(context) => context.clone(),
        };
        Self { task, origin, plain, data, codec, steps: None }
    }

    /// Returns a copy of this call, which shares its run.
    pub(crate) fn duplicate(&self) -> Self {
        Self {
            steps: self.steps.clone(),
            ..Self::new(self.task.clone(), self.origin.clone(), self.data.clone(), self.codec.clone())
        }
    }

    /// Returns the same call in a run with steps.
    pub(crate) fn with_steps(&self, run: Arc<Shared>) -> Self {
        Self { steps: Some(run), ..self.duplicate() }
    }

    /// Returns the lease and the engine. [`Context`](crate::Context) lists the methods.
    ///
    /// # Errors
    ///
    /// A [`Rejection`] of the category `extractor_not_remote` in a worker that
    /// reaches its engine by HTTP.
    #[cfg(feature = "engine")]
    pub fn context(&self) -> Result<&HandlerContext, Rejection> {
        match &self.origin {
            Origin::Local(context) => Ok(context),
            Origin::Remote(_) => Err(Rejection {
                reason: "this extractor needs an embedded engine, and is not available on a RemoteWorker".to_owned(),
                category: category::EXTRACTOR_NOT_REMOTE,
                class: FailureClass::Permanent,
            }),
        }
    }

    /// Cancelled when the lease is lost or given back, or the worker stops.
    pub fn token(&self) -> &CancellationToken {
        self.plain.token()
    }

    /// Returns the context with its codec.
    pub(crate) fn erased(&self) -> Coded {
        Coded { plain: self.plain.clone(), codec: self.codec.clone() }
    }

    /// Returns the mailbox of the task, if it is a message.
    pub(crate) fn actor(&self) -> Option<&ActorTask> {
        self.plain.actor()
    }

    /// Returns true if the task came with a journal that has entries.
    pub(crate) fn has_entries(&self) -> bool {
        self.plain.steps().is_some_and(|steps| steps.length > 0)
    }
}

impl std::fmt::Debug for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call").field("execution", &self.task.claimed.execution_id).finish_non_exhaustive()
    }
}

/// Why an argument could not be made; the attempt fails with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The message that is stored as the failure's reason.
    pub reason: String,
    /// The category that the policy's `retryable_categories` match.
    pub category: &'static str,
    /// The kind of failure.
    pub class: FailureClass,
}

impl From<Rejection> for HandlerOutcome {
    fn from(rejection: Rejection) -> Self {
        let Rejection { reason, category, class } = rejection;
        Self::Fail { reason, category: category.to_owned(), class }
    }
}

/// An argument of a handler. Implement it to extract a type of your own from the [`Call`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an extractor, so a handler cannot take it here",
    note = "for a shared value, take `Data<{Self}>` and give the value to the worker with `.data(value)`",
    note = "a task has one input, its first argument; put several values into a struct"
)]
pub trait FromCall: Sized + Send {
    /// True if the argument is or holds [`Steps`](crate::Steps). The handler then starts once its journal is known.
    const TAKES_STEPS: bool = false;

    /// Makes the argument.
    ///
    /// # Errors
    ///
    /// A [`Rejection`]; the handler is not called and the attempt fails.
    fn from_call(call: &Call) -> Result<Self, Rejection>;

    /// Returns the shared value that the argument needs, which the worker checks when it starts.
    #[doc(hidden)]
    fn required_data() -> Option<DataType> {
        None
    }
}

/// The payload, read as JSON. A payload that does not decode fails the attempt
/// with `extractor_payload_decode`, and uses the task's retries. If the cause is an unknown enum variant, the task
/// instead waits for a worker with newer code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Payload<P>(pub P);

impl<P: DeserializeOwned + Send> FromCall for Payload<P> {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        decode_payload(&call.task.payload).map(Self)
    }
}

/// Reads a payload as JSON.
pub(super) fn decode_payload<P: DeserializeOwned>(payload: &[u8]) -> Result<P, Rejection> {
    crate::decoding::decode(payload).map_err(|error| Rejection {
        reason: format!("the payload is not a {}: {error}", type_name::<P>()),
        category: category::EXTRACTOR_PAYLOAD_DECODE,
        // During a deploy, the retry may reach a worker with newer code.
        class: FailureClass::Transient,
    })
}

/// Returns the reason of a failure if the input of a task or a method has an enum variant that this worker lacks.
pub(super) fn unknown_variant(outcome: &HandlerOutcome) -> Option<&str> {
    let HandlerOutcome::Fail { reason, category, .. } = outcome else { return None };

    let (subject, fault) = reason.split_once(": ")?;
    let is_input = ["the payload is not a ", "the argument is not a "].iter().any(|start| subject.starts_with(start));
    let is_variant = fault.starts_with(crate::decoding::UNKNOWN_VARIANT);
    (category == category::EXTRACTOR_PAYLOAD_DECODE && is_input && is_variant).then_some(reason)
}

/// The payload as bytes, without JSON decoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PayloadBytes(pub Bytes);

impl FromCall for PayloadBytes {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Ok(Self(call.task.payload.clone()))
    }
}

/// A value the worker was given with `data`.
///
/// If a handler of `task` needs a value that is missing, the worker does not start. For a handler of `on`, the worker
/// logs a warning, and each attempt fails with `extractor_missing_state`.
///
/// ```
/// # use leasehold_sdk::{Data, TaskDef, WorkerBuilder};
/// const QUOTE: TaskDef<u64, u64> = TaskDef::new("quote");
///
/// struct Prices {
///     cents_each: u64,
/// }
///
/// async fn quote(count: u64, prices: Data<Prices>) -> u64 {
///     count * prices.cents_each
/// }
///
/// # async fn example(worker: WorkerBuilder) -> anyhow::Result<()> {
/// worker.data(Prices { cents_each: 250 }).task(QUOTE, quote).start().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Data<T>(pub Arc<T>);

impl<T> Clone for Data<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Deref for Data<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Send + Sync + 'static> FromCall for Data<T> {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        call.data.get().map(Self).ok_or_else(|| Rejection {
            reason: format!("the worker has no Data<{}>; add it with `.data(value)`", type_name::<T>()),
            category: category::EXTRACTOR_MISSING_STATE,
            // Another worker, or this one after its next release, has it.
            class: FailureClass::Transient,
        })
    }

    fn required_data() -> Option<DataType> {
        Some(DataType { id: TypeId::of::<T>(), name: type_name::<T>() })
    }
}

/// The task: ids, lane, kind, tags, counts.
///
/// ```
/// # use leasehold_sdk::TaskInfo;
/// async fn mail(address: String, task: TaskInfo) {
///     println!("task {} mails {address} after {} retries", task.claimed.execution_id, task.retry_count);
/// }
/// ```
#[derive(Clone, Debug)]
pub struct TaskInfo(pub Task);

impl Deref for TaskInfo {
    type Target = Task;

    fn deref(&self) -> &Task {
        &self.0
    }
}

impl FromCall for TaskInfo {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Ok(Self(call.task.clone()))
    }
}

/// The token that is cancelled when the lease is lost or the worker drains.
///
/// A timeout cancels the token immediately. A handler that uses `Cancel` or `context.token()` might stop halfway. So if
/// a shutdown cancels such a handler, neither its result nor that of its running step is stored. An interrupted
/// `transact` step is rolled back.
///
/// ```
/// # use leasehold_sdk::Cancel;
/// # async fn download(_: &str) -> anyhow::Result<u64> { Ok(0) }
/// async fn import(url: String, cancel: Cancel) -> anyhow::Result<u64> {
///     tokio::select! {
///         size = download(&url) => size,
///         () = cancel.cancelled() => anyhow::bail!("interrupted"), // after a shutdown, the task runs again
///     }
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Cancel(pub CancellationToken);

impl Deref for Cancel {
    type Target = CancellationToken;

    fn deref(&self) -> &CancellationToken {
        &self.0
    }
}

impl FromCall for Cancel {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Ok(Self(call.token().clone()))
    }
}
