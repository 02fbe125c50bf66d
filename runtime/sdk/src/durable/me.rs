//! Defines the argument through which a method changes its actor.
//!
//! Nothing that a method does through it takes effect at once. The new state, the sent messages and the reminders are
//! collected, and stored in one commit when the method succeeds.

use super::codec::{Baseline, fit};
use super::definition::{Address, DurableActor, Method};
use super::guard::Guard;
use super::members::encode;
use crate::steps::Child;
use crate::worker::{Call, FromCall, HandlerError, IntoOutcome, category};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::{ActorSnapshot, FinishedMessage, MESSAGE_BYTES_MAX, ReminderChange};
use leasehold_core::time::TimestampMs;
use leasehold_fleet::HandlerOutcome;
use serde::Serialize;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

/// The time of a reminder.
///
/// ```
/// # use leasehold_sdk::{DurableActor, Me, Method, Remind};
/// # use std::time::Duration;
/// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
/// # impl DurableActor for Cart { const NAME: &str = "cart"; }
/// # const ADD: Method<Cart, String, usize> = Method::new("add");
/// # async fn example(me: &mut Me<Cart>) -> anyhow::Result<()> {
/// me.remind("refill", Remind::Every(Duration::from_hours(7 * 24)), ADD, "milk".into());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remind {
    /// Once after this time. It replaces the reminder of its name.
    After(Duration),
    /// Once at this time. It replaces the reminder of its name.
    At(TimestampMs),
    /// Once after this time, unless the reminder of its name is due earlier.
    Within(Duration),
    /// With this period, of at least a second. A due time is skipped if the previous reminder's message has not
    /// finished.
    Every(Duration),
    /// At this time, and from then on with this period. If the time is in the past, it only aligns the later due times.
    EveryFrom(TimestampMs, Duration),
}

/// One run of a method.
pub(super) struct Invocation {
    pub execution_id: ExecutionId,
    pub now: TimestampMs,
    pub sent_at: TimestampMs,
    /// A worker can run several queued messages as [one batch](super::serve). This is the call of the first, which is
    /// the only one with a lease.
    pub call: Arc<Call>,
    /// Identifies the actor, and records the method's first mistake, such as a change inside a step.
    pub guard: Arc<Guard>,
}

/// The changes of a message that has ended.
pub(super) struct Changes {
    pub message: FinishedMessage,
    /// The new state, or `None` if it is unchanged.
    pub stored: Option<ActorSnapshot>,
    /// True if the method has sent a message to its own actor, which ends the batch.
    pub tells_itself: bool,
}

impl Changes {
    pub const fn none(execution_id: ExecutionId) -> Self {
        Self { message: FinishedMessage::new(execution_id), stored: None, tells_itself: false }
    }
}

/// Returns the failure of a method whose changes cannot be stored.
pub(super) fn unstorable(reason: String) -> HandlerOutcome {
    HandlerError::permanent(reason).with_category(category::HANDLER_RESULT).into_outcome()
}

/// The actor in one of its methods. It dereferences to the state.
///
/// All changes are stored together when the method succeeds. The body of a step must make none.
///
/// ```
/// # use leasehold_sdk::{Me, Method, Remind};
/// # use std::time::Duration;
/// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
/// # impl leasehold_sdk::DurableActor for Cart { const NAME: &str = "cart"; }
/// const CLEAR: Method<Cart> = Method::new("clear");
///
/// async fn add(me: &mut Me<Cart>, item: String) -> anyhow::Result<usize> {
///     me.items.push(item);
///     me.remind("idle", Remind::After(Duration::from_hours(24)), CLEAR, ());
///     Ok(me.items.len())
/// }
/// ```
pub struct Me<A> {
    state: A,
    /// The state as it was before the method, to find out whether it has changed.
    baseline: Baseline,
    invocation: Invocation,
    changes: Changes,
}

impl<A: DurableActor> Me<A> {
    pub(super) const fn new(state: A, baseline: Baseline, invocation: Invocation) -> Self {
        Self { state, baseline, changes: Changes::none(invocation.execution_id), invocation }
    }

    /// Returns the actor's key.
    pub fn key(&self) -> &str {
        &self.invocation.guard.key
    }

    /// Returns the actor's own address.
    pub fn address(&self) -> Address<A> {
        A::at(self.key())
    }

    /// Returns the server's time at the message's first run. A crash, a timeout or a replay keeps it.
    ///
    /// Only the retry of a method that has failed before any step gets a later time.
    pub const fn now(&self) -> TimestampMs {
        self.invocation.now
    }

    /// Returns the time at which the server stored the message.
    pub const fn sent_at(&self) -> TimestampMs {
        self.invocation.sent_at
    }

