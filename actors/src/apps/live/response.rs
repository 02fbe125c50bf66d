//! Passes the outcome of a live actor's method to its *asker*, the caller that waits for it.
//!
//! Most methods return their result, which is sent at once. A method may instead return a future, and so reply *late*.
//! That future runs in a task of its own, while the actor continues with its next message.

use super::HookError;
use super::envelope::{Delivery, MessageSpan, Receipt};
use super::errors::METHOD_FAILED;
use super::mailbox::Mailbox;
use super::payload::Payload;
use super::reply::{LateReply, Reply, describe};
use super::scope::{self, Code};
use crate::engine::EngineHandle;
use crate::shared::meters::table::Metric;
use crate::supervision::Role;
use futures::FutureExt;
use futures::future::{BoxFuture, OptionFuture};
use leasehold_contract::EngineError;
use leasehold_core::error::{BackendErrorKind, BugKind};
use leasehold_fleet::panic_message;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::oneshot;
use tracing::{Instrument, Span};

/// The outcome of a method that has returned.
pub(super) struct Response {
    /// The method's index.
    method: usize,
    reply: Reply,
    span: MessageSpan,
    receipt: Receipt,
    /// For a late reply, the number of the actor's last outgoing message when the method returned. If the reply's code
    /// calls another actor, it first waits for the messages to that actor up to this number.
    last_tell: u64,
}

impl Response {
    #[inline]
    pub fn new(mailbox: &Mailbox, method: usize, reply: Reply, span: MessageSpan, receipt: Receipt) -> Self {
        let last_tell = if matches!(reply, Reply::Later(_)) { mailbox.outbox.accepted() } else { 0 };
        Self { method, reply, span, receipt, last_tell }
    }

    #[inline]
    pub fn send(self, engine: &Arc<EngineHandle>, mailbox: &Arc<Mailbox>) {
        let Self { method, reply, span, mut receipt, last_tell } = self;
        match reply {
            Reply::Now(result) => respond(mailbox, method, result, &mut receipt),
            Reply::Later(late) => {
                let LateReply { result, is_cancellable } = *late;
                let result =
                    scope::enter(mailbox.clone(), Code::Later(last_tell), result).instrument(span.to_span()).boxed();
                reply_later(engine, mailbox, method, result, is_cancellable, receipt);
            }
        }
    }
}

/// Runs the application's code in a span, and returns the text of a panic.
pub(super) fn guarded<T>(span: Span, work: impl Future<Output = T>) -> impl Future<Output = Result<T, String>> {
    let caught = AssertUnwindSafe(work).catch_unwind().instrument(span);
    caught.map(|ended| ended.map_err(|panic| panic_message(&*panic)))
}

/// Passes a method's result to its asker. Without an asker, an error is logged.
#[inline(always)]
pub(super) fn respond(mailbox: &Mailbox, method: usize, result: Result<Payload, HookError>, receipt: &mut Receipt) {
    let outcome = result.map(|reply| Delivery::Done(Some(reply))).map_err(|error| {
        if receipt.reply_to.is_none() || receipt.is_abandoned() {
            log_unawaited(mailbox, &mailbox.kind.methods[method].name, &error);
        }
        Box::new(method_failed(&error))
    });
    receipt.respond(outcome);
}

pub(super) fn log_unawaited(mailbox: &Mailbox, method: &str, error: &HookError) {
    let (kind, key) = (&*mailbox.target.kind, &*mailbox.target.key);
    tracing::error!(kind, key, method, error = describe(error), "a live actor's method failed, and nobody awaits it");
}

/// Returns the form in which an asker gets a method's error.
pub(super) fn method_failed(error: &HookError) -> EngineError {
    EngineError::Transport { backend: METHOD_FAILED, kind: BackendErrorKind::Other, message: describe(error) }
}

/// Computes a reply in a task of its own. If `is_cancellable`, that ends early when the asker leaves.
fn reply_later(
    engine: &Arc<EngineHandle>,
    mailbox: &Arc<Mailbox>,
    method: usize,
    result: BoxFuture<'static, Result<Payload, HookError>>,
    is_cancellable: bool,
    mut receipt: Receipt,
) {
    receipt.permit.make_late();
    // A late reply keeps its actor from stopping as idle, unless a periodic timer made the call. Such a timer would
    // otherwise keep the actor running for ever.
    let is_tick = receipt.later.as_ref().is_some_and(|slot| slot.tick.is_some());
    let keeper = (!is_tick).then(|| mailbox.keep());

    let (owner, mailbox) = (engine.clone(), mailbox.clone());
    let reply = async move {
        let _keeper = keeper;
        let reply_to = receipt.reply_to.as_mut().filter(|_| is_cancellable);
        let result = tokio::select! {
            biased;
            () = owner.env.terms.node_ended.wait() => return,
            Some(()) = OptionFuture::from(reply_to.map(oneshot::Sender::closed)) => None,
            result = guarded(Span::none(), result) => Some(result),
        };

        let Some(result) = result else {
            mailbox.kind.count(Metric::LiveCalls, "cancelled");
            receipt.permit.settle();
            return;
        };
        match result {
            Ok(result) => {
                mailbox.kind.count(Metric::LiveCalls, if result.is_ok() { "ok" } else { "error" });
                respond(&mailbox, method, result, &mut receipt);
            }
            Err(panic) => {
                mailbox.kind.count(Metric::LiveCalls, "panic");
                receipt.respond(Err(report_panic(&owner, &mailbox, &panic).into()));
            }
        }
    };
    engine.env.tasks.spawn_application(reply.boxed());
}

/// Logs and counts a panic. Returns the error for the asker.
pub(super) fn report_panic(engine: &EngineHandle, mailbox: &Mailbox, panic: &str) -> EngineError {
    let (kind, key) = (&*mailbox.target.kind, &*mailbox.target.key);
    tracing::error!(kind, key, panic, "a live actor panicked");
    mailbox.kind.counters.panics.fetch_add(1, Ordering::Relaxed);

    let cause = format!("the actor {kind:?} with the key {key:?} panicked: {panic}");
    engine.env.tree.fail(Role::LiveActor, Some(mailbox.term.partition), &cause);
    EngineError::bug(BugKind::Panic, cause)
}
