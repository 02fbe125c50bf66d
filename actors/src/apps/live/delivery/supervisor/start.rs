//! Decides when a key's next [`Instance`](crate::apps::live::Instance) starts, and runs its start hook.
//!
//! This is part of the key's task (`supervisor.rs`). An instance starts on *demand*, that is, for a queued message or a
//! subscriber. None starts while an operator *holds* the key (`hold.rs`), or before the pause that follows a crash is
//! over (`restart_pause.rs`).

use super::{Supervisor, when};
use crate::apps::live::delivery::successor::is_alone;
use crate::apps::live::envelope::Receipt;
use crate::apps::live::errors::not_run;
use crate::apps::live::handover::{self, Until};
use crate::apps::live::inputs::Inputs;
use crate::apps::live::mailbox::{CallName, Demand, Mailbox, Status};
use crate::apps::live::outbox::Outbox;
use crate::apps::live::reply::describe;
use crate::apps::live::response::guarded;
use crate::apps::live::restart_pause::Restarts;
use crate::apps::live::running::Running;
use crate::apps::live::target::Target;
use crate::apps::ownership_term::LOOK_EVERY;
use crate::shared::meters::table::Metric;
use crate::supervision::Role;
use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::task::Poll;

impl Supervisor {
    /// Starts an instance once somebody wants one. Returns `None` if this mailbox will have no further instance.
    pub(super) async fn next_instance(&self, restarts: &mut Restarts) -> Option<Running> {
        let mailbox @ Mailbox { target, term, .. } = &*self.mailbox;
        // Wait until the key's earlier actors have run their stop hooks.
        self.while_open(handover::wait(&self.engine, term, Some((&target.kind, &target.key)), Until::Stopped)).await?;

        loop {
            // An operator has stopped the actor. Wait until the operator releases it.
            if mailbox.enter_hold() {
                self.while_open(when(|| !mailbox.is_held())).await?;
                continue;
            }
            // If nobody wants an instance, close the mailbox, unless a message, subscriber or hold has just arrived.
            let Some(demand) = self.while_open(self.demand(restarts)).await? else {
                if mailbox.retire(self.is_closing()) {
                    return None;
                }
                continue;
            };

            // Do not start while this node's ownership is in doubt. Wait instead of giving up, because a late heartbeat
            // may still extend the node's lease.
            if !term.holds() {
                self.while_open(term.until_holds()).await?;
                continue;
            }
            // After a move, also wait while the next owner may be running an instance.
            if self.is_extended && !is_alone(&self.engine, term) {
                self.while_open(self.clock().sleep(LOOK_EVERY)).await?;
                continue;
            }

            if let Some(running) = self.start(demand, restarts).await {
                return Some(running);
            }
        }
    }

    /// Returns true once a shutdown no longer starts actors for subscribers.
    fn is_closing(&self) -> bool {
        self.phases().closed.is_set()
    }

    /// Waits until somebody wants an instance and the pause before a restart is over. Returns `None` if nobody does,
    /// or if an operator holds the key.
    async fn demand(&self, restarts: &Restarts) -> Option<Demand> {
        let mailbox = &*self.mailbox;
        let clock = self.clock();
        // After a crash, even a message must wait. A shutdown or an operator's hold ends that pause early.
        // A test's `settle` skips no time, and must still run the messages behind a panic.
        if clock.monotonic() < restarts.for_message && !clock.skips() {
            mailbox.set_status(Status::Paused);
            tokio::select! {
                biased;
                () = when(|| self.is_closing() || mailbox.is_held()) => {}
                () = clock.sleep_until(restarts.for_message) => {}
            }
        }

        // Race a message against `subscriber`, which ends when one may start the actor, and `nobody`, which ends when
        // the mailbox may close.
        let is_failing = restarts.failing_since.is_some();
        let subscriber = async {
            when(|| mailbox.has_subscriber() && !self.is_closing()).await;
            if clock.monotonic() < restarts.for_subscriber {
                // A test clock must not stop at each retry of a start hook that keeps failing.
                mailbox.set_status(Status::Waiting((!is_failing).then_some(restarts.for_subscriber)));
                clock.sleep_until(restarts.for_subscriber).await;
            }
        };
        let nobody = async {
            // After a failed start, keep the mailbox open for the idle time. A new mailbox would forget the failure, so
            // every further message would log it again.
            if is_failing && !self.is_extended {
                self.phases().stopping.unless(clock.sleep(mailbox.kind.options.idle)).await;
            }
            when(|| !mailbox.has_subscriber() || self.is_closing()).await;
            // Deliver the actor's outgoing messages first, or those of the key's next mailbox could overtake them.
            if !mailbox.outbox.is_empty() {
                mailbox.set_status(Status::Waiting(None));
                mailbox.outbox.until(Outbox::is_empty).await;
            }
        };

        let demand = tokio::select! {
            biased;
            () = when(|| mailbox.is_held()) => None,
            message = poll_fn(|_| self.mailbox.first_demand().map_or(Poll::Pending, Poll::Ready)) => Some(message),
            () = subscriber => (mailbox.has_subscriber() && !self.is_closing()).then_some(Demand::Subscriber),
            () = nobody => None,
        };
        mailbox.set_status(Status::Between);
        demand
    }

