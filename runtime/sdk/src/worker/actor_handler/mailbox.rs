//! Sends a task to a ractor actor. If the actor ends, finds out how it ended and whether it had received the task.
//!
//! A [`Receipt`] says whether the actor took a message. Where receipts are unavailable, the order of the tasks decides:
//! an actor works on one message at a time, so the oldest unanswered task is the suspect.

use super::receipt::Receipt;
use leasehold_actors::apps::fleet::HandlerOutcome;
use parking_lot::Mutex;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, ActorRuntime, ActorStatus, SupervisionEvent};
use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// If an actor is still running this long after it dropped a reply port, it dropped the port on purpose.
const DYING_MAX: Duration = Duration::from_secs(1);

/// The tracking state of each actor. It is global, because several handlers and fleets may share an actor, and must
/// agree on the order of its tasks.
static MAILBOXES: LazyLock<Mutex<HashMap<ActorId, Weak<Mailbox>>>> = LazyLock::new(Mutex::default);

/// Sends the task. Returns the message if the actor rejects it.
pub(super) type Cast<'a> = Box<dyn FnOnce() -> Option<Box<dyn Send>> + Send + 'a>;

/// The outcome of sending one task to an actor.
pub(super) enum Ended {
    Replied(HandlerOutcome),
    /// The actor has received the task, and has then panicked, returned an error or dropped the reply port.
    Failed,
    /// The actor has received the task, and was then stopped or killed.
    Stopped,
    /// The actor ended before it took the task from its mailbox.
    NotReceived,
    /// The task has no receipt, but the actor has not answered the task before it either.
    ProbablyNotReceived,
    /// The task has no receipt, and is the oldest one that the crashed actor has not answered.
    ProbablyFailed,
}

/// Tracks one actor while it has unanswered tasks. It is not a durable actor's mailbox.
struct Mailbox {
    actor: ActorCell,
    monitor: ActorRef<()>,
    /// Becomes true if the actor crashes. The channel closes when the actor has ended in any way.
    has_crashed: watch::Receiver<bool>,
    /// Fires if the actor ends without answering the latest task. It is locked during a send, to keep the order.
    latest: Mutex<Option<oneshot::Receiver<()>>>,
}

impl Mailbox {
    /// Returns the actor's tracking state, and starts monitoring the actor if no other task does.
    fn of(actor: &ActorCell) -> Arc<Self> {
        let mut all = MAILBOXES.lock();
        all.get(&actor.get_id()).and_then(Weak::upgrade).unwrap_or_else(|| {
            let (crashed, has_crashed) = watch::channel(false);
            let (monitor, _) =
                ActorRuntime::spawn_instant(None, Monitor(crashed), ()).expect("it has no name to clash");
            monitor.monitor(actor.clone());

            let mailbox = Arc::new(Self { actor: actor.clone(), monitor, has_crashed, latest: Mutex::default() });
            all.insert(actor.get_id(), Arc::downgrade(&mailbox));
            mailbox
        })
    }

    /// Returns true if the ending actor has panicked or returned an error, and false if it was stopped or killed.
    async fn has_crashed(&self) -> bool {
        // An actor that is still stopping is in `post_stop`, which a crash skips.
        self.actor.get_status() == ActorStatus::Stopped
            && self.has_crashed.clone().wait_for(|has_crashed| *has_crashed).await.is_ok()
    }
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        self.monitor.unmonitor(self.actor.clone());
        self.monitor.stop(None);

        let mut all = MAILBOXES.lock();
        if all.get(&self.actor.get_id()).is_some_and(|mailbox| mailbox.strong_count() == 0) {
            all.remove(&self.actor.get_id());
        }
    }
}

/// An actor that reports whether another one has crashed or was stopped. ractor tells that only to other actors.
struct Monitor(watch::Sender<bool>);

impl Actor for Monitor {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<()>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(..) => self.0.send_modify(|has_crashed| *has_crashed = true),
            SupervisionEvent::ActorTerminated(..) => {}
            _ => return Ok(()),
        }
        myself.stop(None);
        Ok(())
    }
}

/// Sends a task, and waits for the actor's reply or end.
pub(super) async fn deliver(actor: ActorCell, cast: Cast<'_>, mut reply: oneshot::Receiver<HandlerOutcome>) -> Ended {
    let mailbox = Mailbox::of(&actor);
    let (unanswered, is_unanswered) = oneshot::channel();
    let (receipt, previous) = {
        let mut latest = mailbox.latest.lock();
        let (None, receipt) = Receipt::attach(cast) else { return Ended::NotReceived };
        (receipt, latest.replace(is_unanswered))
    };

    let outcome = tokio::select! {
        biased;
        outcome = &mut reply => outcome.ok(),
        // The port may have been handed on and outlive the actor.
        _ = actor.wait(None) => reply.try_recv().ok(),
    };
    if let Some(outcome) = outcome {
        return Ended::Replied(outcome);
    }
    if receipt.as_ref().is_some_and(|receipt| !receipt.is_received()) {
        return Ended::NotReceived;
    }
    if !is_dying(&actor).await {
        return Ended::Failed;
    }

    // Tell the next task that this one went unanswered. Nobody listens if that task has already ended.
    unanswered.send(()).ok();
    if let (None, Some(previous)) = (&receipt, previous)
        && previous.await.is_ok()
    {
        return Ended::ProbablyNotReceived;
    }
    if !mailbox.has_crashed().await {
        return Ended::Stopped;
    }
    if receipt.is_some() { Ended::Failed } else { Ended::ProbablyFailed }
}

/// Returns true if the actor is ending. It waits, because an actor drops its messages just before its status changes.
async fn is_dying(actor: &ActorCell) -> bool {
    actor.wait(Some(DYING_MAX)).await.is_ok() || actor.get_status() >= ActorStatus::Stopping
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing::subscriber::{NoSubscriber, with_default};

    struct Failing;

    impl Actor for Failing {
        type Msg = oneshot::Sender<HandlerOutcome>;
        type State = ();
        type Arguments = ();

        async fn pre_start(&self, _: ActorRef<Self::Msg>, (): ()) -> Result<(), ActorProcessingErr> {
            Ok(())
        }

        async fn handle(&self, _: ActorRef<Self::Msg>, _: Self::Msg, (): &mut ()) -> Result<(), ActorProcessingErr> {
            Err("asked to".into())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_receipts_only_the_first_unanswered_task_is_suspected() {
        let (actor, _) = Actor::spawn(None, Failing, ()).await.unwrap();
        let send = || {
            let (port, reply) = oneshot::channel();
            // Another subscriber hides the receipt from ractor.
            let cast =
                || with_default(NoSubscriber::new(), || actor.cast(port)).err().map(|error| Box::new(error) as _);
            deliver(actor.get_cell(), Box::new(cast), reply)
        };

        let ended = tokio::join!(send(), send(), send());
        assert!(matches!(ended, (Ended::ProbablyFailed, Ended::ProbablyNotReceived, Ended::ProbablyNotReceived)));
    }
}
