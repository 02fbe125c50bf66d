//! Finishes the bodies of a cancelled or timed-out attempt, and stores their results before its undos or its retry.

use super::site::Shared;
use super::state::Stop;
use super::turns::Turns;
use futures::FutureExt;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::steps::{EntryKind, NewEntry};
use std::pin::pin;
use std::time::Duration;

/// Polls the handler until its bodies have ended, or neither the grace nor the lease lasts any longer.
pub(super) async fn linger(run: &Shared, turns: &mut Turns) {
    let (context, clock) = (&run.context, run.context.engine().clock());
    let (ttl, grace) = (Duration::from_millis(run.task.claimed.lease_ttl_ms), context.cancel_grace());
    let (began, mut renew_at) = (run.now(), run.now());
    let end = began.saturating_add(grace.max(ttl));
    run.state().stop(Stop::Leave);
    loop {
        if run.now() <= end {
            turns.beside(std::future::ready(())).await;
        }
        let (entries, is_running) = {
            let mut state = run.state();
            // A message that the handler never gets must stay untaken.
            state.queue.retain(|new| matches!(new.kind, EntryKind::Result | EntryKind::GaveUp) && new.of.is_none());
            (state.next_entries(), !state.bodies.is_empty() && run.now() < end)
        };
        if !entries.is_empty() || is_running && run.now() >= renew_at {
            renew_at = if run.now() + ttl < end { run.now() + ttl / 3 } else { end };
            let mut storing = pin!(store(run, entries.clone()));
            // The write outlasts any outage, but no body may go on after the end.
            let stored = tokio::select! {
                biased;
                () = clock.sleep_until(end) => None,
                stored = turns.beside(&mut storing) => Some(stored),
            };
            let stored = match stored {
                Some(stored) => stored,
                None => storing.await,
            };
            if let Err(error) = stored {
                warn_of_lost_undos(run, &entries, &error);
            }
        } else if is_running {
            turns.rest(Some(&mut clock.sleep_until(renew_at).boxed())).await;
        } else {
            return;
        }
    }
}

async fn store(run: &Shared, mut entries: Vec<NewEntry>) -> EngineResult<()> {
    if !run.state().has_version_2 {
        return Err(EngineError::Unavailable { op: "write_steps after the end" });
    }
    // A write that the end has refused may be the repeat of one that landed. A second result would be undone twice.
    let mut after = Some(run.state().journal.length).filter(|_| !entries.is_empty());
    while let Some(known) = after {
        let page = run.context.plain.list_steps(known).await?;
        entries.retain(|new| !page.items.iter().any(|stored| (stored.kind, &stored.name) == (new.kind, &new.name)));
        after = page.next;
    }
    let seen = run.state().journal.length;
    run.context.linger(seen, entries).await
}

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
