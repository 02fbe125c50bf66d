//! The task of one key. It starts and stops each [`Instance`](crate::apps::live::Instance) of the key's actor, and
//! hands the mailbox over after a move.
//!
//! The task has up to three stages:
//!
//! 1. It serves the mailbox until the key is idle or the [ownership term](crate::apps::ownership_term) ends
//!    (`start.rs` and `lifecycle.rs`).
//! 2. It closes the mailbox. It returns the queued asks, whose callers wait for a reply, to those callers. It forwards
//!    the tells, which expect no reply, to the next owner.
//! 3. If that owner cannot decode the tells, this node keeps them. It extends the ownership term for this key and runs
//!    them, while the next actor waits.

mod lifecycle;
mod start;

use super::Target;
use super::successor::overlapped;
use crate::apps::live::activity::{Phases, Registration};
use crate::apps::live::envelope::Envelope;
use crate::apps::live::kind::Opened;
use crate::apps::live::mailbox::Mailbox;
use crate::apps::live::preload::preload;
use crate::apps::live::scope::{self, Code};
use crate::apps::live::waking;
use crate::apps::ownership_term::LOOK_EVERY;
use crate::engine::EngineHandle;
use crate::supervision::{Role, RunningGuard};
use futures::future::join;
use leasehold_backend::{Backoff, Clock};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// The pauses before rejected tells are offered again.
const OFFER_PAUSES: Backoff = Backoff::new(LOOK_EVERY, Duration::from_secs(5));

/// The supervisor of one key in one ownership term.
struct Supervisor {
    engine: Arc<EngineHandle>,
    mailbox: Arc<Mailbox>,
    /// Lets the key's next owner, and a shutdown, find this actor and wait for it.
    registration: Registration,
    /// True once the key has moved and this node runs the tells that it kept.
    is_extended: bool,
    /// Counts the actor in the supervision statistics.
    _running: RunningGuard,
}

/// Starts the supervisor of a new mailbox.
pub(super) fn start(mailbox: Arc<Mailbox>, opened: Opened) {
    let engine = mailbox.engine.clone();
    let Opened { registration, actor_permit } = opened;
    waking::follow_term(&engine, &mailbox.term);
    let running = engine.env.tree.enter(Role::LiveActor, 1);
    let supervisor =
        Supervisor { engine: engine.clone(), mailbox, registration, is_extended: false, _running: running };
    engine.env.tasks.spawn_application(supervisor.run(actor_permit));
}

/// Waits for a condition without asking to be woken.
///
/// Whoever changes what such a condition reads also wakes the key's task. For flags, `waking.rs` does that.
fn when(condition: impl Fn() -> bool) -> impl Future<Output = ()> {
    poll_fn(move |_| if condition() { Poll::Ready(()) } else { Poll::Pending })
}

impl Drop for Supervisor {
    /// Closes the mailbox. Queued asks return to their callers, who look for the next owner. Queued tells are lost.
    fn drop(&mut self) {
        self.mailbox.close();
        self.mailbox.topics.close();
        // At the node's end, these may still refer to the mailbox, and would keep it in memory.
        self.mailbox.outbox.clear();
        self.mailbox.end_lending();
        let commits = self.mailbox.commits.lock().take();
        drop(commits);
    }
}

impl Supervisor {
    fn phases(&self) -> &Phases {
        &self.mailbox.kind.activity.phases
    }

    fn clock(&self) -> &dyn Clock {
        &*self.engine.env.clock
    }

    /// Returns true once the ownership term or the grace period of a shutdown has ended.
    fn is_over(&self) -> bool {
        self.mailbox.term.ended.is_set() || self.phases().expired.is_set()
    }

