//! Lets the running step bodies of a cancelled or timed-out attempt finish, and stores their results before the undos
//! or the retry begin.
//!
//! A body that has taken effect needs a stored result, or its undo would never run. So the worker lingers: it keeps
//! the lease for a grace period (`cancel_grace`), in which it starts no step and stores only results.

use super::poller::Poller;
use super::site::Shared;
use super::state::Stop;
use futures::FutureExt;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::steps::NewEntry;
use std::pin::pin;
use std::time::Duration;

/// Polls the handler until its bodies have ended, or neither the grace nor the lease lasts any longer.
pub(super) async fn linger(run: &Shared, poller: &mut Poller) {
    let context = &run.context;
    let clock = context.engine().clock();
    let ttl = Duration::from_millis(run.task.claimed.lease_ttl_ms);
    let end = run.now().saturating_add(context.cancel_grace().max(ttl));
    let mut renew_at = run.now();
    run.state().stop(Stop::Leave);

    loop {
        // Poll the handler once, and collect the results that its bodies have queued.
        if run.now() <= end {
            poller.beside(std::future::ready(())).await;
        }
        let (entries, is_running) = {
            let mut state = run.state();
            state.writes.keep_only_results();
            (state.writes.take_batch(), !state.bodies.is_empty() && run.now() < end)
        };

        // Every write extends the lease, so an empty one serves as a renewal.
        if !entries.is_empty() || is_running && run.now() >= renew_at {
            // Renew every third of the lease's length, until one more lease reaches the end of the grace period.
            renew_at = if run.now() + ttl < end { run.now() + ttl / 3 } else { end };
            let mut storing = pin!(store(run, entries.clone()));
            // During an outage the write is retried, possibly beyond `end`. The handler is polled only until `end`, and
            // the write is then awaited alone.
            let stored = tokio::select! {
                biased;
                () = clock.sleep_until(end) => None,
                stored = poller.beside(&mut storing) => Some(stored),
            };
            let stored = match stored {
                Some(stored) => stored,
                None => storing.await,
            };
            if let Err(error) = stored {
                warn_of_lost_undos(run, &entries, &error);
            }
        } else if is_running {
            // Wait until the handler moves or the next renewal is due.
            poller.rest(Some(&mut clock.sleep_until(renew_at).boxed())).await;
        } else {
            return;
        }
    }
}

/// Writes late results to the journal. Without entries, it only extends the lease.
async fn store(run: &Shared, mut entries: Vec<NewEntry>) -> EngineResult<()> {
    // An entry may already be stored: its write succeeded, the response was lost, and the retry was refused because of
    // the cancellation. Skip such entries, because a step with two results would be undone twice.
    let mut after = (!entries.is_empty()).then(|| run.state().journal.length);
    while let Some(known) = after {
        let page = run.context.plain.list_steps(known).await?;
        entries.retain(|new| !page.items.iter().any(|stored| (stored.kind, &stored.name) == (new.kind, &new.name)));
        after = page.next;
    }
    let seen = run.state().journal.length;
    run.context.linger(seen, entries).await
}

/// Logs each step whose undo will not run because its result could not be stored.
fn warn_of_lost_undos(run: &Shared, entries: &[NewEntry], error: &EngineError) {
    let execution = run.context.execution_id();
    tracing::debug!(%execution, %error, "could not write to the journal of a finished execution");
    for step in entries.iter().filter(|entry| entry.undo.is_some()).map(|entry| entry.name.as_deref()) {
        tracing::warn!(
            %execution,
            step,
            %error,
            "dropped a step's result that arrived after the execution finished, so the step's undo will not run"
        );
    }
}
