//! Starts an [`Instance`](crate::apps::live::Instance) for the first message of a mailbox, stops it, and replaces it
//! after a panic.
//!
//! A mailbox outlives its instances, so a panic loses only the message that caused it. Instances run only during the
//! mailbox's [ownership term](crate::apps::ownership_term).

use super::{Supervisor, when};
use crate::apps::live::ActorContext;
use crate::apps::live::delivery::successor::{is_alone, overlapped};
use crate::apps::live::envelope::Receipt;
use crate::apps::live::handover::{self, STOP_HOOK_MAX, Until};
use crate::apps::live::inputs::Inputs;
use crate::apps::live::instance::describe;
use crate::apps::live::mailbox::{FirstMessage, Mailbox, Status};
use crate::apps::live::running::{Running, Served, guarded, report_panic};
use crate::apps::live::target::Target;
use crate::apps::ownership_term::LOOK_EVERY;
use crate::supervision::Role;
use leasehold_contract::EngineError;
use leasehold_core::error::BackendErrorKind;
use leasehold_fleet::panic_message;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

/// The time that a running message or start hook gets after the grace period of a shutdown.
const AFTER_GRACE: Duration = Duration::from_secs(2);
/// The longest pause before a failed start hook is retried.
const START_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Counts an instance as started until it is dropped.
struct Started<'a>(&'a Mailbox);

impl<'a> Started<'a> {
    fn new(mailbox: &'a Mailbox) -> Self {
        mailbox.kind.counters.started.fetch_add(1, Ordering::Relaxed);
        Self(mailbox)
    }
}

