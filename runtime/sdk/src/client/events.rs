//! Delivers events as a stream, or to an application's own actor.

use super::Client;
use leasehold_actors::events::{Received, Subscription};
use leasehold_contract::{EngineResult, EventStream, Events, Subscribe};
use ractor::{ActorRef, Message};
use tokio::task::AbortHandle;

impl Client {
    /// Streams the durable event log of all partitions. It has no gaps, however slow the reader is.
    ///
    /// ```no_run
    /// # use leasehold_sdk::{Client, Notice, Subscribe};
    /// # async fn example(client: Client, saved: &mut String) -> Result<(), leasehold_contract::EngineError> {
    /// let mut events = client.events(Subscribe::after(saved.parse()?)).await?;
    /// while let Some(event) = events.next().await {
    ///     if let Notice::Completed { outcome, .. } = event?.notice {
    ///         println!("{outcome}");
    ///     }
    ///     *saved = events.cursor().to_string();
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn events(&self, args: Subscribe) -> EngineResult<EventStream> {
        EventStream::new(self.engine().subscribe_events(args).await?).await
    }
}

/// Sends everything a subscription receives to an actor, losses included,
/// until the actor or the node has ended. The actor's mailbox is not bounded:
/// one that is slower than the events must drop some itself. The handle ends
/// it before that.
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