    /// Runs the start hook.
    ///
    /// A failed start hook fails an ask. A tell has no caller who could retry it, so it waits for another start.
    async fn start(&self, demand: Demand, restarts: &mut Restarts) -> Option<Running> {
        let mailbox @ Mailbox { target, kind, .. } = &*self.mailbox;
        kind.count(Metric::LiveStarts, start_reason(demand, restarts));
        mailbox.topics.note_start();
        mailbox.set_status(Status::running(CallName::Hook("start")));

        let inputs = Inputs::new(self.engine.clone(), self.mailbox.clone());
        let started = tokio::select! {
            biased;
            started = guarded(target.span(None), async { kind.definition.start(inputs).await }) => Some(started),
            _ = self.out_of_time() => None,
        };
        let error = match started {
            Some(Ok(Ok(instance))) => match mailbox.commits().map_or(Ok(()), |commits| commits.end_method()) {
                Ok(()) => {
                    restarts.failing_since = None;
                    *mailbox.start_error.lock() = None;
                    return Some(Running::new(instance, mailbox, self.clock().monotonic()));
                }
                Err(error) => Some(error),
            },
            Some(Ok(Err(error))) => Some(describe(&error)),
            Some(Err(panic)) => {
                kind.counters.panics.fetch_add(1, Ordering::Relaxed);
                Some(format!("it panicked: {panic}"))
            }
            None => None,
        };
        self.settle_writes().await;
        // A hook that was cancelled has not failed, so its message waits for the next start.
        let error = error?;

        mailbox.set_status(Status::Paused);
        let ask = if demand == Demand::Ask { self.mailbox.take_first() } else { None };
        self.report_failed_start(&error, restarts.failing_since.is_none(), ask.map(|envelope| envelope.receipt));

        let pause = restarts.note_failed_start(self.clock().monotonic());
        if demand == Demand::Tell {
            self.while_open(self.clock().sleep(pause)).await;
        }
        None
    }

    /// Logs a failed start if it is the first in a row, and fails the ask that waits for it, if any.
    fn report_failed_start(&self, error: &str, is_first: bool, receipt: Option<Receipt>) {
        let Target { kind, key } = &self.mailbox.target;
        let message = format!("the start hook of the actor {kind:?} with the key {key:?} failed: {error}");
        *self.mailbox.start_error.lock() = Some(error.into());
        if is_first {
            tracing::error!(
                %kind,
                %key,
                error,
                "the start hook of a live actor failed; the actor handles no messages until a later start succeeds"
            );
            self.engine.env.tree.fail(Role::LiveActor, Some(self.mailbox.term.partition), &message);
        }
        if let Some(mut receipt) = receipt {
            receipt.respond(Err(not_run(message).into()));
        }
    }
}

/// Returns the label under which a start is counted.
const fn start_reason(demand: Demand, restarts: &Restarts) -> &'static str {
    match demand {
        _ if restarts.failing_since.is_some() => "retry",
        _ if restarts.has_crashed => "crash",
        Demand::Ask | Demand::Tell => "message",
        Demand::Subscriber => "subscriber",
    }
}
