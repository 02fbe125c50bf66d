//! The [`Client`] of an embedded node or a server, with the options and results of its calls.
//!
//! What differs between a node and a server is behind the private trait `Target`, which `local` and `remote` implement.
//!
//! A builder such as [`Submission`] collects its options in a `Draft`. Its methods never fail: the draft remembers the
//! first invalid argument, and awaiting the builder returns that error. Sends that must keep their order pass through
//! `outbox` (for a mailbox) or `key_order` (for a key that only one execution can hold).

mod asked;
mod budgets;
mod by_key;
mod codec;
mod draft;
mod durable;
#[cfg(feature = "engine")]
mod fleets;
mod flow;
mod follow;
mod groups;
mod insert;
mod key_order;
mod keys;
mod lanes;
#[cfg(feature = "engine")]
mod local;
#[cfg(feature = "engine")]
mod lost_response;
mod operator;
mod outbox;
mod outcome;
mod overload;
mod quotas;
#[cfg(feature = "remote")]
mod remote;
mod replay;
mod schedule;
mod schedules;
mod search;
mod sending;
mod signal;
mod steps;
mod submission;
mod target;
mod tasks;
mod warnings;

pub use crate::{DEFAULT_LANE, Hook};
pub use asked::{AskError, Asked};
pub use budgets::Budget;
pub use durable::{ActorHandle, Snapshot};
#[cfg(feature = "engine")]
pub use fleets::Fleets;
pub use flow::Flow;
pub use groups::CancelAll;
pub use insert::Insert;
pub use leasehold_core::time::{Rfc3339, TimestampMs};
pub use leasehold_core::{flow::OnSatisfied, policy, state};
pub use outcome::{Outcome, Submitted, SubmittedFlow};
pub use quotas::Quota;
#[cfg(feature = "remote")]
pub use remote::RemoteClient;
pub use replay::Replay;
pub use schedule::Schedule;
pub use schedules::ScheduleHandle;
pub use sending::Sending;
pub use signal::Signal;
pub use steps::Message;
pub use submission::Submission;
pub use tasks::{TaskError, TaskHandle};
pub(crate) use warnings::log_warnings;

use crate::codec::Codec;
use bytes::Bytes;
use leasehold_contract::{
    CancelExecution, Cancelled, CommandSource, Engine, EngineResult, ExecutionSnapshot, FenceTriple,
    check_result_not_erased,
};
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use overload::retrying;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use target::Target;

/// The namespace of submissions that name none.
pub const DEFAULT_NAMESPACE: &str = "default";

/// The default creator of a submission.
const CREATOR: &str = "client";

/// Submits tasks, messages actors and reads results, on an embedded node or on a server.
///
/// Get one from `node.client()`, or from `Client::new` with a server's address. Code that takes a `Client` works with
/// both, except that only a node has live actors and `fleets`, and only a server issues tokens for browsers.
/// It is cheap to clone, so you can use it as the state of an axum router.
///
/// ```
/// # use leasehold_sdk::{Client, TaskDef};
/// # use std::time::Duration;
/// const DOUBLE: TaskDef<u64, u64> = TaskDef::new("double");
///
/// # async fn example(client: Client) -> anyhow::Result<()> {
/// let task = client.submit_task(DOUBLE, &21).await?;
/// assert_eq!(task.result(Duration::from_secs(30)).await?, 42);
/// # Ok(())
/// # }
/// ```
///
/// If several submits share an idempotency, singleton, replacing or debounce key, a client sends them in the order in
/// which you first poll their futures.
///
/// # On an embedded node
///
/// If another node stalls or crashes before it confirms a task, the client resends the task under the same id for up to
/// 30 seconds. You get `outcome_unknown` instead for ordered, singleton, replacing and debounced tasks, for those with
/// your own id, if retention could remove the task within a minute, and in a batch that contains one of these.
///
/// # On a server
///
/// Clones share their connections, and concurrent submissions share requests. `submit_many` splits a large batch into
/// requests of at most 500 submits, or 512 KiB of payloads and policies. The options `delay` and `deadline` are
/// relative to the server's clock, so the client makes an extra request to read that clock.
///
/// Each server has 30 s to respond. After a lost response, the client repeats a submit with an idempotency key or an
/// id, a batch of such submits, a singleton, a replacement, a debounce, a flow, a message to a durable actor, and a
/// signal with an idempotency key. `is_duplicate` is then true if the first request had arrived. Any other submit
/// returns `outcome_unknown`, because a repeat could create a second execution.
///
/// If no server responds, the error code is `transport` or `outcome_unknown`. After 30 s of HTTP 429 it is
/// `resource_exhausted`, or `outcome_unknown` if an earlier try lost its response. A server of an earlier release than
/// this SDK causes `server_too_old` if it does not know a call.
///
/// If you drop the future of a submit, the client does not retry it, but a request that was already sent may still
/// create the execution. A message to an actor or a submit with an ordered key is sent even if you drop its future.
#[derive(Clone, Debug)]
pub struct Client {
    target: Arc<dyn Target>,
}

