//! An application's own actor as a handler.

mod mailbox;
mod receipt;

use super::category;
use super::extract::Call;
use super::handler::{IntoHandler, KindHandler};
use futures::future::{BoxFuture, FutureExt};
use leasehold_actors::fleet::{HandlerContext, HandlerOutcome};
use leasehold_contract::{Engine, GiveBack, Leases, RevokeLease, Task};
use leasehold_core::backoff::FailureClass;
use leasehold_core::policy::DEFAULT_MAX_RECLAIM_COUNT;
use mailbox::Ended;
use ractor::{ActorRef, ActorStatus, Message, RpcReplyPort};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The interval at which a fleet checks whether its actor is back.
const CHECK_EVERY: Duration = Duration::from_millis(100);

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
/// queue, and the fleet is unhealthy and claims nothing until [`Self::resolving`] finds a running actor again.
///
/// The returned tasks do not count as a failed attempt or a lost worker. The fleet logs an error, and its state is
/// `Unhealthy`.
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
}

impl<M: Message + From<ActorTask>> ActorHandler<M> {
    /// Uses this one actor. If the actor can be restarted, use [`Self::resolving`] instead.
    pub fn new(actor: ActorRef<M>) -> Self {
        Self::resolving(move || Some(actor.clone()))
    }

    /// A handler that asks for its actor each time: one that is restarted by
    /// its supervisor comes back under a new reference.
    pub fn resolving(resolve: impl Fn() -> Option<ActorRef<M>> + Send + Sync + 'static) -> Self {
        Self { resolve: Arc::new(resolve) }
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
        async move {
            let context = match call.context() {
                Ok(context) => context.clone(),
                Err(rejection) => return rejection.into(),
            };

            let reclaims = call.task.lease_reclaim_count;
            let reclaims_max = context.terms().map_or(DEFAULT_MAX_RECLAIM_COUNT, |terms| terms.max_reclaim_count);
            let ended = match resolve() {
                Some(actor) => {
                    let (port, reply) = ractor::concurrency::oneshot();
                    let message = M::from(ActorTask { task: call.task, context: context.clone(), reply: port.into() });
                    let cast = || actor.cast(message).err().map(|error| Box::new(error) as _);
                    mailbox::deliver(actor.get_cell(), Box::new(cast), reply).await
                }
                None => Ended::NotReceived,
            };

            match ended {
                Ended::Replied(outcome) => return outcome,
                Ended::Failed => return died(),
                Ended::Stopped if reclaims >= reclaims_max => return died(),
                // Another message may have crashed the actor, so the task fails only if it was reclaimed before.
                Ended::ProbablyFailed if reclaims >= reclaims_max.min(1) => return died(),
                Ended::Stopped | Ended::ProbablyFailed => count_reclaim(&context).await,
                // Such a task must never run twice.
                Ended::ProbablyNotReceived if reclaims_max == 0 => return died(),
                Ended::NotReceived | Ended::ProbablyNotReceived => return_unstarted(&context).await,
            }
            match context.requeue_until(restarted(resolve).boxed()).await {}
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

/// Keeps the task's reclaim count. Otherwise two tasks that stop the actor could reset each other's count for ever.
async fn return_unstarted(context: &HandlerContext) {
    let mut args = GiveBack::new(context.execution_id(), context.fence());
    args.started = false;
    let engine: &dyn Engine = context.engine();
    if let Err(error) = context.repeat(|| engine.give_back(args.clone())).await {
        tracing::debug!(execution = %args.execution_id, %error, "could not requeue a dead actor's unstarted task");
    }
}

/// Waits until there is a running actor. A supervisor restarts it in real time, whatever the engine's clock says.
async fn restarted<M: Message>(resolve: Resolve<M>) {
    loop {
        tokio::time::sleep_until(tokio::time::Instant::now() + CHECK_EVERY).await;
        if resolve().is_some_and(|actor| actor.get_status() < ActorStatus::Draining) {
            return;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn died() -> HandlerOutcome {
    HandlerOutcome::Fail {
        reason: "the actor died, or dropped the task without reporting an outcome".to_owned(),
        category: category::ACTOR_DIED.to_owned(),
        class: FailureClass::InfraCrash,
    }
}
