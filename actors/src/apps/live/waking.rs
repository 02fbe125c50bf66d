//! Wakes the tasks of live actors when their ownership term ends, in each phase of a shutdown, and at the node's end.
//!
//! An actor's task only reads the flags of these events. Waiting on each flag itself would make an idle actor larger,
//! and every message slower.

use super::mailbox::Mailbox;
use crate::apps::flag::Flag;
use crate::apps::ownership_term::OwnershipTerm;
use crate::engine::EngineHandle;
use futures::FutureExt;
use futures::future::join3;
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};

/// Starts the task that wakes all actors of the node.
pub(super) fn follow_node(engine: &EngineHandle) {
    let (activity, terms) = (engine.node.kinds.activity.clone(), engine.env.terms.clone());
    let follow = async move {
        let wake_all = || wake(|| activity.lock().mailboxes());
        let wake_at = async |phase: &Flag| {
            phase.wait().await;
            wake_all();
        };

        let phases = &activity.phases;
        let shutdown = join3(wake_at(&phases.closed), wake_at(&phases.stopping), wake_at(&phases.expired));
        terms.node_ended.unless(shutdown).await;
        terms.node_ended.wait().await;
        wake_all();
    };
    engine.env.tasks.spawn_application(follow.boxed());
}

/// Starts the task that wakes the actors of an ownership term at its end, unless it runs already.
pub(super) fn follow_term(engine: &EngineHandle, term: &OwnershipTerm) {
    if term.has_live_actors.swap(true, Ordering::Relaxed) {
        return;
    }

    let (activity, terms, term) = (engine.node.kinds.activity.clone(), engine.env.terms.clone(), term.clone());
    let follow = async move {
        terms.node_ended.unless(term.ended.wait()).await;
        let epochs = term.epoch..term.epoch + 1;
        wake(|| activity.lock().actors(term.partition, epochs).flat_map(|actors| actors.values().cloned()).collect());
    };
    engine.env.tasks.spawn_application(follow.boxed());
}

/// Wakes actors after a flag has been set. The list is copied, so that its lock is free while they are woken.
fn wake(mailboxes: impl FnOnce() -> Vec<Arc<Mailbox>>) {
    // A task that starts now has the same fence. So either it sees the flag, or this function sees its waker.
    fence(Ordering::SeqCst);
    for mailbox in mailboxes() {
        mailbox.wake();
    }
}
