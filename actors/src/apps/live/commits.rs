//! Writes the stored state of one live actor, and holds back everything that would reveal a change before it is
//! durable.
//!
//! ```text
//! stage ──▶ staged ── the method ends or flushes ──▶ sealed ── the writer's task ──▶ durable
//! ```
//!
//! A change is *staged* while its method runs, and can still be rolled back. *Sealing* makes it final, and gives it the
//! next sequence number. One write is under way at a time, and it carries the newest sealed value, so the changes that
//! arrive during a write share the next one.
//!
//! An [`Effect`], such as a reply, is held until all changes that the actor made before it are durable. The actor
//! itself continues with its next message.
//!
//! A *fault* is a failed write, or a method that changed the state and did not finish. The instance's memory then no
//! longer matches the store, so its further effects are dropped, and it is stopped.

use super::mailbox::Mailbox;
use super::outbox::Letter;
use super::payload::Item;
use super::response::{Response, guarded};
use crate::engine::EngineHandle;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::Notify;
use tracing::Span;

/// Stores the successive values of one instance.
pub trait StateWriter: Send {
    /// Replaces the stored value, or deletes it for `None`. It retries until it knows the outcome, so an error is final.
    fn write(&mut self, value: Option<Bytes>) -> BoxFuture<'_, EngineResult<()>>;
}

/// Something that leaves an actor. Dropping it fails the call that waits for it, if any.
pub(super) enum Effect {
    Response(Response),
    /// A topic, and an item for its subscribers.
    Item(&'static str, Item),
    Tell(Letter),
}

impl Effect {
    pub fn release(self, engine: &Arc<EngineHandle>, mailbox: &Arc<Mailbox>) {
        match self {
            Self::Response(response) => response.send(engine, mailbox),
            Self::Item(topic, item) => mailbox.topics.publish(topic, item),
            Self::Tell(letter) => letter.send(engine, mailbox),
        }
    }
}

/// Says whether an instance may start another call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Readiness {
    Ready,
    /// It must wait for a write, because the number of held effects has reached the capacity of its mailbox.
    Full,
    /// It must stop, because its memory no longer matches the store.
    Faulted,
}

#[derive(Default)]
struct State {
    /// True if the running method has changed `newest`.
    is_staged: bool,
    /// The value with the running method's changes. `None` means that nothing is stored.
    newest: Option<Bytes>,
    /// The value without them.
    last_good: Option<Bytes>,
    /// The sequence number of the last sealed change.
    sealed: u64,
    /// The sequence number of the last change that the store has.
    durable: u64,
    /// The reason why the running method's changes were rolled back.
    rolled_back: Option<String>,
    /// The reason why the instance must stop.
    fault: Option<String>,
    /// The effects in their order, each with the number that must be durable first.
    held: VecDeque<(u64, Effect)>,
    /// `None` while the writer's task has it.
    writer: Option<Box<dyn StateWriter>>,
}

impl State {
    /// Returns the number that includes all changes so far.
    fn current(&self) -> u64 {
        self.sealed + u64::from(self.is_staged)
    }

    /// Forgets the running method's changes, and the effects that have followed them.
    fn drop_staged(&mut self) {
        self.is_staged = false;
        self.newest = self.last_good.clone();
        while self.held.pop_back_if(|(needed, _)| *needed > self.sealed).is_some() {}
    }

    /// Like [`Self::drop_staged`], but also records a fault, because the instance's memory still has those changes.
    fn abandon_staged(&mut self) {
        if self.is_staged {
            self.drop_staged();
            self.fault.get_or_insert_with(|| "a method changed it, and then did not finish".to_owned());
        }
    }
}

/// The commits of one instance that has stored state.
pub(super) struct Commits {
    engine: Arc<EngineHandle>,
    mailbox: Arc<Mailbox>,
    state: Mutex<State>,
    /// Is notified after each write.
    written: Notify,
    /// Keeps concurrent calls of one method in order while they wait for a write.
    calls: tokio::sync::Mutex<()>,
}

impl Commits {
    pub fn new(
        engine: Arc<EngineHandle>,
        mailbox: Arc<Mailbox>,
        writer: Box<dyn StateWriter>,
        loaded: Option<Bytes>,
    ) -> Arc<Self> {
        let state = State { newest: loaded.clone(), last_good: loaded, writer: Some(writer), ..State::default() };
        Arc::new(Self { engine, mailbox, state: state.into(), written: Notify::new(), calls: ().into() })
    }

    /// Releases an effect once all changes so far are durable.
    pub fn hold(&self, effect: Effect) {
        let mut state = self.state.lock();
        if state.fault.is_some() {
            return;
        }

        let needed = state.current();
        if needed > state.durable {
            state.held.push_back((needed, effect));
        } else {
            effect.release(&self.engine, &self.mailbox);
        }
    }

    /// Returns true if an effect would be released at once.
    pub fn is_clean(&self) -> bool {
        let state = self.state.lock();
        state.fault.is_none() && state.current() == state.durable
    }