impl Client {
    /// Sets the [codec](crate::codec) of all values. Its workers need the same.
    #[must_use]
    pub fn codec(self, codec: Codec) -> Self {
        Self { target: self.target.with_codec(codec) }
    }

    /// Returns the engine, which has every operation of the contract.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// let result = client.engine().get_execution_result(id).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn engine(&self) -> &dyn Engine {
        self.target.engine()
    }

    /// Begins a submission whose payload is passed unchanged. Set its options, and then await it.
    ///
    /// Prefer [`Self::submit_task`], unless you know the kind only at run time or the payload is not JSON.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client, image: Vec<u8>) -> anyhow::Result<()> {
    /// let id = client.submit("thumbnail", image).lane("images").await?.execution_id;
    /// # Ok(())
    /// # }
    /// ```
    pub fn submit(&self, kind: impl Into<Arc<str>>, payload: impl Into<Bytes>) -> Submission {
        Submission::new(self.target.clone(), kind.into(), payload.into())
    }

    /// Acts as [`Self::submit`], with a payload that is written as JSON. If it cannot be written, awaiting the
    /// submission fails with `invalid_input`.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let id = client.submit_json("resize", &(640, 480)).retries(3).await?.execution_id;
    /// # Ok(())
    /// # }
    /// ```
    pub fn submit_json(&self, kind: impl Into<Arc<str>>, payload: &impl Serialize) -> Submission {
        match crate::json::to_vec(payload) {
            Ok(json) => self.submit(kind, json).payload_encoding("json"),
            Err(error) => {
                self.submit(kind, Bytes::new()).refuse(EngineError::invalid_input(format!("payload: {error}")))
            }
        }
    }

    /// Begins a flow, a graph of executions. Add its nodes, and then await it. `kind` names it in at most 256
    /// bytes.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// client
    ///     .flow("deploy")
    ///     .node("image", client.submit_json("build", &"4f2a"))
    ///     .node("live", client.submit_json("ship", &()))
    ///     .takes(["image"])
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn flow(&self, kind: impl Into<String>) -> Flow {
        Flow::new(self.target.clone(), kind.into())
    }

    /// Sends submissions in batches of up to 500, and returns one result for each, in order. The submissions of a
    /// batch that share a partition are committed together.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(client: Client, addresses: Vec<String>) -> anyhow::Result<()> {
    /// let mails = addresses.iter().map(|address| client.submit_task(MAIL, address).untyped());
    /// for submitted in client.submit_many(mails).await {
    ///     println!("stored as {}", submitted?.execution_id);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn submit_many(&self, submissions: impl IntoIterator<Item = Submission>) -> Vec<EngineResult<Submitted>> {
        submission::submit_many(&*self.target, submissions.into_iter().map(|submission| submission.draft)).await
    }

    /// Waits until an execution has ended, at most `max`.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # use std::time::Duration;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// let outcome = client.wait(id, Duration::from_secs(30)).await?;
    /// if outcome.is_success() {
    ///     println!("{}", outcome.json::<String>()?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `timeout` if it has not ended by then, or the last connection error if the server is still unreachable, and
    /// `execution_not_found`. If its partition has no owner, the call waits for one. An erased result is an error with
    /// the cause `result_erased`.
    pub async fn wait(&self, id: ExecutionId, max: Duration) -> EngineResult<Outcome> {
        target::wait(&*self.target, id, max).await
    }

    /// Returns a snapshot of an execution, or `None` for an unknown id.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// let exists = client.inspect(id).await?.is_some();
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns the error from the store.
    pub async fn inspect(&self, id: ExecutionId) -> EngineResult<Option<ExecutionSnapshot>> {
        retrying(&*self.target, || self.engine().describe_execution(id)).await
    }

    /// Returns the stored result, or `None`. It does not wait for the end; [`Self::wait`] does.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// if let Some(bytes) = client.result(id).await? {
    ///     std::fs::write("thumbnail.png", bytes)?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns the error from the store, or one with the cause `result_erased`.
    pub async fn result(&self, id: ExecutionId) -> EngineResult<Option<Bytes>> {
        let stored = retrying(&*self.target, || self.engine().get_execution_result(id)).await?;
        if stored.is_none() {
            retrying(&*self.target, || check_result_not_erased(self.engine(), id)).await?;
        }
        self.target.codec().open_bytes(stored).await
    }

    /// Cancels an execution that waits or runs. Its open children are cancelled, and its undos run.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// client.cancel(id, "the customer withdrew the order").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `execution_not_found`, `execution_not_active` if it has already ended in another way, or a retryable error
    /// during an outage.
    pub async fn cancel(&self, id: ExecutionId, reason: impl Into<String>) -> EngineResult<Cancelled> {
        let args = CancelExecution {
            execution_id: id,
            reason: reason.into(),
            source: CommandSource::OperatorOverride,
            fence: FenceTriple::NONE,
            if_replays: None,
        };
        retrying(&*self.target, || self.engine().cancel_execution(args.clone())).await
    }
}
