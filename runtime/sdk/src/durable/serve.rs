//! Runs the claimed messages of an actor, and stores their changes in one commit, the *finish*.
//!
//! The *front* is the first message in the mailbox, and the only one with a lease. Its *followers* are the next
//! messages, which the claim brings along. They join the front's batch as long as all the methods are pure, which means
//! that they touch nothing but their actor.
//!
//! A finish names the version of the state that it started from. If the stored state has changed since, the engine
//! returns the newer state, and the front runs again.

use super::batch::{Batch, size};
use super::defaults::Drawn;
use super::function::{Opened, Registered};
use super::guard::{Guard, METHOD};
use super::me::{Changes, Invocation, unstorable};
use crate::steps::{self, Cache, OnBug, Shared, StepDefaults};
use crate::worker::{Call, Coded, Middleware};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use leasehold_contract::EngineError;
use leasehold_core::backoff::FailureClass;
use leasehold_core::command::{KIND_BYTES_MAX, REASON_BYTES_MAX, fitted};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::{
    ActorSnapshot, ActorTask, FinishMessages, Follower, MessageRejection, STATE_BYTES_MAX, is_rejection,
};
use leasehold_core::time::TimestampMs;
use leasehold_fleet::{Fault, HandlerOutcome, is_breakdown};
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The time after which no further follower starts.
const BATCH_TIME: Duration = Duration::from_millis(100);

/// The changes of a method, or the outcome that the fleet reports instead.
type Ended = Result<Changes, HandlerOutcome>;

/// One message: the parts in which a front and its followers differ.
#[derive(Clone)]
struct Message {
    execution_id: ExecutionId,
    payload: Bytes,
    sent_at: Option<TimestampMs>,
}

/// One claimed message, with everything that its worker needs to run it.
pub(crate) struct Serving<'a> {
    pub context: &'a Coded,
    pub actor: &'a ActorTask,
    /// True if the actor's state is unencrypted or uses an old key, so that it should be stored again.
    pub is_stale: bool,
    pub call: Arc<Call>,
    /// The method of the front.
    pub method: &'a Registered,
    /// All methods of the worker by kind, for the followers.
    pub methods: &'a BTreeMap<Arc<str>, Registered>,
    pub middleware: &'a Middleware,
    pub journals: &'a Arc<Cache>,
    pub step_options: (StepDefaults, OnBug),
}

