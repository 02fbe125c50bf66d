//! Forwards the engine's events to an application's own ractor actor, which cannot await a subscription while it
//! handles other messages.

use leasehold_actors::{Received, Subscription};
use ractor::{ActorRef, Message};
use tokio::task::AbortHandle;

/// Forwards everything that a subscription receives to an actor, including notices of lost events. It stops when the
/// actor or the node ends, or when you abort the returned handle.
///
/// The actor's mailbox is unbounded, so an actor that is slower than the events must drop some itself.
pub fn forward_events<M: Message>(
    mut subscription: Subscription,
    actor: ActorRef<M>,
    message: impl Fn(Received) -> M + Send + 'static,
) -> AbortHandle {
    let task = tokio::spawn(async move {
        loop {
            let received = subscription.next().await;
            let closed = received == Received::Closed;
            if actor.cast(message(received)).is_err() || closed {
                return;
            }
        }
    });
    task.abort_handle()
}
