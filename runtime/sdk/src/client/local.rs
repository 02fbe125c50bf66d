//! The client of an engine in the same process.

use super::codec::encode_all;
use super::draft::{Draft, FlowDraft};
use super::key_order::{KeyOrder, Position};
use super::outcome::{Created, Outcome, SubmittedFlow, created};
use super::overload::{ClockTimer, retrying};
use super::seen_limits::SeenLimits;
use super::target::{Outboxes, Target, in_order, sendable};
use super::{Flow, Submission, lost_response};
use crate::codec::Codec;
use futures::FutureExt;
use leasehold_actors::EngineHandle;
use leasehold_actors::events::Subscription;
use leasehold_backend::{Clock, Entropy};
use leasehold_contract::retry::{OVERLOAD_MAX, is_overload, resend_refused};
use leasehold_contract::{
    CreateExecution, CreateOutcome, DeliverSignal, Engine, EngineError, EngineResult, Executions, FlowNodeSpec,
    FlowSpec, Flows, SignalOutcome, SubmitFlowOutcome, Suspension,
};
use leasehold_core::command::Operation;
use leasehold_core::ids::ExecutionId;
use leasehold_macros::async_impl;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;

/// Submits tasks, messages actors and reads results on an embedded node.
///
/// Get one from `node.client()`. It is cheap to clone, so you can use it as the state of an axum router.
///
/// If another node stalls or crashes before it confirms a task, the client resends the task under the same id for up to
/// 30 seconds. You get `outcome_unknown` instead for ordered, singleton, replacing and debounced tasks, for those with
/// your own id, if retention could remove the task within a minute, and in a batch that contains one of these.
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
#[derive(Clone)]
pub struct Client {
    pub(super) target: Arc<Local>,
}

pub(super) struct Local(EngineHandle, SeenLimits, Outboxes, Codec, KeyOrder);

type Results = Vec<EngineResult<CreateOutcome>>;

impl Local {
    /// Sends creates, and retries those that are refused for overload. `turns` holds their keys.
    async fn create_all<F: Future<Output = Results>>(
        &self,
        creates: &[(CreateExecution, bool)],
        mut turns: Vec<OwnedMutexGuard<u64>>,
        send: impl Fn(Vec<(CreateExecution, bool)>) -> F,
    ) -> Results {
        // The engine keeps the order of arrival. Holding a key until the commit would cost a commit for each submit.
        let position = Position::of(&turns);
        let mut results = {
            let mut first_try = pin!(send(creates.to_vec()));
            poll_fn(|cx| {
                let polled = first_try.as_mut().poll(cx);
                if !self.3.is_set() {
                    turns.clear();
                }
                polled
            })
            .await
        };
        if !results.iter().any(|result| result.as_ref().is_err_and(is_overload)) {
            return results;
        }

        let turns = if turns.is_empty() { position.reenter().await } else { Some(turns) };
        if turns.is_some() {
            let resend = |refused| send(refused).map(Ok);
            Box::pin(resend_refused(
                &ClockTimer(self.clock()),
                OVERLOAD_MAX,
                creates,
                &mut results,
                is_overload,
                resend,
            ))
            .await;
        }
        results
    }

    async fn create_one(&self, (args, minted): (CreateExecution, bool)) -> Results {
        vec![if minted { self.0.create_new_execution(args).await } else { self.0.create_execution(args).await }]
    }

    async fn create_many(&self, creates: Vec<(CreateExecution, bool)>) -> Results {
        let count = creates.len();
        self.0.create_new_executions(creates).await.unwrap_or_else(|error| vec![Err(error); count])
    }
}

impl Client {
    /// A client of an engine.
    pub fn new(engine: EngineHandle) -> Self {
        Self::of(engine, Codec::new())
    }

    /// Sets the [codec](crate::codec) of all values. Its workers need the same.
    #[must_use]
    pub fn codec(self, codec: Codec) -> Self {
        Self::of(self.engine().clone(), codec)
    }