impl Serving<'_> {
    /// Runs and finishes the messages. A finish also completes the task, so the run then ends without returning. It
    /// returns only an outcome that the fleet must still report, such as a failure.
    pub async fn run(&self) -> HandlerOutcome {
        let mut stored = self.actor.stored.clone();
        let mut followers = self.actor.followers.as_slice();
        loop {
            match self.run_batch(stored, followers).await {
                // The state has changed since the claim, so the method runs again on the newer one. A method with
                // steps needs a new claim for that, because its journal has grown.
                Ok(Some(newer)) if !self.method.takes_steps && self.context.retake_slot() => stored = newer,
                Ok(_) => match self.context.leave().await {},
                Err(outcome) => return outcome,
            }
            // The repeat runs only the front.
            followers = &[];
        }
    }

    /// Runs messages on a state, and finishes them. If the stored state has changed meanwhile, returns that instead.
    async fn run_batch(
        &self,
        stored: ActorSnapshot,
        followers: &[Follower],
    ) -> Result<Option<ActorSnapshot>, HandlerOutcome> {
        let context = self.context;
        let clock = context.engine().clock();
        let old_bytes = size(stored.state.as_ref(), &context.codec);
        let end = clock.monotonic() + BATCH_TIME;

        // `alone` has only the front. It is the fallback if the engine refuses the whole batch.
        let front = self.run_front(&stored).await?;
        let mut alone =
            Batch::new(FinishMessages::new(context.execution_id(), context.fence(), stored.version), stored);
        // A follower has no call of its own, so it would bypass the middleware.
        alone.finish.pure = self.method.is_pure && self.middleware.is_empty();
        alone.add(front, &context.codec).map_err(unstorable)?;

        // Run followers until one cannot join, or the batch's time is up.
        let mut batch = alone.clone();
        for follower in followers {
            let has_room = alone.finish.pure && !batch.is_closed && clock.monotonic() < end;
            if !has_room || self.add_follower(follower, &mut batch).is_none() {
                break;
            }
        }

        // Use this commit to move the state to the current encryption key.
        if self.is_stale && batch.finish.version == self.actor.stored.version {
            batch.rewrite(&context.codec);
        }

        // Warn only when the state grows past half of the limit, and not on every later message.
        let bytes = size(batch.finish.state.as_ref(), &self.context.codec);
        if (old_bytes..bytes).contains(&(STATE_BYTES_MAX / 2)) {
            let ActorTask { name, key, .. } = self.actor;
            let remedy = "remove old entries, or split the state across more actors";
            tracing::warn!(actor = name, key, bytes, remedy, "an actor's state exceeds half of its size limit");
        }

        // A refusal may be the fault of a follower, which must not fail the front.
        let mut answer = context.finish_messages(&batch.finish).await;
        if batch.finish.messages.len() > 1 && answer.as_ref().is_err_and(|error| self.is_refusal(error)) {
            answer = context.finish_messages(&alone.finish).await;
        }
        match answer {
            Ok(answer) => {
                for warning in answer.warnings.iter().filter(|warning| crate::once::is_new(warning)) {
                    tracing::warn!(warning, "the engine returned a warning");
                }
                Ok(answer.stored)
            }
            Err(error) if self.is_refusal(&error) => {
                Err(unstorable(format!("the engine rejected the method's changes: {error}")))
            }
            Err(_) if context.is_lease_lost() => Ok(None),
            Err(error) => Err(steps::give_back(
                context,
                &self.call.task,
                &format!("could not store the method's changes: {error}"),
            )),
        }
    }

    /// Returns true if the engine has refused what a finish contains, as opposed to an outage or a lost lease.
    fn is_refusal(&self, error: &EngineError) -> bool {
        matches!(self.context.engine().fault(error), Fault::Content | Fault::State)
            && !(self.context.is_lease_lost() || is_breakdown(error))
    }

    /// Runs the method of the first message.
    async fn run_front(&self, stored: &ActorSnapshot) -> Ended {
        let id = self.context.execution_id();
        let message =
            Message { execution_id: id, payload: self.call.task.payload.clone(), sent_at: self.actor.sent_at };

        // A test runs a pure method twice, to expose its side effects.
        if self.middleware.reruns
            && self.method.is_pure
            && let Ok(opened) = (self.method.open)(stored, None)
            && let Err(outcome) = self.call_method(opened, message.clone()).await
        {
            return or_rejected(id, Err(outcome));
        }

        if !self.method.takes_steps
            && let Ok(opened) = (self.method.open)(stored, None)
        {
            return or_rejected(id, self.call_method(opened, message).await);
        }

        self.run_front_with_steps(stored, message).await
    }

    /// Runs a method as a workflow, under `steps::drive`, the *driver*. A method without steps also comes here if its
    /// state cannot be read, because only the driver can park the message.
    async fn run_front_with_steps(&self, stored: &ActorSnapshot, message: Message) -> Ended {
        let open = self.method.open.clone();
        let stored = stored.clone();

        // The driver returns only a `HandlerOutcome`, so the method's changes come back through a channel.
        let (reply, mut changes) = tokio::sync::oneshot::channel();
        let actor = self.actor.clone();
        let call = self.call.clone();
        let holds_key = self.method.holds_key;
        let middleware = self.middleware.clone();

        let start = move |run: Arc<Shared>| {
            run.set_holds_key(holds_key);
            // Read the state. Its generated defaults, such as a random id, come from the journal if an earlier run has
            // stored them. New ones are stored before the first step.
            let mut drawn = Drawn::new(run.defaults().as_deref());
            let opened = open(&stored, Some(&mut drawn)).and_then(|opened| {
                drawn.unstored()?.into_iter().for_each(|json| run.keep_defaults(json));
                Ok(opened)
            });
            match opened {
                Ok(opened) => call_method(opened, &actor, Arc::new(call.with_steps(run)), message, &middleware)
                    .map_ok_or_else(std::convert::identity, |changes| {
                        // The receiver outlives the run.
                        drop(reply.send(changes));
                        HandlerOutcome::Complete(None)
                    })
                    .boxed(),
                // A park keeps the message and the state until a deployment can read it.
                Err(reason) => {
                    run.misuse(format!("the state of {}/{} cannot be used: {reason}", actor.name, actor.key));
                    std::future::pending().boxed()
                }
            }
        };

        let task = self.call.task.clone();
        let (defaults, on_bug) = self.step_options.clone();
        let driven = steps::drive(self.context.clone(), task, self.journals.clone(), defaults, on_bug, Box::new(start));
        match (Box::pin(driven).await, changes.try_recv()) {
            (HandlerOutcome::Complete(_), Ok(changes)) => Ok(changes),
            (outcome, _) => Err(outcome),
        }
    }

    fn call_method(&self, opened: Opened, message: Message) -> BoxFuture<'static, Ended> {
        call_method(opened, self.actor, self.call.clone(), message, self.middleware)
    }

    /// Runs a follower and adds it to the batch. Returns `None` if it is not pure, fails or does not fit. It then runs
    /// again when it is the front, and reports any failure there.
    fn add_follower(&self, follower: &Follower, batch: &mut Batch) -> Option<()> {
        let method = self.methods.get(follower.execution_kind.as_str()).filter(|method| method.is_pure)?;
        let id = follower.execution_id;
        let message =
            Message { execution_id: id, payload: follower.payload.bytes().clone(), sent_at: follower.sent_at };
        let called = self.call_method((method.open)(&batch.stored, None).ok()?, message);
        // A pure method never waits, so one poll finishes it. A panic leaves the follower out of the batch.
        let ended = AssertUnwindSafe(called).catch_unwind().now_or_never()?.ok()?;
        batch.add(or_rejected(id, ended).ok()?, &self.context.codec).ok()
    }
}

