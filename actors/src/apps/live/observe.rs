//! Shows what a node's live actors are doing: to the metrics, the log, the problems reported to operators, and the test
//! kit.
//!
//! A live actor runs one call at a time, so a call that hangs blocks all its other messages. A watchdog task looks for
//! such calls and reports them. It also sends a tick once a second, for the timeouts in `ticks.rs`. The test kit needs
//! to know when all actors are idle, so that it can skip time.

use super::mailbox::{Mailbox, Status};
use super::ticks::TICK;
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
/// The ticks between two searches for hung calls. Calls record no time themselves, so a report can be this much late.
const TICKS_PER_SEARCH: u32 = 5;
/// The most hung actors that a node reports.
const REPORTED_MAX: usize = 100;

/// Starts the task that ticks and logs hung calls, unless it runs already. It uses the engine's runtime, because a hung
/// call may block the application's.
pub(super) fn start_watchdog(engine: &EngineHandle) {
    let Some(ticker) = engine.node.kinds.ticks.start() else { return };

    let activity = engine.node.kinds.activity.clone();
    let clock = engine.env.clock.clone();
    let watch = async move {
        loop {
            for _ in 0..TICKS_PER_SEARCH {
                clock.sleep(TICK).await;
                ticker.tick();
            }

            let mailboxes = activity.lock().mailboxes();
            let now = clock.monotonic();
            for mailbox in &mailboxes {
                log_if_hung(mailbox, now);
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
        (is_hung && !std::mem::replace(is_logged, true)).then(|| method.clone())
    });
    if let Some(method) = method {
        let (kind, key) = (&*mailbox.target.kind, &*mailbox.target.key);
        tracing::warn!(
            kind,
            key,
            method = &*method,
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
                method: method.to_string(),
                running_ms: now.saturating_sub(*since).as_millis() as u64,
            })
        })
    };
    let mailboxes = engine.node.kinds.activity.lock().mailboxes();
    mailboxes.iter().filter_map(|mailbox| hung(mailbox)).take(REPORTED_MAX).collect()
}

pub(crate) fn write_metrics(engine: &EngineHandle, samples: &mut SampleSet) {
    for (kind, counters) in &engine.node.kinds.activity.lock().kinds {
        samples.count(Metric::LiveActors, &[kind], counters.started.load(Ordering::Relaxed));
        samples.count(Metric::LiveMessages, &[kind], counters.pending());
        samples.count(Metric::LivePanics, &[kind], counters.panics.load(Ordering::Relaxed));
    }
}

/// The work and the timers of the live actors on a test node.
#[derive(Clone, Debug, Default)]
pub struct Outlook {
    /// The name of an actor that has work now.
    pub busy: Option<String>,
    /// The monotonic time of the next timer or idle stop.
    pub next_timer: Option<Duration>,
    /// True if the node has registered no such actors.
    pub is_unused: bool,
}

/// Returns the outlook of a test node, whose clock skips idle time.
pub fn outlook(engine: &EngineHandle) -> Outlook {
    let now = engine.env.clock.monotonic();
    let activity = &engine.node.kinds.activity;
    let is_starting = activity.lock().unstarted_singletons() > 0;
    let mailboxes = activity.lock().mailboxes();

    // This text stands in for the name of an actor that must always run and has not started yet.
    let busy = is_starting.then(|| "that always runs".to_owned());
    let mut outlook = Outlook { busy, next_timer: None, is_unused: activity.lock().kinds.is_empty() };
    for mailbox in &mailboxes {
        mailbox.inspect(|status, has_messages| match *status {
            // An actor whose start hook keeps failing must not keep the clock from advancing.
            Status::Retrying => {}
            Status::Waiting(timer) if !has_messages && timer.is_none_or(|at| at > now) => {
                outlook.next_timer = outlook.next_timer.into_iter().chain(timer).min();
            }
            _ => outlook.busy = Some(format!("{}/{}", mailbox.target.kind, mailbox.target.key)),
        });
    }
    outlook
}