    /// Runs `work`, unless the ownership term or the grace period of a shutdown ends first.
    async fn while_open<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = when(|| self.is_over()) => None,
            done = work => Some(done),
        }
    }

    /// Runs until the key is idle, the ownership term ends or the node stops. `actor_permit` counts the actor toward
    /// its kind's `actors_max`.
    async fn run(mut self, actor_permit: OwnedSemaphorePermit) {
        poll_fn(|context| Poll::Ready(self.mailbox.task.get_or_init(|| context.waker().clone()))).await;
        // See `waking.rs`, which has the other half of this fence.
        fence(Ordering::SeqCst);

        let terms = self.engine.env.terms.clone();
        let mut work = pin!(async {
            let kept = self.run_term(Some(actor_permit)).await;
            if !kept.is_empty() {
                Box::pin(self.run_kept(kept)).await;
            }
        });
        poll_fn(move |context| {
            preload(&*work, usize::MAX);
            if terms.node_ended.is_set() { Poll::Ready(()) } else { work.as_mut().poll(context) }
        })
        .await;
    }

    /// Serves the mailbox, and then hands it over. Returns the tells that this node must run itself.
    ///
    /// The second call, from [`Self::run_kept`], always returns none.
    async fn run_term(&self, actor_permit: Option<OwnedSemaphorePermit>) -> Vec<Envelope> {
        let mut serve = pin!(scope::enter(self.mailbox.clone(), Code::Instance, self.serve()));
        // Every message passes through this wait, so it has no further layer of futures.
        let has_ended = poll_fn(|context| match serve.as_mut().poll(context) {
            Poll::Pending if !self.is_over() => Poll::Pending,
            polled => Poll::Ready(polled.is_ready()),
        })
        .await;

        // Forwarding does not wait for the running message, which may itself be sending to the next owner.
        Box::pin(async move {
            // Set once the last instance has stopped.
            let is_served = AtomicBool::new(false);
            let finish = async {
                if !has_ended {
                    serve.await;
                }
                // The forwarded messages may need this permit, if the next actor is on this node too.
                drop(actor_permit);
                is_served.store(true, Ordering::Relaxed);
            };
            join(finish, self.hand_over(&is_served)).await.1
        })
        .await
    }

    /// Closes the mailbox, and forwards its tells. Returns them instead if the next owner cannot run them.
    async fn hand_over(&self, is_served: &AtomicBool) -> Vec<Envelope> {
        let Mailbox { target, term, .. } = &*self.mailbox;
        let progress = self.registration.progress();
        let mut tells = self.mailbox.close();
        // Without a next owner the tells are dropped, and the shutdown logs their number.
        if !term.ended.is_set() {
            tells.clear();
        }
        if !self.is_extended && self.must_keep(&mut tells).await {
            progress.forwarded.set();
            return tells;
        }

        // Forward the tells while the last instance stops. The next owner waits for each of the two steps separately.
        let forward = async {
            let rejected = target.forward(&self.engine, tells, term).await;
            progress.forwarded.set();
            self.offer_again(rejected).await;
        };
        let stop = async {
            when(|| is_served.load(Ordering::Relaxed)).await;
            progress.stopped.set();
        };
        join(forward, stop).await;
        Vec::new()
    }

    /// Retries rejected tells until an owner accepts them. At the end of a shutdown, the rest counts as dropped.
    ///
    /// They cannot run here: the next actor may have started, and the hooks of a second one would overwrite its state.
    async fn offer_again(&self, mut tells: Vec<Envelope>) {
        if tells.is_empty() {
            return;
        }
        let target @ Target { kind, key } = &self.mailbox.target;
        tracing::warn!(
            %kind,
            %key,
            count = tells.len(),
            "a live actor moved to a node that cannot read some messages; this node will keep trying to deliver \
             them"
        );

        let mut backoff = OFFER_PAUSES;
        while !tells.is_empty()
            && self.phases().expired.unless(self.clock().sleep(backoff.next_pause())).await.is_some()
        {
            tells = target.forward(&self.engine, tells, &self.mailbox.term).await;
        }
    }

    /// Returns true if this node must run the tells itself, because the next owner cannot.
    ///
    /// The borrow is mutable only because a message need not be `Sync`.
    async fn must_keep(&self, tells: &mut [Envelope]) -> bool {
        if tells.is_empty() || self.engine.env.cluster.is_none() {
            return false;
        }
        let messages: Option<Vec<_>> = tells.iter().map(|tell| tell.message.encode().ok()).collect();
        self.mailbox.target.must_keep(&self.engine, &self.mailbox.term, messages.as_deref()).await
    }

    /// Runs the tells that the next owner cannot decode, although their key has moved.
    ///
    /// If that owner may have stopped waiting for this node, this ends early and forwards the remaining tells after
    /// all.
    async fn run_kept(&mut self, tells: Vec<Envelope>) {
        let Target { kind, key } = &self.mailbox.target;
        tracing::info!(
            %kind,
            %key,
            count = tells.len(),
            "a live actor is moving to a node that cannot read its messages, so this node will handle the queued \
             messages"
        );
        self.mailbox = self.mailbox.extended(tells);
        self.is_extended = true;

        let term = &self.mailbox.term;
        let mut run = pin!(self.run_term(None));
        tokio::select! {
            biased;
            _ = &mut run => term.ended.set(),
            () = overlapped(&self.engine, term) => {
                term.ended.set();
                run.await;
            }
        }
    }
}
