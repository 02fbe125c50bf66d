//! Feeds the mailbox of one key to its actor, starts that actor, and replaces it after a panic.

use super::Target;
use crate::apps::keyed::ActorContext;
use crate::apps::keyed::kind::{Delivery, Kind, Letter};
use crate::apps::keyed::shell::{Running, Turned};
use crate::apps::tenure::LOOK_EVERY;
use crate::engine::EngineHandle;
use crate::supervision::Role;
use leasehold_contract::EngineError;
use leasehold_core::error::BugKind;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

/// The time that a running message gets after its epoch has ended.
const GRACE: Duration = Duration::from_secs(5);

/// The supervisor of one key in one epoch.
struct Supervisor {
    engine: EngineHandle,
    kind: Arc<Kind>,
    context: ActorContext,
    _seat: OwnedSemaphorePermit,
}

/// Starts the supervisor of a new mailbox.
pub(super) fn start(
    engine: &EngineHandle,
    kind: &Arc<Kind>,
    context: ActorContext,
    seat: OwnedSemaphorePermit,
    queue: mpsc::Receiver<Letter>,
) {
    let supervisor = Supervisor { engine: engine.clone(), kind: kind.clone(), context, _seat: seat };
    engine.env.tasks.spawn(Role::KeyedActor, supervisor.run(Letters(queue)));
}

/// The waiting messages of one key.
struct Letters(mpsc::Receiver<Letter>);

impl Drop for Letters {
    /// The caller of an ask may find the next owner. A tell ends with this node.
    fn drop(&mut self) {
        self.0.close();
        while let Ok(Letter { message, port, .. }) = self.0.try_recv() {
            drop(port.map(|port| port.send(Ok(Delivery::Returned(message)))));
        }
    }
}

impl Supervisor {
    /// Runs until the key is idle, the epoch ends or the node stops.
    async fn run(self, mut letters: Letters) {
        tokio::select! {
            biased;
            () = self.engine.node.stopped.cancelled() => {}
            () = self.serve(&mut letters.0) => {}
        }
    }

    async fn serve(&self, queue: &mut mpsc::Receiver<Letter>) {
        let (clock, mut actor) = (&self.engine.env.clock, None::<Running>);
        let unstarted = loop {
            let letter = tokio::select! {
                biased;
                () = self.context.superseded() => break None,
                Some(letter) = queue.recv() => Some(letter),
                () = async { clock.sleep(self.kind.options.idle).await } => None,
            };
            let Some(letter) = letter else {
                if let Some(actor) = actor.take() {
                    actor.stop().await;
                }
                // A sender queues its letter before it is dropped, so the count is read first.
                let is_needed = || queue.sender_strong_count() > 1 || !queue.is_empty();
                if self.kind.retire(&self.context.key, &self.context.tenure, is_needed) {
                    return;
                }
                continue;
            };
            let mut turn = pin!(self.turn(&mut actor, letter));
            let ended = tokio::select! {
                biased;
                unstarted = &mut turn => Some(unstarted),
                () = self.context.superseded() => None,
            };
            match ended {
                Some(None) => {}
                Some(unstarted) => break unstarted,
                None => {
                    let finish = async {
                        tokio::select! {
                            biased;
                            unstarted = turn => unstarted,
                            () = clock.sleep(GRACE) => None,
                        }
                    };
                    break futures::future::join(finish, self.empty(None, queue)).await.0;
                }
            }
        };
        drop(actor);
        self.empty(unstarted, queue).await;
    }

    /// Runs one message and answers its caller. Returns it if the epoch ends before its start.
    async fn turn(&self, actor: &mut Option<Running>, letter: Letter) -> Option<Letter> {
        let Letter { mut message, port, permit } = letter;
        let outcome = loop {
            if port.as_ref().is_some_and(oneshot::Sender::is_closed) {
                return None;
            }
            if !self.context.is_current() {
                // A late heartbeat may still extend the lease.
                tokio::select! {
                    biased;
                    () = self.context.superseded() => return Some(Letter { message, port, permit }),
                    () = self.engine.env.clock.sleep(LOOK_EVERY) => continue,
                }
            }
            if actor.is_none() {
                *actor = (self.kind.spawn)(self.context.clone()).await;
            }
            let turned = match actor {
                Some(actor) => actor.turn(message).await,
                None => None,
            };
            match turned {
                Some(Turned::Replied(reply)) => break Ok(Delivery::Done(Some(reply))),
                Some(Turned::Unstarted(returned)) => message = returned,
                None => break Err(self.panicked(actor.take()).await),
            }
        };
        drop(permit);
        drop(port.map(|port| port.send(outcome)));
        None
    }

    async fn panicked(&self, actor: Option<Running>) -> EngineError {
        let (kind, key) = (&*self.kind.name, self.context.key());
        tracing::error!(kind, key, "a keyed actor has panicked; its next message starts a new one");
        if let Some(actor) = actor {
            actor.stop().await;
        }
        let cause = format!("the application's actor {kind:?} of the key {key:?} has panicked");
        self.engine.env.tree.fail(Role::KeyedActor, Some(self.context.tenure.partition), &cause);
        EngineError::bug(BugKind::Panic, cause)
    }

    /// Closes the mailbox. Returns asks to their callers, and sends tells to the next epoch in their order.
    async fn empty(&self, mut first: Option<Letter>, queue: &mut mpsc::Receiver<Letter>) {
        self.kind.retire(&self.context.key, &self.context.tenure, || false);
        queue.close();
        let mut tells = Vec::new();
        loop {
            let letter = if first.is_some() { first.take() } else { queue.recv().await };
            match letter {
                Some(Letter { message, port: Some(port), .. }) => drop(port.send(Ok(Delivery::Returned(message)))),
                Some(Letter { message, port: None, permit }) => tells.push((message, permit)),
                None => break,
            }
        }
        let target = Target { kind: self.kind.name.clone(), key: self.context.key.clone() };
        let count = tells.len();
        for (sent, (message, permit)) in tells.into_iter().enumerate() {
            // The next epoch may be on this node, and takes a permit of its own.
            drop(permit);
            if let Err(error) = target.tell(&self.engine, message).await {
                let (kind, key) = (&*target.kind, &*target.key);
                tracing::warn!(kind, key, lost = count - sent, %error, "messages did not reach an actor's next owner");
                return;
            }
        }
    }
}
