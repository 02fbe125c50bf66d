//! Connects a client to an engine in the same process. It generates the ids of executions itself, and retries the
//! calls that a busy node refuses. In a cluster, it also retries a submit whose partition has no reachable owner.

use super::codec::encode_all;
use super::draft::{Draft, FlowDraft};
use super::key_order::{KeyOrder, Position};
use super::outcome::{Created, Outcome, SubmittedFlow, created};
use super::overload::{ClockTimer, retrying, retrying_if};
use super::target::{Outboxes, Target, in_order, sendable};
use super::{Client, Flow, lost_response};
use crate::codec::Codec;
use leasehold_actors::EngineHandle;
use leasehold_backend::{Clock, Entropy};
use leasehold_contract::retry::{OVERLOAD_MAX, is_overload, resend_refused};
use leasehold_contract::{
    CreateExecution, CreateOutcome, DeliverSignal, Engine, EngineError, EngineResult, Executions, FlowNodeSpec,
    FlowSpec, Flows, SignalOutcome, SubmitFlowOutcome, Suspension,
};
use leasehold_core::ids::{ExecutionId, Runs};
use leasehold_macros::async_impl;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;

/// The [`Target`] of an embedded client.
struct Local {
    /// The handles of live actors share it.
    engine: Arc<EngineHandle>,
    /// Keeps the sends to each mailbox in order.
    outboxes: Outboxes,
    codec: Codec,
    /// Keeps the submissions of each key in order.
    order: KeyOrder,
}

/// The arguments of a create, and true if its id was generated for this call. The engine need not look such an id up.
type Create = (CreateExecution, bool);

type Results = Vec<EngineResult<CreateOutcome>>;

/// Returns true if a submit has certainly not run, because the node was busy or the partition had no reachable owner.
fn is_unsent(error: &EngineError) -> bool {
    is_overload(error) || matches!(error.root(), EngineError::PartitionUnavailable { .. })
}

impl Local {
    fn new(engine: Arc<EngineHandle>, codec: Codec) -> Self {
        Self { engine, outboxes: Outboxes::default(), codec, order: KeyOrder::default() }
    }

    /// Returns true if a submit that has failed with this error is worth sending again.
    fn is_retried(&self, error: &EngineError) -> bool {
        is_overload(error) || (is_unsent(error) && self.engine.awaits_failovers())
    }

    /// Sends creates, and retries those that are refused for overload or during a failover.
    ///
    /// `key_guards` holds back this client's later submissions of the same keys. See [`KeyOrder`].
    async fn create_all<F: Future<Output = Results>>(
        &self,
        creates: &[Create],
        mut key_guards: Vec<OwnedMutexGuard<u64>>,
        send: impl Fn(Vec<Create>) -> F,
    ) -> Results {
        // Send the creates once. Without a codec, the keys are released after the future's first poll: the engine then
        // has the creates, and keeps their order of arrival. Holding a key until the commit would cost one commit for
        // each submit.
        let position = Position::of(&key_guards);
        let mut results = {
            let mut first_try = pin!(send(creates.to_vec()));
            poll_fn(|cx| {
                let polled = first_try.as_mut().poll(cx);
                if !self.codec.is_set() {
                    key_guards.clear();
                }
                polled
            })
            .await
        };

        // Return unless one of the errors is worth a retry.
        let Some(refusal) = results.iter().filter_map(|result| result.as_ref().err()).find(|it| self.is_retried(it))
        else {
            return results;
        };
        let refusal = refusal.clone();

        // Retry only if no later submission of these keys was sent meanwhile, because the retry could replace it.
        let key_guards = if key_guards.is_empty() { position.reenter().await } else { Some(key_guards) };
        if key_guards.is_some() {
            let waits_for_owner = self.engine.awaits_failovers();
            let is_retried = if waits_for_owner { is_unsent } else { is_overload };
            let resend = |refused| async {
                // A node that has begun to shut down rejects every submit, so the caller need not wait any longer.
                let has_stopped = waits_for_owner && !self.engine.awaits_failovers();
                if has_stopped { Err(refusal.clone()) } else { Ok(send(refused).await) }
            };
            let timer = ClockTimer(self.clock());
            Box::pin(resend_refused(&timer, OVERLOAD_MAX, creates, &mut results, is_retried, resend)).await;
        }
        results.into_iter().map(|result| result.map_err(|error| self.engine.name_unreachable_owner(error))).collect()
    }

    /// Sends one create. It returns a list, so that it can serve as the `send` of [`Self::create_all`].
    async fn create_one(&self, (args, is_new_id): Create) -> Results {
        vec![if is_new_id {
            self.engine.create_new_execution(args).await
        } else {
            self.engine.create_execution(args).await
        }]
    }

    async fn create_many(&self, creates: Vec<Create>) -> Results {
        let count = creates.len();
        self.engine.create_new_executions(creates).await.unwrap_or_else(|error| vec![Err(error); count])
    }
}

impl Client {
    /// Returns a client of an engine in this process. Applications call `node.client()`.
    pub fn embedded(engine: EngineHandle) -> Self {
        Self { target: Arc::new(Local::new(Arc::new(engine), Codec::new())) }
    }