    /// Returns an argument of a handler, such as [`Data`](crate::Data) or [`Frames`](crate::Frames).
    ///
    /// It needs the message's own lease, and only the first message of a batch has one. In a later message of the batch
    /// it fails, and that message runs again with its own claim.
    ///
    /// ```
    /// # use leasehold_sdk::{Data, DurableActor, Me};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # struct Prices;
    /// # async fn example(me: &mut Me<Cart>) -> anyhow::Result<()> {
    /// let prices: Data<Prices> = me.ctx()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn ctx<T: FromCall>(&self) -> Result<T, HandlerError> {
        if self.invocation.execution_id != self.invocation.call.task.claimed.execution_id {
            let error = HandlerError::transient("Me::ctx is unavailable in a batch; the message will be retried alone");
            self.invocation.guard.fail(error.clone().into_outcome());
            return Err(error);
        }
        T::from_call(&self.invocation.call)
            .map_err(|rejection| HandlerError::new(rejection.reason, rejection.class).with_category(rejection.category))
    }

    /// Sends a message when this method succeeds. A message to the actor itself runs before its other queued messages.
    ///
    /// For options such as [an idempotency key](Child::idempotency_key), [start](Self::start) an [`Address::message`].
    ///
    /// If you tell an actor and then ask it in the same method, the ask arrives first.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Me, Method};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(me: &mut Me<Cart>) -> anyhow::Result<()> {
    /// me.tell(Cart::at("ben"), ADD, "a gift".into());
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn tell<B: DurableActor, I: Serialize, O>(
        &mut self,
        address: Address<B>,
        method: Method<B, I, O>,
        argument: I,
    ) {
        self.start(address.message(method, argument));
    }

    /// Starts a task when this method succeeds. It has no parent, and its lane is `default` unless it names one.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Me, TaskDef};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(me: &mut Me<Cart>) -> anyhow::Result<()> {
    /// me.start(MAIL.child(&"ann@example.com".into()));
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn start(&mut self, task: Child) {
        let mailbox = task.queueing.mailbox.as_ref();
        self.changes.tells_itself |= mailbox.is_some_and(|to| to.name == A::NAME && to.key == self.key());
        // Remember the recipient, so that a later `Steps::ask`, which would overtake this message, is detected.
        if let Some((run, to)) = self.invocation.guard.run.as_ref().zip(mailbox) {
            run.note_tell(to);
        }
        let request = self.checked("tell", task.into_request(&self.invocation.call.codec));
        self.changes.message.tells.extend(request.map(|request| *request));
    }

    /// Sets a reminder, which sends this actor a message later. An actor has at most 64.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Me, Remind};
    /// # use std::time::Duration;
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const CLEAR: leasehold_sdk::Method<Cart> = leasehold_sdk::Method::new("clear");
    /// # async fn example(me: &mut Me<Cart>) -> anyhow::Result<()> {
    /// me.remind("idle", Remind::After(Duration::from_hours(24)), CLEAR, ());
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn remind<I: Serialize, O>(
        &mut self,
        name: impl Into<String>,
        when: Remind,
        method: Method<A, I, O>,
        argument: I,
    ) {
        let ms = |time: Duration| Some(u64::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX));
        let mut change = ReminderChange::default();
        change.name = name.into();
        match when {
            Remind::After(time) => change.after_ms = ms(time),
            Remind::At(at) => change.at = self.checked("remind", leasehold_input::instant_ms(at.0)),
            Remind::Within(time) => change.within_ms = ms(time),
            Remind::Every(time) => change.every_ms = ms(time),
            Remind::EveryFrom(at, time) => {
                change.at = self.checked("remind", leasehold_input::instant_ms(at.0));
                change.every_ms = ms(time);
            }
        }
        let request =
            self.checked("remind", self.address().message(method, argument).into_request(&self.invocation.call.codec));
        change.message = request.map(|request| *request);
        self.changes.message.reminders.push(change);
    }

    /// Removes a reminder, and its message if that still waits.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Me};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # async fn example(me: &mut Me<Cart>) -> anyhow::Result<()> {
    /// me.forget("idle");
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn forget(&mut self, name: impl Into<String>) {
        self.invocation.guard.check_change();
        let mut change = ReminderChange::default();
        change.name = name.into();
        self.changes.message.reminders.push(change);
    }

    /// Resets the state and removes all reminders. Unless the method changes the state again, none is stored.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Me};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// async fn clear(me: &mut Me<Cart>, (): ()) -> anyhow::Result<()> {
    ///     me.delete();
    ///     Ok(())
    /// }
    /// ```
    #[track_caller]
    pub fn delete(&mut self) {
        self.state = A::default();
        if let Some(baseline) = self.checked("delete", Baseline::deleted(&self.state)) {
            self.baseline = baseline;
        }
        self.changes.message.forget_all = true;
        self.changes.message.reminders.clear();
    }

    /// Fails the method if a change is made inside the body of a step, or if `value` is an error. `call` names the
    /// change in the message.
    #[track_caller]
    fn checked<T>(&self, call: &str, value: Result<T, impl std::fmt::Display>) -> Option<T> {
        self.invocation.guard.check_change();
        value.map_err(|reason| self.invocation.guard.fail(unstorable(format!("{call}: {reason}")))).ok()
    }

    /// Returns the changes of a method that has succeeded, or the reason why they cannot be stored.
    pub(super) fn finish(mut self, result: &impl Serialize) -> Result<Changes, String> {
        let result = encode("result", result)?;
        let remedy = "store it elsewhere and return a reference";
        if result != b"null" {
            self.changes.message.result =
                Some(fit("result", result, MESSAGE_BYTES_MAX, &self.invocation.call.codec, remedy)?);
        }
        Ok(Changes { stored: self.baseline.close(&self.state, &self.invocation.call.codec)?, ..self.changes })
    }
}

impl<A> Deref for Me<A> {
    type Target = A;

    fn deref(&self) -> &A {
        &self.state
    }
}

impl<A> DerefMut for Me<A> {
    #[track_caller]
    fn deref_mut(&mut self) -> &mut A {
        self.invocation.guard.check_change();
        self.baseline.note_change();
        &mut self.state
    }
}

impl<A> std::fmt::Debug for Me<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Guard { name, key, .. } = &*self.invocation.guard;
        f.debug_struct("Me").field("name", name).field("key", key).finish_non_exhaustive()
    }
}
