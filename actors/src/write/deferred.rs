//! Delivers the intents of a partition and fires its timers.
//!
//! These functions run in the partition's reconcilers. They change state only by submitting commands, so they can be
//! cancelled at any point and run again.
//!
//! An intent carries effects to one target partition: posts, stored commands, orders to stop a lease, and updates to
//! budgets and quotas. The timers here are stored commands with a due time, and not the timeouts and delays within an
//! execution's record.

use super::router::Router;
use crate::env::store_error::engine_error;
use futures::future::join_all;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::command::limits::{ApplyEffects, StopLease};
use leasehold_core::command::{Command, Defer, Operation, ReceivePosts, RunDeferred};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Effect, Intent, Named, PostPosition, Record, RecordKind, Timer};
use leasehold_core::time::TimestampMs;
use leasehold_protocol::decode_command;
use std::sync::Arc;

/// The maximum number of timers that fire concurrently.
const TIMERS_AT_ONCE: usize = 128;

/// The size of the first page. It is small, because usually only one timer is due and the others may be large.
const FIRST_PAGE_SIZE: usize = 8;

/// The time after which a due timer that did not fire is tried again.
pub(crate) const RETRY_MS: u64 = 1000;

/// Sends the effects of `intents` to the partition `home`, and returns once it has stored them.
///
/// Posts go last, because a full store blocks them. The order among the posts, and among the other effects, is kept.
pub(crate) async fn deliver(
    router: &Router,
    sender: Partition,
    home: Partition,
    intents: &[Arc<Intent>],
) -> EngineResult<()> {
    if !router.env().options.partitions.contains(home) {
        tracing::warn!(
            partition = %home,
            "dropped an internal update between partitions because its target partition does not exist"
        );
        return Ok(());
    }

    let mut effects = Vec::new();
    let mut posts = Vec::new();
    for intent in intents {
        for (index, effect) in (0..).zip(&intent.effects) {
            match effect.clone() {
                Effect::Post(post) => {
                    // The receiver uses this position to recognise a post that it has already applied.
                    posts.push((PostPosition { epoch: intent.epoch, number: intent.number, index }, post));
                }
                other => effects.push(other),
            }
        }
    }

    // Consecutive effects on budgets and quotas share one command.
    let is_on_limit = |effect: &Effect| !matches!(effect, Effect::Stop(_) | Effect::Command(_));
    for effects in effects.chunk_by(|one, next| is_on_limit(one) && is_on_limit(next)) {
        match effects {
            [Effect::Stop(stop)] => router.submit(StopLease(stop.clone())).await?,
            [Effect::Command(command)] => _ = run_command(router, decode_command(command.bytes())?, None).await?,
            _ => router.submit(ApplyEffects { home, effects: effects.to_vec() }).await?,
        }
    }

    // One command may accept only the first posts. It returns their number.
    while !posts.is_empty() {
        let count = router.submit(ReceivePosts { home, sender, posts: posts.clone() }).await?;
        posts.drain(..count);
    }
    Ok(())
}

/// Returns true once the outcome of a command is durable, and false if its timer did not fire.
async fn run_command(router: &Router, command: Command, timer: Option<Arc<Timer>>) -> EngineResult<bool> {
    let op = command.name();
    let ran = router.submit(RunDeferred::new(command, timer)).await?;
    if let Some(Err(error)) = ran.as_deref() {
        tracing::debug!(op, %error, "a timer's command or a deferred command was rejected");
    }
    Ok(ran.is_some())
}

/// Runs a timer's command. A command for another partition is stored as an intent instead.
async fn fire(router: &Router, home: Partition, timer: Arc<Timer>) -> EngineResult<bool> {
    let command = if timer.command.subject().partition(&router.env().options.partitions) == home {
        decode_command(timer.command.bytes())?
    } else {
        Defer::new(home).send(timer.command.clone()).into_command()
    };
    run_command(router, command, Some(timer)).await
}

/// Fires the timers that are due by `until`. Returns the time at which to run again, and the last error if any.
///
/// A timer that fails stays stored for a retry, and does not block the others.
pub(crate) async fn fire_due(
    router: &Router,
    home: Partition,
    until: TimestampMs,
) -> (Option<TimestampMs>, Option<EngineError>) {
    let env = router.env();
    let mut after = None;
    let mut needs_retry = false;
    let mut failure = None;
    let mut page_size = FIRST_PAGE_SIZE;

    let next_timer_at = loop {
        let page = match env.backend.scan_kept(home, RecordKind::Timer.into(), after.as_ref(), page_size).await {
            Ok(page) => page,
            Err(error) => {
                needs_retry = true;
                failure = Some(engine_error("load", env.backend.tag(), error));
                break None;
            }
        };

        let (due, later): (Vec<_>, Vec<_>) =
            page.iter().filter_map(Record::named::<Timer>).partition(|timer| timer.at <= until);
        // Another page is needed only if this one is full of due timers.
        after = due.get(page_size - 1).map(|last| last.key());
        page_size = TIMERS_AT_ONCE;

        for fired in join_all(due.into_iter().map(|timer| fire(router, home, timer))).await {
            needs_retry |= fired != Ok(true);
            failure = fired.err().or(failure);
        }

        if after.is_none() {
            break later.first().map(|timer| timer.at);
        }
    };

    let retry_at = needs_retry.then(|| env.time.now().plus(RETRY_MS));
    (next_timer_at.into_iter().chain(retry_at).min(), failure)
}
