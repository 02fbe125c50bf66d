//! Shows what a node's live actors are doing: to the metrics, the log and operators.
//!
//! A live actor runs one call at a time, so a call that hangs blocks all its other messages. A watchdog task looks for
//! such calls and reports them. It also sends a tick once a second for the timeouts in `ticks.rs`.

use super::mailbox::{Mailbox, Status};
use super::ticks::{TICK, Ticker};
use crate::cluster::protocol::HungActor;
use crate::engine::EngineHandle;
use crate::shared::meters::SampleSet;
use crate::shared::meters::table::Metric;
use crate::supervision::Role;
use futures::FutureExt;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time after which a running call is reported.
pub(crate) const HUNG_AFTER: Duration = Duration::from_secs(30);
/// The least ticks between two searches for hung calls. Calls record no time themselves, so a report can be this late.
const TICKS_PER_SEARCH: usize = 5;
/// With more actors, the searches are further apart, so that their cost per second does not grow.
const SEARCHED_PER_TICK: usize = 20_000;
/// The most hung actors that a node reports.
const REPORTED_MAX: usize = 100;

/// Starts the task that ticks and logs hung calls. It uses the engine's runtime, because a hung call may block the
/// application's.
pub(super) fn start_watchdog(engine: &EngineHandle, ticker: Ticker) {
    let activity = engine.node.kinds.activity.clone();
    let clock = engine.env.clock.clone();
    let watch = async move {
        let mut ticks = TICKS_PER_SEARCH;
        loop {
            for _ in 0..ticks {
                clock.sleep(TICK).await;
                ticker.tick();
                // A message that ends just as a shutdown begins to watch may not have seen that, so repeat its signal.
                activity.note_change();
            }

            let mailboxes = activity.lock().mailboxes();
            ticks = TICKS_PER_SEARCH.max(mailboxes.len() / SEARCHED_PER_TICK);
            let now = clock.monotonic();
            for mailbox in mailboxes {
                log_if_hung(&mailbox, now);
                tokio::task::coop::consume_budget().await;
            }
        }
    };
    engine.env.tasks.spawn_job(Role::Findings, watch.boxed());
}

/// Notes when a call was first seen, and logs it once if it has run for [`HUNG_AFTER`] since then.
fn log_if_hung(mailbox: &Mailbox, now: Duration) {
    let method = mailbox.inspect(|status, _| {
        let Status::Running { method, seen_at, is_logged } = status else { return None };
        let is_hung = now >= *seen_at.get_or_insert(now) + HUNG_AFTER;
        (is_hung && !std::mem::replace(is_logged, true)).then_some(*method)
    });
    if let Some(method) = method {
        let (kind, key) = (&*mailbox.target.kind, &*mailbox.target.key);
        tracing::warn!(
            kind,
            key,
            method = method.text(&mailbox.kind),
            "a live actor's call has run for 30 seconds, and blocks its other messages; set timeouts on what it \
             awaits, or return `Later`"
        );
    }
}

/// Returns the actors of this node that the watchdog has reported, and whose call still runs.
pub(crate) fn hung_actors(engine: &EngineHandle) -> Vec<HungActor> {
    let now = engine.env.clock.monotonic();
    let hung = |mailbox: &Mailbox| {
        mailbox.inspect(|status, _| {
            let Status::Running { method, seen_at: Some(since), is_logged: true } = status else { return None };
            Some(HungActor {
                kind: mailbox.target.kind.to_string(),
                key: mailbox.target.key.to_string(),
                method: method.text(&mailbox.kind).to_owned(),
                running_ms: now.saturating_sub(*since).as_millis() as u64,
            })
        })
    };
    let mailboxes = engine.node.kinds.activity.lock().mailboxes();
    mailboxes.iter().filter_map(|mailbox| hung(mailbox)).take(REPORTED_MAX).collect()
}

pub(crate) fn write_metrics(engine: &EngineHandle, samples: &mut SampleSet) {
    let state = engine.node.kinds.activity.lock();
    for (kind, counters) in &state.kinds {
        samples.count(Metric::LiveActors, &[kind], counters.started.load(Ordering::Relaxed));
        samples.count(Metric::LiveMessages, &[kind], counters.pending());
        samples.count(Metric::LivePanics, &[kind], counters.panics.load(Ordering::Relaxed));
        // An alert on an increase needs the series before its first event.
        samples.count(Metric::LiveFailedStops, &[kind], 0);
        samples.count(Metric::LiveDroppedTells, &[kind], 0);

        let calls = counters.calls();
        samples.count(Metric::LiveCalls, &[kind, "ok"], calls.ok);
        samples.count(Metric::LiveCalls, &[kind, "error"], calls.failed);
        samples.histogram(Metric::LiveCallTime, &[kind], &calls.durations);
    }

    for ((metric, kind, label), count) in &state.events {
        let labels: &[&str] = if label.is_empty() { &[kind] } else { &[kind, label] };
        samples.count(*metric, labels, *count);
    }
}

/// Returns the number of instances on this node, for each registered kind.
pub fn instance_counts(engine: &EngineHandle) -> Vec<(String, u64)> {
    let state = engine.node.kinds.activity.lock();
    state.kinds.iter().map(|(kind, counters)| (kind.to_string(), counters.started.load(Ordering::Relaxed))).collect()
}

/// One instance, as an operator sees it.
#[derive(Clone, Debug)]
pub struct InstanceView {
    /// The time since its start hook ended.
    pub age: Duration,
    /// The number of queued messages.
    pub queued: u64,
    /// The name of the running method or hook.
    pub running: Option<String>,
}

/// Describes a key on this node, if it has an instance or a message that waits for one.
pub fn inspect(engine: &EngineHandle, kind: &str, key: &str) -> Option<InstanceView> {
    let mailbox = engine.node.kinds.activity.find(kind, key)?;
    let age = mailbox.started_at().map(|started_at| engine.env.clock.monotonic().saturating_sub(started_at));
    mailbox.inspect(|status, queued| {
        let running = if let Status::Running { method, .. } = status {
            Some(method.text(&mailbox.kind).to_owned())
        } else {
            None
        };
        let is_active = age.is_some() || running.is_some() || queued > 0;
        is_active.then(|| InstanceView { age: age.unwrap_or_default(), queued: queued as u64, running })
    })
}

/// Returns the error of a key's start hook on this node, unless a later start has succeeded.
pub fn start_error(engine: &EngineHandle, kind: &str, key: &str) -> Option<String> {
    engine.node.kinds.activity.find(kind, key)?.start_error.lock().as_deref().map(str::to_owned)
}
