//! Starts an [`Instance`](crate::apps::live::Instance) for a message or a subscriber, stops it, and replaces it after a
//! panic.
//!
//! A mailbox outlives its instances, so a panic loses only the message that caused it. Instances run only during the
//! mailbox's [ownership term](crate::apps::ownership_term). The next one starts only when the last one's writes are
//! settled, so it loads all of them.

use super::{Supervisor, when};
use crate::apps::live::StopReason;
use crate::apps::live::delivery::successor::overlapped;
use crate::apps::live::envelope::Receipt;
use crate::apps::live::handover::STOP_HOOK_MAX;
use crate::apps::live::mailbox::{CallName, Mailbox, Status, StopTurn};
use crate::apps::live::outbox::Outbox;
use crate::apps::live::reply::describe;
use crate::apps::live::response::{guarded, report_panic};
use crate::apps::live::restart_pause::Restarts;
use crate::apps::live::running::{Running, Served};
use crate::apps::live::target::Target;
use crate::shared::meters::table::Metric;
use leasehold_fleet::panic_message;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time that a running message or start hook gets after the grace period of a shutdown.
const AFTER_GRACE: Duration = Duration::from_secs(2);
/// The time that it gets after an operator has asked to stop the actor.
const AFTER_HOLD: Duration = Duration::from_secs(5);

/// Counts an instance as started until it is dropped.
struct Started<'a>(&'a Mailbox);

impl<'a> Started<'a> {
    fn new(mailbox: &'a Mailbox, now: Duration) -> Self {
        mailbox.kind.counters.started.fetch_add(1, Ordering::Relaxed);
        mailbox.set_started_at(Some(now));
        Self(mailbox)
    }
}

impl Drop for Started<'_> {
    fn drop(&mut self) {
        self.0.kind.counters.started.fetch_sub(1, Ordering::Relaxed);
        self.0.set_started_at(None);
    }
}

impl Supervisor {
    /// Runs instances until nobody wants the actor, or the ownership term ends.
    ///
    /// Everything but the wait for the next call is boxed, which keeps an idle actor small.
    pub(super) async fn serve(&self) {
        let mut restarts = Restarts::new();
        while let Some(mut running) = Box::pin(self.next_instance(&mut restarts)).await {
            let started_at = self.clock().monotonic();
            let started = Started::new(&self.mailbox, started_at);
            // A shutdown keeps accepting asks only for the stop hooks of instances that started before its `stopping`
            // phase.
            let is_awaited = !self.phases().stopping.is_set();
            let served = tokio::select! {
                biased;
                served = running.serve(&self.mailbox) => served,
                reason = self.out_of_time() => Served::Stop(reason),
            };
            let served = poll_fn(|_| running.poll_take_back(&self.mailbox)).await.unwrap_or(served);
            self.mailbox.return_room();

            let has_worked = running.has_worked && !matches!(served, Served::Stop(StopReason::WriteRefused));
            let has_crashed = matches!(served, Served::Panicked(..) | Served::Stop(StopReason::WriteRefused));
            // The mailbox stays open meanwhile, so a new message waits for the next instance.
            match served {
                Served::Stop(reason) => Box::pin(self.stop(running, reason, started, is_awaited)).await,
                Served::Panicked(panic, receipt) => Box::pin(self.crash(running, started, &panic, receipt)).await,
            }
            self.mailbox.topics.note_end();
            restarts.note_end(started_at, self.clock().monotonic(), has_crashed, has_worked);
        }

        self.mailbox.topics.close();
        self.mailbox.set_status(Status::Paused);
        Box::pin(self.mailbox.outbox.until(Outbox::is_empty)).await;
    }

    /// Waits until the running message or start hook must be cancelled. That happens in three cases:
    ///
    /// * The grace period of a shutdown ended [`AFTER_GRACE`] ago.
    /// * An operator asked to stop the actor [`AFTER_HOLD`] ago, and still holds it.
    /// * The key has moved, and its next actor may have been running for a while.
    pub(super) async fn out_of_time(&self) -> StopReason {
        when(|| self.is_over() || self.mailbox.is_held()).await;
        Box::pin(async {
            let over = async {
                when(|| self.is_over()).await;
                if self.phases().expired.unless(overlapped(&self.engine, &self.mailbox.term)).await.is_none() {
                    self.clock().sleep(AFTER_GRACE).await;
                }
            };
            let held = async {
                loop {
                    when(|| self.mailbox.is_held()).await;
                    self.clock().sleep(AFTER_HOLD).await;
                    if self.mailbox.is_held() {
                        return;
                    }
                }
            };
            tokio::select! {
                biased;
                () = over => {}
                () = held => {}
            }

            let Target { kind, key } = &self.mailbox.target;
            tracing::warn!(%kind, %key, "a live actor had to stop, so its running call was cancelled");
            self.mailbox.interruption().unwrap_or(StopReason::Operator)
        })
        .await
    }

