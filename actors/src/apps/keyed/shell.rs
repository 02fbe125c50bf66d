//! Runs an application's value as a ractor actor: its start hook, one message at a time, and its stop hook.

use super::letter::{Head, Letter, Receipt};
use super::parcel::Parcel;
use super::{ActorContext, HookError, KeyedActor};
use futures::FutureExt;
use futures::future::BoxFuture;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::any::Any;
use std::panic::AssertUnwindSafe;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tracing::{Instrument, Span};

tokio::task_local! {
    /// Set only while the application's code runs.
    static DELAYS_MOVE: bool;
}

/// Returns true in the handler and the hooks of a keyed actor.
pub(super) fn is_inside_actor() -> bool {
    DELAYS_MOVE.try_with(|_| ()).is_ok()
}

/// Returns true in a handler or hook that a move is waiting for.
pub(super) fn delays_move() -> bool {
    DELAYS_MOVE.try_with(|delays| *delays).unwrap_or(false)
}

fn is_departing(context: &ActorContext) -> bool {
    context.tenure.departure.stop.is_cancelled()
}

/// Runs the application's code. Returns `None` if it panics.
async fn guarded<T>(span: Span, delays_move: bool, work: impl Future<Output = T>) -> Option<T> {
    AssertUnwindSafe(DELAYS_MOVE.scope(delays_move, work)).catch_unwind().instrument(span).await.ok()
}

/// A [`KeyedActor`] without its type, so that ractor is compiled only once for all kinds.
pub(super) trait AnyActor: Send {
    fn start(&mut self) -> BoxFuture<'_, Result<(), HookError>>;
    fn receive(&mut self, message: Parcel) -> BoxFuture<'_, Parcel>;
    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>>;
}

impl<A: KeyedActor> AnyActor for A {
    fn start(&mut self) -> BoxFuture<'_, Result<(), HookError>> {
        self.on_start().boxed()
    }

    fn receive(&mut self, message: Parcel) -> BoxFuture<'_, Parcel> {
        let message = (message as Box<dyn Any + Send>).downcast().expect("the kind has converted the message");
        self.handle(*message).map(|reply| Box::new(reply) as Parcel).boxed()
    }

    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>> {
        self.on_stop().boxed()
    }
}

pub(super) type Constructor = Box<dyn Fn(ActorContext) -> Box<dyn AnyActor> + Send + Sync>;

/// The outcome of a turn.
pub(super) enum Turned {
    Replied(Receipt, Parcel),
    Panicked(Option<Receipt>),
    /// The tenure did not hold, or the message has been forwarded.
    Unstarted,
}

enum Order {
    Turn(Head, oneshot::Sender<Turned>),
    StopHook(Span, oneshot::Sender<Option<Result<(), HookError>>>),
}

/// An actor. Dropping this kills it.
pub(super) struct Running {
    actor: ActorRef<Order>,
    task: JoinHandle<()>,
}

impl Running {
    /// Runs the constructor and the start hook. Returns `None` if either panics.
    pub async fn start(construct: &Constructor, context: &ActorContext, span: Span) -> Option<Result<Self, HookError>> {
        let start = async {
            let mut value = construct(context.clone());
            value.start().await?;
            let (actor, task) = Actor::spawn(None, Shell(context.clone()), value).await?;
            Ok(Self { actor, task })
        };
        guarded(span, is_departing(context), start).await
    }

    /// Runs the first message of the mailbox. Dropping the future cancels the message, and keeps the actor.
    pub async fn turn(&self, head: &Head) -> Turned {
        let (port, turned) = oneshot::channel();
        // A dead actor drops the port.
        drop(self.actor.cast(Order::Turn(head.clone(), port)));
        turned.await.unwrap_or(Turned::Panicked(None))
    }

    pub async fn run_stop_hook(&self, span: Span) -> Result<(), HookError> {
        let (port, result) = oneshot::channel();
        drop(self.actor.cast(Order::StopHook(span, port)));
        result.await.ok().flatten().unwrap_or_else(|| Err("it panicked".into()))
    }

    /// Waits until the application's value is dropped.
    pub async fn kill(mut self) {
        self.actor.kill();
        drop((&mut self.task).await);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.actor.kill();
    }
}

struct Shell(ActorContext);

impl Shell {
    async fn turn(&self, head: Head, value: &mut dyn AnyActor) -> Turned {
        let letter = head.lock().take_if(|_| self.0.is_current());
        let Some(Letter { message, span, is_urgent, receipt }) = letter else { return Turned::Unstarted };
        match guarded(span, is_urgent || is_departing(&self.0), async { value.receive(message).await }).await {
            Some(reply) => Turned::Replied(receipt, reply),
            None => Turned::Panicked(Some(receipt)),
        }
    }
}

impl Actor for Shell {
    type Msg = Order;
    type State = Box<dyn AnyActor>;
    type Arguments = Box<dyn AnyActor>;

    async fn pre_start(&self, _: ActorRef<Order>, value: Self::Arguments) -> Result<Self::State, ActorProcessingErr> {
        Ok(value)
    }

    async fn handle(
        &self,
        _: ActorRef<Order>,
        order: Order,
        value: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        match order {
            Order::Turn(head, mut port) => tokio::select! {
                biased;
                turned = self.turn(head, &mut **value) => drop(port.send(turned)),
                () = port.closed() => {}
            },
            Order::StopHook(span, port) => {
                drop(port.send(guarded(span, is_departing(&self.0), async { value.stop().await }).await));
            }
        }
        Ok(())
    }
}
