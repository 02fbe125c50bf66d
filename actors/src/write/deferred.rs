//! Delivers the intents of a partition and fires its timers.
//!
//! These functions run in the partition's reconcilers. They decide nothing, and any of them may be cut off.

use super::router::Router;
use crate::env::store_error::engine_error;
use futures::future::join_all;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::command::limits::{ApplyEffects, StopLease};
use leasehold_core::command::{Command, Defer, Operation, ReceivePosts, RunDeferred};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Effect, Intent, KeptKind, Named, PostPlace, Record, Timer};
use leasehold_core::time::TimestampMs;
use leasehold_protocol::decode_command;
use std::sync::Arc;

/// The most timers that fire together.
const TIMERS: usize = 128;

/// The length of the first page. Mostly one timer is due, and those behind it may be large.
const FIRST_TIMERS: usize = 8;

/// The time after which a due timer that did not fire is tried again.
pub(crate) const RETRY_MS: u64 = 1000;

/// Returns once the target has stored the effects. Posts keep their order, and so do all others.
///
/// Posts go last, because a full store holds them up.
pub(crate) async fn deliver(
    router: &Router,
    sender: Partition,
    home: Partition,
    intents: &[Arc<Intent>],
) -> EngineResult<()> {
    if !router.env().options.partitions.contains(home) {
        tracing::warn!(partition = %home, "an intent is dropped, because its partition does not exist");
        return Ok(());
    }
    let (mut effects, mut posts) = (Vec::new(), Vec::new());
    for intent in intents {
        for (index, effect) in (0..).zip(&intent.effects) {
            match effect.clone() {
                Effect::Post(post) => {
                    posts.push((PostPlace { epoch: intent.epoch, number: intent.number, index }, post));
                }
                other => effects.push(other),
            }
        }
    }
    let is_on_limit = |effect: &Effect| !matches!(effect, Effect::Stop(_) | Effect::Command(_));
    for effects in effects.chunk_by(|one, next| is_on_limit(one) && is_on_limit(next)) {
        match effects {
            [Effect::Stop(stop)] => router.submit(StopLease(stop.clone())).await?,
            [Effect::Command(command)] => _ = run(router, decode_command(command.bytes())?, None).await?,
            _ => router.submit(ApplyEffects { home, effects: effects.to_vec() }).await?,
        }
    }
    while !posts.is_empty() {
        let count = router.submit(ReceivePosts { home, sender, posts: posts.clone() }).await?;
        posts.drain(..count);
    }
    Ok(())
}

/// Returns true once the outcome of a command is durable, and false if its timer did not fire.
async fn run(router: &Router, command: Command, timer: Option<Arc<Timer>>) -> EngineResult<bool> {
    let op = command.name();
    let ran = router.submit(RunDeferred::new(command, timer)).await?;
    if let Some(Err(error)) = ran.as_deref() {
        tracing::debug!(op, %error, "the command of a timer or an intent was refused");
    }
    Ok(ran.is_some())
}

async fn fire(router: &Router, home: Partition, timer: Arc<Timer>) -> EngineResult<bool> {
    let command = if timer.command.subject().partition(&router.env().options.partitions) == home {
        decode_command(timer.command.bytes())?
    } else {
        Defer::new(home).send(timer.command.clone()).into_command()
    };
    run(router, command, Some(timer)).await
}

/// Fires the timers up to a time. Returns the time of the next turn, and a failure if there was any.
///
/// A timer that fails stays and holds up no other.
pub(crate) async fn fire_due(
    router: &Router,
    home: Partition,
    until: TimestampMs,
) -> (Option<TimestampMs>, Option<EngineError>) {
    let env = router.env();
    let (mut after, mut again, mut failure) = (None, false, None);
    let mut asked = FIRST_TIMERS;
    let first_later = loop {
        let page = match env.backend.scan_kept(home, KeptKind::Timer.into(), after.as_ref(), asked).await {
            Ok(page) => page,
            Err(error) => {
                (again, failure) = (true, Some(engine_error("load", env.backend.tag(), error)));
                break None;
            }
        };
        let (due, later): (Vec<_>, Vec<_>) =
            page.iter().filter_map(Record::named::<Timer>).partition(|timer| timer.at <= until);
        after = due.get(asked - 1).map(|last| last.key());
        asked = TIMERS;
        for fired in join_all(due.into_iter().map(|timer| fire(router, home, timer))).await {
            again |= fired != Ok(true);
            failure = fired.err().or(failure);
        }
        if after.is_none() {
            break later.first().map(|timer| timer.at);
        }
    };
    (first_later.into_iter().chain(again.then(|| env.time.now().plus(RETRY_MS))).min(), failure)
}
