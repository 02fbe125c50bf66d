//! Sends a task to a ractor actor, and finds out whether a dead actor had received it.
//!
//! ractor does not report which messages were still in the mailbox. But a dying actor first drops the message that it
//! is handling, and its mailbox is in order. So the tasks that were sent after the first dropped one were
//! probably still queued. That first task may have been queued too, if the actor died of another message.

use futures::FutureExt;
use leasehold_actors::fleet::HandlerOutcome;
use ractor::{ActorCell, ActorId, ActorStatus, RpcReplyPort};
use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Wake, Waker};
use std::time::Duration;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::Instant;

/// An actor that still runs this long after it dropped a port has done so on purpose.
const DYING_MAX: Duration = Duration::from_secs(1);

/// Several handlers and fleets may share an actor, and must agree on the order of its tasks.
static MAILBOXES: LazyLock<Mutex<HashMap<ActorId, Weak<Mailbox>>>> = LazyLock::new(Mutex::default);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sends the task with this reply port. Returns the message if the actor rejects it.
pub(super) type Cast<'a> = Box<dyn FnOnce(RpcReplyPort<HandlerOutcome>) -> Option<Box<dyn Send>> + Send + 'a>;

pub(super) enum Ended {
    Replied(HandlerOutcome),
    /// The actor has dropped the reply port, and is still running.
    Dropped,
    /// The actor has died, possibly because of this task.
    Suspected,
    /// The actor has panicked, and has dropped this task first.
    Panicked,
    /// The actor has died, and has dropped an earlier task first.
    Behind,
    /// No actor has accepted the task.
    Undelivered,
}

/// Exists while an actor has unanswered tasks.
struct Mailbox {
    actor: ActorCell,
    /// The number of tasks sent. It is locked during a send, so that the numbers follow the mailbox's order.
    sent: Mutex<u64>,
    /// The task whose port was dropped first, and when.
    blamed: Mutex<Option<(u64, Instant)>>,
}

impl Mailbox {
    fn of(actor: &ActorCell) -> Arc<Self> {
        let mut all = lock(&MAILBOXES);
        all.get(&actor.get_id()).and_then(Weak::upgrade).unwrap_or_else(|| {
            let mailbox = Arc::new(Self { actor: actor.clone(), sent: Mutex::default(), blamed: Mutex::default() });
            all.insert(actor.get_id(), Arc::downgrade(&mailbox));
            mailbox
        })
    }

    /// Classifies a task at the moment when its port is used or dropped.
    fn classify(&self, number: u64, reply: Option<HandlerOutcome>) -> Ended {
        let mut blamed = lock(&self.blamed);
        // A reply to a later task also proves that the actor has survived.
        blamed.take_if(|(first, at)| at.elapsed() > DYING_MAX || (reply.is_some() && *first < number));
        match reply {
            Some(outcome) => Ended::Replied(outcome),
            // The mailbox is gone by then, so the task was in the actor's state.
            None if self.actor.get_status() == ActorStatus::Stopped => Ended::Suspected,
            None if blamed.get_or_insert((number, Instant::now())).0 < number => Ended::Behind,
            None if std::thread::panicking() => Ended::Panicked,
            None => Ended::Suspected,
        }
    }
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        let mut all = lock(&MAILBOXES);
        if all.get(&self.actor.get_id()).is_some_and(|mailbox| mailbox.strong_count() == 0) {
            all.remove(&self.actor.get_id());
        }
    }
}

/// Watches one reply port. As its waker, it runs inside the actor's own drop, and so sees the true order.
struct Watcher {
    mailbox: Arc<Mailbox>,
    number: u64,
    reply: Mutex<Option<oneshot::Receiver<HandlerOutcome>>>,
    ended: Mutex<Option<oneshot::Sender<Ended>>>,
}

impl Wake for Watcher {
    fn wake(self: Arc<Self>) {
        let reply = match lock(&self.reply).as_mut().map(oneshot::Receiver::try_recv) {
            None | Some(Err(TryRecvError::Empty)) => return,
            Some(reply) => reply.ok(),
        };
        if let Some(ended) = lock(&self.ended).take() {
            drop(ended.send(self.mailbox.classify(self.number, reply)));
        }
    }
}

/// Closes the reply port when dropped, so that the actor can see that nobody waits.
struct Watching(Arc<Watcher>);

impl Drop for Watching {
    fn drop(&mut self) {
        lock(&self.0.reply).take();
    }
}

/// Sends a task. Returns `None` if the actor accepts no messages.
fn send(actor: &ActorCell, cast: Cast<'_>, ended: oneshot::Sender<Ended>) -> Option<Watching> {
    let mailbox = Mailbox::of(actor);
    let mut sent = lock(&mailbox.sent);
    *sent += 1;

    let (port, mut reply) = oneshot::channel();
    let watcher = Arc::new(Watcher {
        mailbox: mailbox.clone(),
        number: *sent,
        reply: Mutex::default(),
        ended: Mutex::new(Some(ended)),
    });
    // This poll only registers the waker, which tokio would skip for a task that has used its budget.
    let waker = Waker::from(watcher.clone());
    drop(tokio::task::unconstrained(&mut reply).poll_unpin(&mut Context::from_waker(&waker)));
    *lock(&watcher.reply) = Some(reply);
    let watching = Watching(watcher);

    let Some(rejected) = cast(port.into()) else { return Some(watching) };
    // In this order, a task that never reached the mailbox takes no blame.
    drop(watching);
    drop(rejected);
    None
}

/// Sends a task, and waits for the actor's reply or death.
pub(super) async fn deliver(actor: ActorCell, cast: Cast<'_>) -> Ended {
    let (port, mut ended) = oneshot::channel();
    let Some(_watching) = send(&actor, cast, port) else { return Ended::Undelivered };
    let ended = tokio::select! {
        biased;
        ended = &mut ended => ended.ok(),
        // The port may have been handed on and outlive the actor.
        _ = actor.wait(None) => ended.try_recv().ok(),
    };

    match ended {
        Some(Ended::Suspected | Ended::Panicked | Ended::Behind) if !is_dying(&actor).await => Ended::Dropped,
        ended => ended.unwrap_or(Ended::Suspected),
    }
}

/// An actor drops its mailbox a moment before its status changes.
async fn is_dying(actor: &ActorCell) -> bool {
    actor.wait(Some(DYING_MAX)).await.is_ok() || actor.get_status() >= ActorStatus::Stopping
}
