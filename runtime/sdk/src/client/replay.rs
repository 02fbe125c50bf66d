//! Runs a finished execution again.

use super::CREATOR;
use super::Client;
use super::target::Target;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineResult, ReplayExecution, ReplaySteps, Replayed, find_step};
use leasehold_core::ids::ExecutionId;
use std::sync::Arc;

/// A replay that has not been sent yet; await it.
#[must_use = "a replay does nothing until it is awaited"]
#[derive(Clone, Debug)]
pub struct Replay {
    target: Arc<dyn Target>,
    args: ReplayExecution,
    from: Option<String>,
}

impl Client {
    /// Runs a finished execution again, and logs the engine's warnings.
    ///
    /// A replay does not release an execution that is on hold. A bulk replay, a flow replay and the replay of a
    /// `skipped` execution also respect a start time that is still in the future.
    ///
    /// You can replay a child alone if it is detached, or once its parent has called `restart`, been deleted, or
    /// finished and run its undos. A bulk replay rejects children that are still attached to their parent. You can
    /// replay an undo if its parent is failed, cancelled, expired or deleted.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// client.replay(id, "the mail server is back").if_replays(0).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `execution_not_found`, `execution_not_terminal`, `max_replays_exhausted`, and `unsafe_replay` if the replay
    /// could build on work that was reversed.
    pub fn replay(&self, id: ExecutionId, reason: impl Into<String>) -> Replay {
        let args = ReplayExecution { reason: Some(reason.into()), ..ReplayExecution::new(id) };
        Replay { target: self.target.clone(), args, from: None }
    }

    /// Replays an execution that has ended, from a step or a scope on. Earlier steps keep their results.
    ///
    /// A failed step runs again with the same idempotency key, and a step that had a result gets a new key. A plain
    /// replay does not repeat a finished sleep, so name the sleep here to sleep again.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// client.replay_from(id, "ship").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `invalid_input` if the journal has no such step, and the refusals of [`Self::replay`].
    pub fn replay_from(&self, id: ExecutionId, name: &str) -> Replay {
        Replay { target: self.target.clone(), args: ReplayExecution::new(id), from: Some(name.to_owned()) }
    }
}

impl Replay {
    /// Replays even if that could build on reversed work, such as shipping an order that was refunded.
    pub const fn force(mut self) -> Self {
        self.args.force = true;
        self
    }

    /// Fails with `replayed_since` unless the execution has been replayed exactly `count` times.
    pub const fn if_replays(mut self, count: u32) -> Self {
        self.args.if_replays = Some(count);
        self
    }
}

impl IntoFuture for Replay {
    type Output = EngineResult<Replayed>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        async move {
            let engine = self.target.engine();
            let args = ReplayExecution { requested_by: Some(CREATOR.to_owned()), ..self.args };
            let answer = if let Some(name) = &self.from {
                let mut steps = ReplaySteps::new(args.execution_id, find_step(engine, args.execution_id, name).await?);
                steps.requested_by = args.requested_by;
                steps.force = args.force;
                steps.if_replays = args.if_replays;
                engine.replay_steps(steps).await?
            } else {
                engine.replay_execution(args).await?
            };
            Ok(super::warnings::replayed(answer))
        }
        .boxed()
    }
}