    fn of(engine: EngineHandle, codec: Codec) -> Self {
        Self { target: Arc::new(Local(engine, SeenLimits::default(), Outboxes::default(), codec, KeyOrder::default())) }
    }

    /// Returns the engine, which has every operation of the contract.
    pub fn engine(&self) -> &EngineHandle {
        &self.target.0
    }

    /// Sends an engine command, not an actor message, and waits until it is committed or rejected.
    #[deprecated(note = "use the methods of `client.engine()`, or for actors `client.durable` or `client.live`")]
    pub async fn ask<O: Operation>(&self, operation: O) -> EngineResult<O::Outcome> {
        self.engine().router().submit(operation).await
    }

    /// Sends an engine command, not an actor message. It runs at most once, and you do not learn its outcome.
    ///
    /// It fails with `resource_exhausted` or `partition_unavailable` if the command could not be sent.
    #[deprecated(note = "use the methods of `client.engine()`, or for actors `client.durable` or `client.live`")]
    pub async fn tell<O: Operation>(&self, operation: O) -> EngineResult<()> {
        self.engine().router().tell(operation.into_command()).await
    }

    /// Events as they become durable, from now on. A subscriber that is too slow is told how many it lost.
    ///
    /// Those of another node arrive only while it can be reached. [`Self::events`] has no gaps.
    ///
    /// # Errors
    ///
    /// `unavailable` on an engine without a node.
    pub fn subscribe(&self) -> EngineResult<Subscription> {
        self.engine().subscribe().ok_or(EngineError::Unavailable { op: "subscribe" })
    }
}

impl<T> Submission<T> {
    /// Returns the arguments for `postgres_inbox::create` or `sqlite_inbox::create`, which need sqlx 0.9 and an
    /// embedded node. Prefer [`Self::into_insert`], which needs neither.
    ///
    /// # Errors
    ///
    /// A validation error such as `invalid_input`, or `unavailable` if the builder comes from a remote client.
    pub fn into_create(mut self) -> EngineResult<CreateExecution> {
        self.draft.check_for_inbox()?;
        let engine = self.target.local().ok_or(EngineError::Unavailable { op: "into_create" })?;
        self.draft.encode_inline(&*self.target, None)?;
        let (args, _) = place(engine, self.draft)?;
        args.check()?;
        engine.env().format.in_force().require(args.first_format(), "into_create")?;
        Ok(args)
    }
}

impl Flow {
    /// The declaration it would be submitted as.
    ///
    /// # Errors
    ///
    /// The error of the first invalid argument, or `unavailable` if the builder comes from a remote client.
    /// Errors in the graph itself, such as a cycle, are reported when you submit the flow.
    pub fn into_spec(mut self) -> EngineResult<FlowSpec> {
        let id = self.draft.given_id.map(|id| id.to_string());
        for node in &mut self.draft.nodes {
            node.submission.encode_inline(&*self.target, id.as_deref())?;
        }
        declare(self.target.local().ok_or(EngineError::Unavailable { op: "into_spec" })?, self.draft)
    }
}

/// Returns the declaration of a flow, with all its ids.
fn declare(engine: &EngineHandle, flow: FlowDraft) -> EngineResult<FlowSpec> {
    let env = engine.env();
    let now = env.time.now();
    let flow_id = flow.given_id.unwrap_or_else(|| env.new_flows.place(env.entropy.ordered_uuid(now.0)).into());
    flow.finish(flow_id, env.options.partitions.of_flow(flow_id), now)
}

/// Returns the arguments with an id, and true if that was minted just now.
fn place(engine: &EngineHandle, submission: Draft) -> EngineResult<(CreateExecution, bool)> {
    let (env, minted) = (engine.env(), !submission.has_id());
    let args = submission.place(env.time.now(), &*env.entropy, &env.options.partitions, &env.new_executions)?;
    Ok((args, minted))
}