    /// Returns the engine, or `None` for a client of a server.
    pub(crate) fn local(&self) -> Option<&Arc<EngineHandle>> {
        self.target.local()
    }
}

impl Flow {
    /// Returns the flow in the form that the engine takes, without submitting it.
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

/// Turns a draft into the arguments of a create, and generates its id unless the caller chose one. A large batch
/// has its own `runs`.
fn place(engine: &EngineHandle, submission: Draft, runs: Option<&Runs>) -> EngineResult<Create> {
    let env = engine.env();
    let is_new_id = !submission.has_id();
    let runs = runs.unwrap_or(&env.new_executions);
    let args = submission.place(env.time.now(), &*env.entropy, &env.options.partitions, runs)?;
    Ok((args, is_new_id))
}

#[async_impl]
impl Target for Local {
    fn engine(&self) -> &dyn Engine {
        &*self.engine
    }

    fn codec(&self) -> &Codec {
        &self.codec
    }

    fn with_codec(&self, codec: Codec) -> Arc<dyn Target> {
        Arc::new(Self::new(self.engine.clone(), codec))
    }

    fn clock(&self) -> &dyn Clock {
        &*self.engine.env().clock
    }

    fn entropy(&self) -> &dyn Entropy {
        &*self.engine.env().entropy
    }

    fn local(&self) -> Option<&Arc<EngineHandle>> {
        Some(&self.engine)
    }

    fn outboxes(&self) -> &Outboxes {
        &self.outboxes
    }

    fn overload_limit(&self) -> Duration {
        OVERLOAD_MAX
    }

    async fn create(&self, mut submission: Draft) -> EngineResult<Created> {
        let key_guards = self.order.enter(std::slice::from_ref(&submission)).await;
        submission.encode(self, None).await?;
        let can_resend = lost_response::can_resend(&submission);
        let creates = [place(&self.engine, submission, None)?];

        let mut replies = self.create_all(&creates, key_guards, |mut one| self.create_one(one.remove(0))).await;
        lost_response::resolve(&self.engine, &creates, &[can_resend], &mut replies).await;
        replies.remove(0).map(created)
    }

    async fn place_in_inbox(&self, submission: Draft) -> EngineResult<(CreateExecution, u16)> {
        Ok((place(&self.engine, submission, None)?.0, self.engine.env().options.partitions.num_flow_partitions))
    }

    async fn create_batch(&self, mut submissions: Vec<Draft>) -> Vec<EngineResult<Created>> {
        let key_guards = self.order.enter(&submissions).await;
        encode_all(self, &mut submissions).await;
        let can_resend: Vec<_> = submissions.iter().map(lost_response::can_resend).collect();
        let runs = self.engine.env().new_executions.for_batch(submissions.len());
        let placed = submissions.into_iter().map(|submission| place(&self.engine, submission, runs.as_ref()));
        let (commands, places) = sendable(placed);
        let can_resend: Vec<_> =
            places.iter().zip(can_resend).filter_map(|(at, can)| at.is_ok().then_some(can)).collect();

        let mut replies = self.create_all(&commands, key_guards, |many| self.create_many(many)).await;
        lost_response::resolve(&self.engine, &commands, &can_resend, &mut replies).await;
        in_order(places, replies.into_iter().map(|reply| reply.map(created)))
    }

    async fn submit_flow(&self, flow: FlowDraft) -> EngineResult<SubmittedFlow> {
        // The engine can skip its search for an earlier copy only if every id was generated for this call.
        let is_new_id = flow.given_id.is_none() && !flow.submissions().any(Draft::has_id);
        let spec = declare(&self.engine, flow)?;
        let member = |node: &FlowNodeSpec| (node.name.clone(), node.execution.execution_id);
        let flow_id = spec.flow_id;
        let members = spec.nodes.iter().map(member).collect();

        // A large flow is stored in several commands, so a retry must look for the parts that exist.
        let is_new = AtomicBool::new(is_new_id);
        let submit = || async {
            let spec = spec.clone();
            if is_new.swap(false, Ordering::Relaxed) {
                self.engine.submit_new_flow(spec).await
            } else {
                self.engine.submit_flow(spec).await
            }
        };
        let outcome = retrying_if(self, |error| self.is_retried(error), submit).await;
        let outcome = outcome.map_err(|error| self.engine.name_unreachable_owner(error))?;
        Ok(SubmittedFlow { flow_id, members, duplicate: matches!(outcome, SubmitFlowOutcome::AlreadySatisfied { .. }) })
    }

    async fn signal(&self, args: DeliverSignal, is_new: bool) -> EngineResult<SignalOutcome> {
        let deliver = || async {
            let args = args.clone();
            if is_new { self.engine.deliver_new_signal(args).await } else { self.engine.deliver_signal(args).await }
        };
        retrying(self, deliver).await
    }

    async fn outcome(&self, id: ExecutionId, max: Duration) -> EngineResult<Option<Outcome>> {
        Ok(self.engine.wait_outcome(id, max).await?.map(|(public_state, result)| Outcome { public_state, result }))
    }
}

impl std::fmt::Debug for Local {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Local")
    }
}