    pub fn is_writing(&self) -> bool {
        self.state.lock().writer.is_none()
    }

    pub fn readiness(&self) -> Readiness {
        let state = self.state.lock();
        if state.fault.is_some() {
            Readiness::Faulted
        } else if state.held.len() >= self.mailbox.kind.options.mailbox {
            Readiness::Full
        } else {
            Readiness::Ready
        }
    }

    /// Commits the changes of a method or hook that has returned. Fails if they were rolled back.
    pub fn end_method(self: &Arc<Self>) -> Result<(), String> {
        let mut state = self.state.lock();
        self.seal(&mut state);
        state.rolled_back.take().map_or(Ok(()), Err)
    }

    /// Drops the changes of a method or hook that has panicked or was cancelled.
    pub fn abandon_method(&self) {
        let mut state = self.state.lock();
        state.rolled_back = None;
        state.abandon_staged();
    }

    /// Gives the staged changes their number, and starts the writer's task unless it runs.
    fn seal(self: &Arc<Self>, state: &mut State) {
        // A method that continues after a rollback would otherwise store only the second half of its changes.
        if state.rolled_back.is_some() || state.fault.is_some() {
            state.abandon_staged();
        }
        if !std::mem::take(&mut state.is_staged) {
            return;
        }

        state.last_good = state.newest.clone();
        state.sealed += 1;
        if let Some(writer) = state.writer.take() {
            let commits = self.clone();
            let write = async move { commits.engine.env.terms.node_ended.unless(commits.write(writer)).await };
            self.engine.env.tasks.spawn_application(write.map(drop).boxed());
        }
    }

    /// Writes until every sealed change is durable, or one is refused.
    async fn write(&self, mut writer: Box<dyn StateWriter>) {
        loop {
            let (number, value) = {
                let state = self.state.lock();
                (state.sealed, state.last_good.clone())
            };
            // A codec is the application's code, and may panic.
            let written = guarded(Span::none(), async { writer.write(value).await }).await;
            let written = written.and_then(|written| written.map_err(|error| error.to_string()));

            let mut state = self.state.lock();
            let was_full = state.held.len() >= self.mailbox.kind.options.mailbox;
            let is_refused = written.is_err();
            match written {
                Ok(()) => self.release(&mut state, number),
                Err(error) => self.refuse(&mut state, error),
            }

            if was_full || is_refused {
                self.mailbox.wake();
            }
            self.written.notify_waiters();
            if is_refused || state.durable == state.sealed {
                state.writer = Some(writer);
                return;
            }
        }
    }

    /// Releases the effects that have waited for a write. The lock keeps later effects from overtaking them.
    fn release(&self, state: &mut State, durable: u64) {
        state.durable = durable;
        while let Some((_, effect)) = state.held.pop_front_if(|(needed, _)| *needed <= durable) {
            effect.release(&self.engine, &self.mailbox);
        }
    }

    fn refuse(&self, state: &mut State, error: String) {
        let (kind, key) = (&*self.mailbox.target.kind, &*self.mailbox.target.key);
        tracing::warn!(
            kind,
            key,
            error,
            "the state of a live actor was not stored; its unanswered calls fail, and it starts again from the store"
        );
        state.held.clear();
        state.fault = Some(error);
    }

    /// Waits until no write is under way. Returns false if one was refused.
    pub async fn settle(&self) -> bool {
        loop {
            let written = self.written.notified();
            {
                let state = self.state.lock();
                if state.writer.is_some() {
                    return state.durable == state.sealed;
                }
            }
            written.await;
        }
    }

    /// Commits the changes so far, and waits until they are durable.
    pub async fn flush(self: &Arc<Self>) -> EngineResult<()> {
        // Tokio's budget could make an earlier call yield before it has its place in the queue.
        let _turn = tokio::task::coop::unconstrained(self.calls.lock()).await;
        self.seal(&mut self.state.lock());
        self.settle().await;

        let fault = self.state.lock().fault.clone();
        fault.map_or(Ok(()), |fault| {
            Err(super::errors::not_run(format!(
                "the state of the live actor {} is not stored: {fault}",
                self.mailbox.target
            )))
        })
    }
}

/// Connects the SDK's `Stored` to the commits of its instance.
pub struct StateCell(pub(super) Arc<Commits>);

impl StateCell {
    /// Records the running method's newest value. `None` deletes the stored one.
    pub fn stage(&self, value: Option<Bytes>) {
        let mut state = self.0.state.lock();
        state.is_staged = true;
        state.newest = value;
    }

    /// Drops the running method's uncommitted changes, and makes its call fail. Returns the last good value.
    pub fn roll_back(&self, error: &EngineError) -> Option<Bytes> {
        let mut state = self.0.state.lock();
        state.drop_staged();
        state.rolled_back = Some(error.to_string());
        state.last_good.clone()
    }

    /// Commits the changes so far, and waits until they are durable.
    ///
    /// # Errors
    ///
    /// `transport` if the store has refused them, which stops the instance after the running method.
    pub async fn flush(&self) -> EngineResult<()> {
        self.0.flush().await
    }
}
