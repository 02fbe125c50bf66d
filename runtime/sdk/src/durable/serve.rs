//! Serves the task of a message: runs its method and its pure followers, and finishes them in one commit.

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

/// The parts in which a front and its followers differ.
#[derive(Clone)]
struct Letter {
    execution_id: ExecutionId,
    payload: Bytes,
    sent_at: Option<TimestampMs>,
}

/// One claimed message, with all that its worker has for it.
pub(crate) struct Serving<'a> {
    pub context: &'a Coded,
    pub actor: &'a ActorTask,
    /// True if the actor's state is plain or has an old key.
    pub is_stale: bool,
    pub call: Arc<Call>,
    pub method: &'a Registered,
    pub methods: &'a BTreeMap<Arc<str>, Registered>,
    pub middleware: &'a Middleware,
    pub journals: &'a Arc<Cache>,
    pub step_options: (StepDefaults, OnBug),
}

impl Serving<'_> {
    /// Returns only if the message has not finished.
    pub async fn run(&self) -> HandlerOutcome {
        let (mut stored, mut followers) = (self.actor.stored.clone(), self.actor.followers.as_slice());
        loop {
            match self.round(stored, followers).await {
                // The journal of a method with steps has grown since the claim, so it needs another one.
                Ok(Some(newer)) if !self.method.takes_steps && self.context.retake_slot() => stored = newer,
                Ok(_) => match self.context.leave().await {},
                Err(outcome) => return outcome,
            }
            followers = &[];
        }
    }

    /// Runs messages on a state, and finishes them. Returns the present state if the finish is stale.
    async fn round(
        &self,
        stored: ActorSnapshot,
        followers: &[Follower],
    ) -> Result<Option<ActorSnapshot>, HandlerOutcome> {
        let (context, clock, old_bytes) =
            (self.context, self.context.engine().clock(), size(stored.state.as_ref(), &self.context.codec));
        let (end, front) = (clock.monotonic() + BATCH_TIME, self.front(&stored).await?);
        let mut alone =
            Batch::new(FinishMessages::new(context.execution_id(), context.fence(), stored.version), stored);
        // A follower has no call of its own, so it would bypass the middleware.
        alone.finish.pure = self.method.is_pure && self.middleware.is_empty();
        alone.add(front, &context.codec).map_err(unstorable)?;
        let mut batch = alone.clone();
        for follower in followers {
            let has_room = alone.finish.pure && !batch.is_closed && clock.monotonic() < end;
            if !has_room || self.follow(follower, &mut batch).is_none() {
                break;
            }
        }
        if self.is_stale && batch.finish.version == self.actor.stored.version {
            batch.rewrite(&context.codec);
        }
        let bytes = size(batch.finish.state.as_ref(), &self.context.codec);
        if (old_bytes..bytes).contains(&(STATE_BYTES_MAX / 2)) {
            let (ActorTask { name, key, .. }, remedy) =
                (self.actor, "remove old entries, or split the state across more actors");
            tracing::warn!(actor = name, key, bytes, remedy, "an actor's state exceeds half of its size limit");
        }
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

    /// Returns true if the content of a finish has caused an error.
    fn is_refusal(&self, error: &EngineError) -> bool {
        matches!(self.context.engine().fault(error), Fault::Content | Fault::State)
            && !(self.context.is_lease_lost() || is_breakdown(error) || error.code() == "unavailable")
    }

    async fn front(&self, stored: &ActorSnapshot) -> Ended {
        let id = self.context.execution_id();
        let letter = Letter { execution_id: id, payload: self.call.task.payload.clone(), sent_at: self.actor.sent_at };
        if self.middleware.reruns
            && self.method.is_pure
            && let Ok(opened) = (self.method.open)(stored, None)
            && let Err(outcome) = self.call_method(opened, letter.clone()).await
        {
            return or_rejected(id, Err(outcome));
        }
        if !self.method.takes_steps
            && let Ok(opened) = (self.method.open)(stored, None)
        {
            return or_rejected(id, self.call_method(opened, letter).await);
        }
        let (open, stored) = (self.method.open.clone(), stored.clone());
        let (port, mut changes) = tokio::sync::oneshot::channel();
        let (actor, call, holds_key) = (self.actor.clone(), self.call.clone(), self.method.holds_key);
        let middleware = self.middleware.clone();
        let start = move |run: Arc<Shared>| {
            run.set_holds_key(holds_key);
            let mut drawn = Drawn::new(run.defaults().as_deref());
            let opened = open(&stored, Some(&mut drawn)).and_then(|opened| {
                drawn.unstored()?.into_iter().for_each(|json| run.keep_defaults(json));
                Ok(opened)
            });
            match opened {
                Ok(opened) => call_method(opened, &actor, Arc::new(call.with_steps(run)), letter, &middleware)
                    .map_ok_or_else(std::convert::identity, |changes| {
                        // The receiver outlives the run.
                        drop(port.send(changes));
                        HandlerOutcome::Complete(None)
                    })
                    .boxed(),
                // A park fails nothing and resets nothing, and a deployment heals it.
                Err(reason) => {
                    run.misuse(format!("the state of {}/{} cannot be used: {reason}", actor.name, actor.key));
                    std::future::pending().boxed()
                }
            }
        };
        let (task, (defaults, on_bug)) = (self.call.task.clone(), self.step_options.clone());
        let driven = steps::drive(self.context.clone(), task, self.journals.clone(), defaults, on_bug, Box::new(start));
        match (Box::pin(driven).await, changes.try_recv()) {
            (HandlerOutcome::Complete(_), Ok(changes)) => Ok(changes),
            (outcome, _) => Err(outcome),
        }
    }

    fn call_method(&self, opened: Opened, letter: Letter) -> BoxFuture<'static, Ended> {
        call_method(opened, self.actor, self.call.clone(), letter, self.middleware)
    }

    /// Adds a follower to a batch. One that is left out runs again as a front, which reports its failure.
    fn follow(&self, follower: &Follower, batch: &mut Batch) -> Option<()> {
        let method = self.methods.get(follower.execution_kind.as_str()).filter(|method| method.is_pure)?;
        let id = follower.execution_id;
        let letter = Letter { execution_id: id, payload: follower.payload.bytes().clone(), sent_at: follower.sent_at };
        let called = self.call_method((method.open)(&batch.stored, None).ok()?, letter);
        let ended = AssertUnwindSafe(called).catch_unwind().now_or_never()?.ok()?;
        batch.add(or_rejected(id, ended).ok()?, &self.context.codec).ok()
    }
}

/// Calls a method. A mistake that its guard has noticed overrides its own end.
fn call_method(
    opened: Opened,
    actor: &ActorTask,
    call: Arc<Call>,
    letter: Letter,
    middleware: &Middleware,
) -> BoxFuture<'static, Ended> {
    // A suspension outside steps would block the mailbox unnoticed.
    call.take_waits();
    let (namespace, name, key) = (call.task.namespace.clone(), actor.name.clone(), actor.key.clone());
    let guard = Arc::new(Guard { namespace, name, key, run: call.steps.clone(), failure: OnceLock::new() });
    let Letter { execution_id, payload, sent_at } = letter;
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
            let (mut changes, mut rejection) = (Changes::none(id), MessageRejection::default());
            rejection.reason = fitted(&reason, REASON_BYTES_MAX);
            rejection.category = fitted(&category, KIND_BYTES_MAX);
            changes.message.rejected = Some(rejection);
            Ok(changes)
        }
        ended => ended,
    }
}