#[async_impl]
impl Target for Local {
    fn engine(&self) -> &dyn Engine {
        &self.0
    }

    fn codec(&self) -> &Codec {
        &self.3
    }

    fn clock(&self) -> &dyn Clock {
        &*self.0.env().clock
    }

    fn entropy(&self) -> &dyn Entropy {
        &*self.0.env().entropy
    }

    fn local(&self) -> Option<&EngineHandle> {
        Some(&self.0)
    }

    fn seen_limits(&self) -> &SeenLimits {
        &self.1
    }

    fn outboxes(&self) -> &Outboxes {
        &self.2
    }

    fn overload_limit(&self) -> Duration {
        OVERLOAD_MAX
    }

    async fn create(&self, mut submission: Draft) -> EngineResult<Created> {
        let turns = self.4.enter(std::slice::from_ref(&submission)).await;
        submission.encode(self, None).await?;
        let can_resend = lost_response::can_resend(&submission);
        let creates = [place(&self.0, submission)?];

        let mut replies = self.create_all(&creates, turns, |mut one| self.create_one(one.remove(0))).await;
        if can_resend {
            lost_response::resolve(&self.0, &creates, &mut replies).await;
        }
        replies.remove(0).map(created)
    }

    async fn place_in_inbox(&self, submission: Draft) -> EngineResult<(CreateExecution, u16)> {
        // Every submission fits format 6, which is the oldest that a node serves.
        Ok((place(&self.0, submission)?.0, self.0.env().options.partitions.num_flow_partitions))
    }

    async fn create_batch(&self, mut submissions: Vec<Draft>) -> Vec<EngineResult<Created>> {
        let turns = self.4.enter(&submissions).await;
        encode_all(self, &mut submissions).await;
        let can_resend = submissions.iter().all(lost_response::can_resend);
        let (commands, places) = sendable(submissions.into_iter().map(|submission| place(&self.0, submission)));

        let mut replies = self.create_all(&commands, turns, |many| self.create_many(many)).await;
        if can_resend {
            lost_response::resolve(&self.0, &commands, &mut replies).await;
        }
        in_order(places, replies.into_iter().map(|reply| reply.map(created)))
    }

    async fn submit_flow(&self, flow: FlowDraft) -> EngineResult<SubmittedFlow> {
        // A node's own id was not minted for this call.
        let minted = flow.given_id.is_none() && !flow.submissions().any(Draft::has_id);
        let spec = declare(&self.0, flow)?;
        let member = |node: &FlowNodeSpec| (node.name.clone(), node.execution.execution_id);
        let (flow_id, members) = (spec.flow_id, spec.nodes.iter().map(member).collect());
        // A large flow is stored in several commands, so a retry must look for the parts that exist.
        let is_new = AtomicBool::new(minted);
        let submit = || async {
            let spec = spec.clone();
            if is_new.swap(false, Ordering::Relaxed) {
                self.0.submit_new_flow(spec).await
            } else {
                self.0.submit_flow(spec).await
            }
        };
        let outcome = retrying(self, submit).await?;
        Ok(SubmittedFlow { flow_id, members, duplicate: matches!(outcome, SubmitFlowOutcome::AlreadySatisfied { .. }) })
    }

    async fn signal(&self, args: DeliverSignal, is_new: bool) -> EngineResult<SignalOutcome> {
        let deliver = || async {
            let args = args.clone();
            if is_new { self.0.deliver_new_signal(args).await } else { self.0.deliver_signal(args).await }
        };
        retrying(self, deliver).await
    }

    async fn outcome(&self, id: ExecutionId, max: Duration) -> EngineResult<Option<Outcome>> {
        Ok(self.0.wait_outcome(id, max).await?.map(|(public_state, result)| Outcome { public_state, result }))
    }
}

impl std::fmt::Debug for Local {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Local")
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}
