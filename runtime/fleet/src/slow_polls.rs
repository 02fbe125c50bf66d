//! Detects handlers that block their thread by timing each `Future::poll`, and then starts a [pause](crate::blocking).
//!
//! During a pause, handlers of the kinds that have blocked are not polled, so that the other work on the
//! application's Tokio runtime can catch up.

use crate::blocking::Paused;
use crate::lease::Lease;
use crate::pool::Pool;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::ready;
use std::time::Duration;

/// A poll of this length counts as blocking.
const BLOCKING: Duration = Duration::from_millis(50);

/// The length of each phase of a pause. Waiting for a timer makes the runtime poll its sockets and other timers.
const PAUSE_PHASE: Duration = Duration::from_millis(1);

/// Awaits a handler, measures its polls, and holds it back during a pause.
pub(crate) async fn watch<F: Future>(pool: &Arc<Pool>, lease: &Lease, mut handler: Pin<&mut F>) -> F::Output {
    let clock = pool.host.clock();
    // A test clock can jump, which would look like blocking, or stand still, so that a pause would never end.
    if !clock.is_real() {
        return handler.await;
    }

    let mut has_started = false;
    poll_fn(|context| {
        // The first poll is exempt, because `starts::begin` has already waited for the pause.
        if std::mem::replace(&mut has_started, true) {
            ready!(pool.blocking.poll_turn(&lease.kind, Paused::All, context));
        }

        let began = clock.monotonic();
        lease.timing.lock().polled_since = Some(began);
        let polled = handler.as_mut().poll(context);
        lease.timing.lock().polled_since = None;

        let now = clock.monotonic();
        if now >= began + BLOCKING {
            pool.blocking.warn(lease, began, now);
            if pool.blocking.pause(&lease.kind) {
                pool.spawn(end_pause(pool.clone()));
            }
        }
        polled
    })
    .await
}

/// Ends a pause once the application's runtime has worked off its queue.
async fn end_pause(pool: Arc<Pool>) {
    loop {
        let sleeper = pool.clone();
        let turn = pool.application.spawn(async move { sleeper.sleep(PAUSE_PHASE).await });
        // The task fails only if that runtime shuts down, together with all handlers.
        if turn.await.is_err() || pool.blocking.relax() == Paused::None {
            return;
        }
    }
}

/// Logs the handlers that are blocking right now, since their poll may never end.
pub(crate) fn warn_of_blocked(pool: &Pool) {
    let now = pool.host.clock().monotonic();
    let polled = |lease: &Arc<Lease>| Some((lease.timing.lock().polled_since?, lease.clone()));
    let polled: Vec<_> = pool.lock().leases.values().filter_map(polled).collect();
    for (began, lease) in polled {
        pool.blocking.warn(&lease, began, now);
    }
}
