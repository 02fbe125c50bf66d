//! Uses an application's own ractor actor as a handler.
//!
//! Each task is sent to the actor with a reply port. If the actor ends without replying, [`mailbox`] finds out how it
//! ended and whether it had received the task. That decides whether the attempt fails, the task is reclaimed as from a
//! lost worker, or it returns to its queue at no cost.

mod mailbox;
mod receipt;

use super::category;
use super::extract::Call;
use super::handler::{IntoHandler, KindHandler};
use crate::steps;
use futures::future::{BoxFuture, FutureExt};
use leasehold_actors::apps::fleet::{HandlerContext, HandlerOutcome};
use leasehold_contract::{Engine, GiveBack, Leases, RevokeLease, Task};
use leasehold_core::backoff::FailureClass;
use leasehold_core::policy::DEFAULT_MAX_RECLAIM_COUNT;
use mailbox::Ended;
use ractor::{ActorRef, ActorStatus, Message, RpcReplyPort};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// The interval at which a task checks whether its actor is back.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// The time for which a reclaimed task waits for its actor's restart.
const RESTART_WAIT: Duration = Duration::from_secs(10);

/// Returns the current reference of the actor, if it exists.
type Resolve<M> = Arc<dyn Fn() -> Option<ActorRef<M>> + Send + Sync>;

/// The message that the actor receives for every execution.
#[derive(Debug)]
pub struct ActorTask {
    /// The task to run.
    pub task: Task,
    /// The task's lease and cancellation token. [`Context`](crate::Context) lists its methods.
    pub context: HandlerContext,
    /// The port for the outcome. Dropping it fails the attempt, unless the actor is stopped within a second.
    pub reply: RpcReplyPort<HandlerOutcome>,
}

/// Sends tasks to your own ractor actor, and waits for its replies.
///
/// If the actor panics or returns an error, the attempts that it was working on fail with `actor_died`. If it is
/// stopped or killed, they are reclaimed as from a lost worker. Tasks that were still in its mailbox return to their
/// queue, which counts as neither a failed attempt nor a lost worker.
///
/// Until [`Self::resolving`] finds a running actor again, the worker declines the actor's tasks, and logs one error.
/// Each task is offered again within five seconds, also to other workers. Tasks of other kinds keep running.
///
/// If your program uses a `log` logger without a `tracing` subscriber, `ActorHandler` cannot tell running tasks from
/// those still in the mailbox. It then treats a crash of the actor as a lost worker: the oldest task without a reply is
/// reclaimed, or fails if it has been reclaimed before.
///
/// ```
/// # use leasehold_sdk::{ActorHandler, ActorTask};
/// // A supervisor restarts the actor under the same name.
/// let handler = ActorHandler::<ActorTask>::resolving(|| ractor::ActorRef::where_is("greeter".to_owned()));
/// ```
pub struct ActorHandler<M> {
    resolve: Resolve<M>,
    /// True if the last task found no running actor.
    is_missing: Arc<AtomicBool>,
}

impl<M: Message + From<ActorTask>> ActorHandler<M> {
    /// Uses this one actor. If the actor can be restarted, use [`Self::resolving`] instead.
    pub fn new(actor: ActorRef<M>) -> Self {
        Self::resolving(move || Some(actor.clone()))
    }

    /// A handler that asks for its actor each time: one that is restarted by
    /// its supervisor comes back under a new reference.
    pub fn resolving(resolve: impl Fn() -> Option<ActorRef<M>> + Send + Sync + 'static) -> Self {
        Self { resolve: Arc::new(resolve), is_missing: Arc::default() }
    }
}

/// Marks actors among the forms of handlers.
#[derive(Debug)]
pub struct ViaActor;

impl<M: Message + From<ActorTask>> IntoHandler<ViaActor> for ActorHandler<M> {
    fn into_handler(self) -> Arc<dyn KindHandler> {
        Arc::new(self)
    }
}