impl Drop for Started<'_> {
    fn drop(&mut self) {
        self.0.kind.counters.started.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Supervisor {
    /// Runs instances until the mailbox has stayed empty, or the ownership term ends.
    ///
    /// Everything but the wait for the next call is boxed, which keeps an idle actor small.
    pub(super) async fn serve(&self) {
        let mut failing_since = None;
        while let Some(mut running) = Box::pin(self.next_instance(&mut failing_since)).await {
            let started = Started::new(&self.mailbox);
            // A shutdown keeps accepting asks only for the stop hooks of instances that started before its `stopping`
            // phase.
            let is_awaited = !self.phases().stopping.is_set();
            let served = tokio::select! {
                biased;
                served = running.serve(&self.engine, &self.mailbox) => served,
                () = self.out_of_time() => Served::Stop,
            };

            // The mailbox stays open during the stop hook, so a new message waits for it.
            match served {
                Served::Stop => Box::pin(self.stop(running, started, is_awaited)).await,
                Served::Panicked(panic, receipt) => {
                    self.discard(running);
                    drop(started);
                    report_panic(&self.engine, &self.mailbox, &panic, receipt);
                }
            }
        }
    }

    /// Waits until the running message or start hook must be cancelled: shortly after the grace period of a shutdown,
    /// or once the key has moved and its next actor may have been running for a while.
    async fn out_of_time(&self) {
        when(|| self.is_over()).await;
        Box::pin(async {
            if self.phases().expired.unless(overlapped(&self.engine, &self.mailbox.term)).await.is_none() {
                self.clock().sleep(AFTER_GRACE).await;
            }
            let Target { kind, key } = &self.mailbox.target;
            tracing::warn!(%kind, %key, "a live actor had to stop, so its running call was cancelled");
        })
        .await;
    }

    /// Starts an instance for the first message. Returns `None` if there will be no such message in this mailbox.
    async fn next_instance(&self, failing_since: &mut Option<Duration>) -> Option<Running> {
        let Mailbox { target, term, .. } = &*self.mailbox;
        // Wait until the key's earlier actors have run their stop hooks.
        self.while_open(handover::wait(&self.engine, term, Some((&target.kind, &target.key)), Until::Stopped)).await?;

        loop {
            // After a failed start, the mailbox waits for more messages, so that they do not each log the failure.
            let Some(first_message) = self.while_open(self.first_message(failing_since.is_some())).await? else {
                if self.mailbox.retire() {
                    return None;
                }
                continue;
            };

            // Do not start while this node's ownership is in doubt. Wait instead of giving up, because a late heartbeat
            // may still extend the node's lease. After a move, also wait while the next owner may be running an
            // instance.
            if !term.holds() || self.is_extended && !is_alone(&self.engine, term) {
                self.while_open(self.clock().sleep(LOOK_EVERY)).await?;
                continue;
            }

            tokio::select! {
                biased;
                started = self.start(first_message, failing_since) => if started.is_some() {
                    return started;
                },
                () = self.out_of_time() => return None,
            }
        }
    }

    /// Returns whether the first message is an ask or a tell, or `None` if the mailbox is empty. If `waits`, an empty
    /// mailbox is given its idle time to get a message.
    async fn first_message(&self, waits: bool) -> Option<FirstMessage> {
        let mut idle = waits.then(|| self.clock().sleep(self.mailbox.kind.options.idle));
        poll_fn(|context| {
            if let Poll::Ready(first_message) = self.mailbox.poll_first(context) {
                return Poll::Ready(Some(first_message));
            }
            let idle = idle.as_mut().filter(|_| !self.phases().stopping.is_set() && !self.is_extended);
            idle.map_or(Poll::Ready(()), |idle| idle.as_mut().poll(context)).map(|()| None)
        })
        .await
    }

    /// Runs the start hook. `failing_since` is the time of the first failure in a row, and sets the backoff.
    ///
    /// A failed start hook fails an ask. A tell has no caller who could retry it, so it waits for another start.
    async fn start(&self, first_message: FirstMessage, failing_since: &mut Option<Duration>) -> Option<Running> {
        let mailbox @ Mailbox { target, term, kind, .. } = &*self.mailbox;
        let context = ActorContext { key: target.key.clone(), fence: term.epoch };
        let inputs = Inputs::new(self.engine.clone(), context);
        mailbox.set_status(Status::running("start".into()));
        let started = guarded(target.span(None), async { kind.definition.start(inputs).await }).await;

        let error = match started {
            Ok(Ok(instance)) => {
                *failing_since = None;
                return Some(Running::new(instance, self.clock().monotonic()));
            }
            Ok(Err(error)) => describe(&error),
            Err(panic) => {
                kind.counters.panics.fetch_add(1, Ordering::Relaxed);
                format!("it panicked: {panic}")
            }
        };

        mailbox.set_status(Status::Retrying);
        let ask = if first_message == FirstMessage::Ask { mailbox.take_first() } else { None };
        self.report_failed_start(&error, failing_since.is_none(), ask.map(|envelope| envelope.receipt));

        let now = self.clock().monotonic();
        let pause = now.saturating_sub(*failing_since.get_or_insert(now)).clamp(LOOK_EVERY, START_PAUSE_MAX);
        if first_message == FirstMessage::Tell {
            self.while_open(self.clock().sleep(pause)).await;
        }
        None
    }

    /// Logs a failed start if it is the first in a row, and fails the ask that waits for it, if any.
    fn report_failed_start(&self, error: &str, is_first: bool, receipt: Option<Receipt>) {
        let Target { kind, key } = &self.mailbox.target;
        let message = format!("the start hook of the actor {kind:?} with the key {key:?} failed: {error}");
        if is_first {
            tracing::error!(
                %kind,
                %key,
                error,
                "the start hook of a live actor failed; the actor handles no messages until a later start succeeds"
            );
            self.engine.env.tree.fail(Role::LiveActor, Some(self.mailbox.term.partition), &message);
        }
        if let Some(receipt) = receipt {
            receipt.respond(Err(EngineError::Transport { backend: "actor", kind: BackendErrorKind::Other, message }));
        }
    }

    /// Drops the timers and streams, runs the stop hook, and drops the instance.
    ///
    /// If `is_awaited`, a node that is shutting down keeps accepting asks until the hook has ended.
    async fn stop(&self, mut running: Running, started: Started<'_>, is_awaited: bool) {
        let activity = &self.mailbox.kind.activity;
        let target @ Target { kind, key } = &self.mailbox.target;
        activity.lock().awaited_stop_hooks += u64::from(is_awaited);
        self.mailbox.set_status(Status::running("on_stop".into()));

        let hook = async {
            running.instance.inputs().clear();
            running.instance.stop().await.map_err(|error| describe(&error))
        };
        let result = tokio::select! {
            biased;
            ended = guarded(target.span(None), hook) => ended.unwrap_or_else(|panic| Err(format!("it panicked: {panic}"))),
            () = self.phases().time_limit(self.clock(), STOP_HOOK_MAX) => Err("it timed out".to_owned()),
        };
        self.discard(running);

        if let Err(error) = &result {
            tracing::error!(
                %kind,
                %key,
                error,
                "the stop hook of a live actor failed; the actor has stopped, and the hook is not retried"
            );
        }
        let mut state = activity.lock();
        drop(started);
        state.awaited_stop_hooks -= u64::from(is_awaited);
        state.failed_stop_hooks += u64::from(result.is_err());
    }

    /// Drops the application's value, whose `Drop` may panic too.
    fn discard(&self, running: Running) {
        self.mailbox.set_status(Status::Between);
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drop(running))) {
            report_panic(&self.engine, &self.mailbox, &panic_message(&*panic), None);
        }
    }
}
