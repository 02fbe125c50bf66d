//! Records in a task-local variable which live actor's code the current task runs.
//!
//! When an actor calls the engine, its state changes so far must be durable first. When it calls another actor, its
//! earlier messages to that actor must also have arrived. The calling code finds the actor here, and waits for those.

use super::mailbox::{Away, Mailbox};
use super::payload::Message;
use super::target::Target;
use crate::engine::EngineHandle;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_contract::EngineResult;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The part of an actor that a task runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Code {
    /// Its methods and hooks.
    Instance,
    /// The delivery of its outbox.
    Outbox,
    /// A reply that is computed after its method has returned. Its calls wait for the outbox's messages up to this
    /// number, which are those that were sent before the method returned.
    Later(u64),
}

/// The actor whose code makes a call.
#[derive(Clone)]
pub(super) struct Caller {
    mailbox: Arc<Mailbox>,
    code: Code,
}

tokio::task_local! {
    static CURRENT: Caller;
}

/// Runs `work` as a part of an actor.
pub(super) fn enter<F: Future>(mailbox: Arc<Mailbox>, code: Code, work: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(Caller { mailbox, code }, work)
}

/// Returns true if the current task runs the methods, the hooks or the outbox of an actor that `matches` accepts.
pub(super) fn is_inside(matches: impl FnOnce(&Target) -> bool) -> bool {
    let is_inside = |caller: &Caller| !matches!(caller.code, Code::Later(_)) && matches(&caller.mailbox.target);
    CURRENT.try_with(is_inside).unwrap_or(false)
}

/// Returns the wait that must precede a call to the engine, if a live actor with stored state makes that call.
///
/// The wait commits the actor's changes so far, so that the call reveals nothing that could still be lost.
pub fn before_call() -> Option<BoxFuture<'static, EngineResult<()>>> {
    let caller = Caller::current()?;
    let phases = &caller.mailbox.kind.activity.phases;
    if phases.begun.is_set() {
        // The call may be to a durable actor, so the shutdown must resume the fleets that run those.
        phases.calls_engine.set();
    }

    let commits = caller.mailbox.commits().filter(|_| caller.code == Code::Instance)?;
    Some(async move { commits.flush().await }.boxed())
}

impl Caller {
    #[inline]
    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// Returns true if a method or hook of this very actor makes the call.
    pub fn is(&self, target: &Target) -> bool {
        self.code == Code::Instance && self.mailbox.target == *target
    }

    /// Returns the wait for the actor's changes and for its earlier messages to `to`, if any of them is unfinished.
    pub fn earlier_effects<'a>(&'a self, to: &'a Target) -> Option<BoxFuture<'a, EngineResult<()>>> {
        let outbox = &self.mailbox.outbox;
        let (commits, last_tell) = match self.code {
            Code::Later(last_tell) => (None, last_tell),
            Code::Instance | Code::Outbox => (self.mailbox.commits().filter(|commits| !commits.is_clean()), u64::MAX),
        };
        if commits.is_none() && !outbox.owes(to, last_tell) {
            return None;
        }

        let wait = async move {
            if let Some(commits) = commits {
                commits.flush().await?;
            }
            outbox.until(|outbox| !outbox.owes(to, last_tell)).await;
            Ok(())
        };
        Some(wait.boxed())
    }

    /// Adds an ask of a method or hook to the chain of asks that has led to it.
    pub fn begin_ask(&self, message: &mut Message) -> Option<PendingAsk<'_>> {
        (self.code == Code::Instance).then(|| PendingAsk::begin(&self.mailbox, message))
    }

    /// If the caller is a stop hook, lets another stop hook run while it waits (`stop_turn.rs`).
    pub fn leave_turn<'a>(&'a self, engine: &'a EngineHandle) -> Option<Away<'a>> {
        (self.code == Code::Instance).then(|| Away::begin(engine, &self.mailbox)).flatten()
    }
}

/// An ask of the running call, until its reply arrives or it is dropped.
pub(super) struct PendingAsk<'a> {
    mailbox: &'a Mailbox,
    number: u64,
}

impl<'a> PendingAsk<'a> {
    /// Records the ask, and gives its message the chain of waiting asks.
    fn begin(mailbox: &'a Mailbox, message: &mut Message) -> Self {
        let number = mailbox.kind.counters.asks.fetch_add(1, Ordering::Relaxed);
        message.chain = mailbox.waits(|waits| waits.begin(mailbox.target.clone(), mailbox.term.epoch, number));
        Self { mailbox, number }
    }
}

impl Drop for PendingAsk<'_> {
    fn drop(&mut self) {
        self.mailbox.waits(|waits| waits.end(self.number));
    }
}
