//! An application's own actor as a handler.

mod mailbox;

use super::category;
use super::extract::Call;
use super::handler::{IntoHandler, KindHandler};
use futures::future::{BoxFuture, FutureExt};
use leasehold_actors::fleet::{HandlerContext, HandlerOutcome};
use leasehold_contract::Task;
use leasehold_core::backoff::FailureClass;
use leasehold_core::ids::ExecutionId;
use mailbox::Ended;
use ractor::{ActorRef, ActorStatus, Message, RpcReplyPort};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The interval at which a fleet checks whether its actor is back.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// The number of stops that a handler remembers.
const STOPS_MAX: usize = 1024;

type Resolve<M> = Arc<dyn Fn() -> Option<ActorRef<M>> + Send + Sync>;

/// The message that the actor receives for every execution.
#[derive(Debug)]
pub struct ActorTask {
    /// The task to run.
    pub task: Task,
    /// Under which lease. The actor looks at its token, or hands it on.
    pub context: HandlerContext,
    /// The port for the outcome. Dropping it fails the attempt at once.
    pub reply: RpcReplyPort<HandlerOutcome>,
}

/// Sends tasks to your own ractor actor, and waits for its replies.
///
/// When the actor dies, the attempts that it was working on fail with `actor_died`. The tasks behind them return to
/// their queue and use no retry. The fleet is then unhealthy and claims nothing, until [`Self::resolving`] finds a
/// running actor again. If you stop the actor between two tasks, all tasks in its mailbox return to their queue.
///
/// ```
/// # use leasehold_sdk::{ActorHandler, ActorTask};
/// // A supervisor restarts the actor under the same name.
/// let handler = ActorHandler::<ActorTask>::resolving(|| ractor::ActorRef::where_is("greeter".to_owned()));
/// ```
pub struct ActorHandler<M> {
    resolve: Resolve<M>,
    stops: Arc<Stops>,
}

impl<M: Message + From<ActorTask>> ActorHandler<M> {
    /// Uses this one actor. If the actor can be restarted, use [`Self::resolving`] instead.
    pub fn new(actor: ActorRef<M>) -> Self {
        Self::resolving(move || Some(actor.clone()))
    }

    /// A handler that asks for its actor each time: one that is restarted by
    /// its supervisor comes back under a new reference.
    pub fn resolving(resolve: impl Fn() -> Option<ActorRef<M>> + Send + Sync + 'static) -> Self {
        Self { resolve: Arc::new(resolve), stops: Arc::default() }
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
        let stops = self.stops.clone();
        async move {
            let context = match call.context() {
                Ok(context) => context.clone(),
                Err(rejection) => return rejection.into(),
            };

            let ended = match resolve() {
                Some(actor) => {
                    let task = |reply| M::from(ActorTask { task: call.task, context: context.clone(), reply });
                    mailbox::deliver(
                        actor.get_cell(),
                        Box::new(|reply| actor.cast(task(reply)).err().map(|error| Box::new(error) as _)),
                    )
                    .await
                }
                None => Ended::Undelivered,
            };
            match ended {
                Ended::Replied(outcome) => outcome,
                Ended::Dropped => died("its actor died or let go of it"),
                Ended::Stopped if stops.is_repeat(context.execution_id()) => {
                    died("its actor stopped twice without replying")
                }
                Ended::Stopped | Ended::Undelivered => match context.requeue_until(restarted(resolve).boxed()).await {},
            }
        }
        .boxed()
    }
}

/// The first unanswered task at each recent stop of the actor. A task that is there twice probably causes the stops.
#[derive(Default)]
struct Stops(Mutex<VecDeque<ExecutionId>>);

impl Stops {
    /// Records a stop. Returns true if an earlier one had the same task.
    fn is_repeat(&self, task: ExecutionId) -> bool {
        let mut tasks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_repeat = tasks.contains(&task);
        tasks.push_front(task);
        tasks.truncate(STOPS_MAX);
        is_repeat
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

fn died(reason: &str) -> HandlerOutcome {
    HandlerOutcome::Fail {
        reason: reason.to_owned(),
        category: category::ACTOR_DIED.to_owned(),
        class: FailureClass::InfraCrash,
    }
}