    /// Drops the changes of a call that has not returned, and waits for the writes of all others. Returns false if one
    /// was refused.
    pub(super) async fn settle_writes(&self) -> bool {
        let Some(commits) = self.mailbox.commits() else { return true };
        commits.abandon_method();
        let is_stored = commits.settle().await;
        *self.mailbox.commits.lock() = None;
        is_stored
    }

    /// Drops an instance that has panicked, and fails the call in which it did.
    async fn crash(&self, running: Running, started: Started<'_>, panic: &str, receipt: Option<Receipt>) {
        self.discard(running);
        drop(started);
        let error = report_panic(&self.engine, &self.mailbox, panic);

        // Wait for the earlier calls' writes, so that this error does not overtake their replies. If a write was
        // refused, do not send the panic's text, which could reveal state that was never stored.
        if self.settle_writes().await
            && let Some(mut receipt) = receipt
        {
            receipt.respond(Err(error.into()));
        }
    }

    /// Drops the timers and streams, runs the stop hook, drops the instance, and waits for its writes.
    ///
    /// If `is_awaited`, a node that is shutting down keeps accepting asks until the hook has ended.
    async fn stop(&self, mut running: Running, reason: StopReason, started: Started<'_>, is_awaited: bool) {
        let kind = &self.mailbox.kind;
        kind.activity.lock().awaited_stop_hooks += u64::from(is_awaited);
        // A cancelled method may have made only half of its changes.
        self.mailbox.commits().inspect(|commits| commits.abandon_method());

        let mut result = self.run_stop_hook(&mut running, reason).await;
        self.discard(running);
        if !self.settle_writes().await {
            result = result.and(Err("its last changes were not stored".to_owned()));
        }

        if let Err(error) = &result {
            kind.count(Metric::LiveFailedStops, "");
            tracing::error!(
                kind = %kind.name,
                key = %self.mailbox.target.key,
                error,
                "the stop hook of a live actor failed; the actor has stopped, and the hook is not retried"
            );
        }
        let mut state = kind.activity.lock();
        drop(started);
        state.awaited_stop_hooks -= u64::from(is_awaited);
        state.failed_stop_hooks += u64::from(result.is_err());
    }

    /// Runs the stop hook within its time limit. It first waits for a [`StopTurn`], which bounds the concurrent hooks.
    async fn run_stop_hook(&self, running: &mut Running, reason: StopReason) -> Result<(), String> {
        let mailbox @ Mailbox { target, kind, stop_turn, .. } = &*self.mailbox;
        let panicked = |panic| format!("it panicked: {panic}");
        let timed_out = || "it timed out".to_owned();
        mailbox.set_status(Status::Between);
        guarded(target.span(None), async { running.instance().inputs().end(reason) }).await.map_err(panicked)?;
        self.phases().aborted.unless(StopTurn::take(mailbox)).await.ok_or_else(timed_out)?;

        mailbox.begin_call(CallName::Hook("on_stop"));
        let began = self.clock().monotonic();
        let concurrent = kind.options.stop_hooks - kind.stop_turns.available_permits();
        let hook = async { running.instance().stop().await.map_err(|error| describe(&error)) };
        let ended = tokio::select! {
            biased;
            ended = guarded(target.span(None), hook) => ended.map_err(panicked),
            () = self.phases().time_limit(self.clock(), stop_turn.used_up(self.clock(), STOP_HOOK_MAX)) => Err(timed_out()),
        };

        let now = self.clock().monotonic();
        kind.activity.lock().stop_time.observe(now.saturating_sub(began + stop_turn.waited(now)), concurrent);
        stop_turn.end();
        // Like a method, a hook that returns an error keeps its changes.
        let returned = ended?;
        returned.and(mailbox.commits().map_or(Ok(()), |commits| commits.end_method()))
    }

    /// Drops the application's value, whose `Drop` may panic too.
    fn discard(&self, running: Running) {
        self.mailbox.set_status(Status::Between);
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drop(running))) {
            drop(report_panic(&self.engine, &self.mailbox, &panic_message(&*panic)));
        }
    }
}