impl<M: Message + From<ActorTask>> KindHandler for ActorHandler<M> {
    fn call(&self, call: Call) -> BoxFuture<'static, HandlerOutcome> {
        let resolve = self.resolve.clone();
        let is_missing = self.is_missing.clone();
        async move {
            let context = match call.context() {
                Ok(context) => context.clone(),
                Err(rejection) => return rejection.into(),
            };

            let reclaims = call.task.lease_reclaim_count;
            let reclaims_max = context.terms().map_or(DEFAULT_MAX_RECLAIM_COUNT, |terms| terms.max_reclaim_count);

            // Declining resets the reclaim count, so a task that keeps stopping its actor would never fail.
            let patience = if reclaims > 0 { RESTART_WAIT } else { Duration::ZERO };
            let actor = running_within(&resolve, patience).await;
            let was_missing = is_missing.swap(actor.is_none(), Ordering::Relaxed);
            let Some(actor) = actor else { return decline(&call, was_missing).await };

            let (port, reply) = ractor::concurrency::oneshot();
            let message = M::from(ActorTask { task: call.task, context: context.clone(), reply: port.into() });
            let cast = || actor.cast(message).err().map(|error| Box::new(error) as _);
            let ended = mailbox::deliver(actor.get_cell(), Box::new(cast), reply).await;

            match ended {
                Ended::Replied(outcome) => return outcome,
                Ended::Failed => return died(),
                Ended::Stopped if reclaims >= reclaims_max => return died(),
                // The engine counts how often a task was reclaimed from a lost worker, and `reclaims_max` limits that.
                // Another message may have crashed the actor, so the task fails only if it was reclaimed before.
                Ended::ProbablyFailed if reclaims >= reclaims_max.min(1) => return died(),
                Ended::Stopped | Ended::ProbablyFailed => count_reclaim(&context).await,
                // A task that allows no reclaim must never run twice, and this one may have started.
                Ended::ProbablyNotReceived if reclaims_max == 0 => return died(),
                Ended::NotReceived | Ended::ProbablyNotReceived => return_unstarted(&context).await,
            }
            match context.leave().await {}
        }
        .boxed()
    }
}

/// Ends the lease as a crash would. The count is stored, so it also bounds a task that goes from worker to worker.
async fn count_reclaim(context: &HandlerContext) {
    let args = RevokeLease {
        execution_id: context.execution_id(),
        expected_lease_id: Some(context.fence().lease_id),
        worker_instance_id: None,
        reason: category::ACTOR_DIED.to_owned(),
    };
    if let Err(error) = context.repeat(|| context.engine().revoke_lease(args.clone())).await {
        tracing::debug!(execution = %args.execution_id, %error, "could not revoke the lease of a dead actor's task");
    }
}

/// Requeues a task that the actor never received. It keeps its reclaim count, because two tasks that stop the actor
/// could otherwise reset each other's count for ever.
async fn return_unstarted(context: &HandlerContext) {
    let mut args = GiveBack::new(context.execution_id(), context.fence());
    args.started = false;
    let engine: &dyn Engine = context.engine();
    if let Err(error) = context.repeat(|| engine.give_back(args.clone())).await {
        tracing::debug!(execution = %args.execution_id, %error, "could not requeue a dead actor's unstarted task");
    }
}

/// Waits for a running actor. A supervisor restarts it in real time, whatever the engine's clock says.
async fn running_within<M: Message>(resolve: &Resolve<M>, patience: Duration) -> Option<ActorRef<M>> {
    let deadline = Instant::now() + patience;
    loop {
        let actor = resolve().filter(|actor| actor.get_status() < ActorStatus::Draining);
        if actor.is_some() || Instant::now() >= deadline {
            return actor;
        }
        tokio::time::sleep_until(Instant::now() + CHECK_EVERY).await;
    }
}

/// Leaves a task whose actor is not running to a later claim or to another worker. `was_missing` is true if the
/// previous task found no actor either, so that the error is logged only once.
async fn decline(call: &Call, was_missing: bool) -> HandlerOutcome {
    if !was_missing {
        tracing::error!(
            kind = &*call.task.execution_kind,
            "the actor for this task kind is not running, so its tasks wait; restart the actor, and register it with \
             ActorHandler::resolving"
        );
    }

    let context = call.erased();
    match context.decline(None).await {
        Ok(_) => match context.leave().await {},
        Err(error) => steps::give_back(&context, &call.task, &format!("its actor is not running ({error})")),
    }
}

/// Returns the failure of an attempt whose actor has died.
fn died() -> HandlerOutcome {
    HandlerOutcome::Fail {
        reason: "the actor died, or dropped the task without reporting an outcome".to_owned(),
        category: category::ACTOR_DIED.to_owned(),
        class: FailureClass::InfraCrash,
    }
}