/// Calls a method inside the middleware. If its [`Guard`] has noticed a mistake, that replaces the method's result.
fn call_method(
    opened: Opened,
    actor: &ActorTask,
    call: Arc<Call>,
    message: Message,
    middleware: &Middleware,
) -> BoxFuture<'static, Ended> {
    let namespace = call.task.namespace.clone();
    let name = actor.name.clone();
    let key = actor.key.clone();
    let guard = Arc::new(Guard { namespace, name, key, run: call.steps.clone(), failure: OnceLock::new() });

    let Message { execution_id, payload, sent_at } = message;
    let now = actor.now;
    let sent_at = sent_at.unwrap_or(now);
    let method = {
        let guard = guard.clone();
        move |payload, call| {
            METHOD.scope(guard.clone(), opened(Invocation { execution_id, now, sent_at, call, guard }, payload))
        }
    };

    let running = if middleware.is_empty() {
        method(payload, call).left_future()
    } else {
        let method = |call: Arc<Call>| method(call.task.payload.clone(), call).boxed();
        super::middleware::wrap(middleware.clone(), call.duplicate(), method).boxed().right_future()
    };
    running.map(move |ended| guard.failure.get().cloned().map_or(ended, Err)).boxed()
}

/// Turns a rejection into a part of the finish, so that a batch goes on after it.
fn or_rejected(id: ExecutionId, ended: Ended) -> Ended {
    match ended {
        Err(HandlerOutcome::Fail { reason, category, class: FailureClass::Permanent }) if is_rejection(&category) => {
            let mut changes = Changes::none(id);
            let mut rejection = MessageRejection::default();
            rejection.reason = fitted(&reason, REASON_BYTES_MAX);
            rejection.category = fitted(&category, KIND_BYTES_MAX);
            changes.message.rejected = Some(rejection);
            Ok(changes)
        }
        ended => ended,
    }
}
