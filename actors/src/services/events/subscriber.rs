//! Runs one subscription to the event logs, for `subscribe_events`.
//!
//! Each partition has a log, and the subscriber's cursor holds a position in each. The subscriber compares those with
//! the logs' *heads*, their latest positions, and reads the difference from the store. It then follows *pushes*, the
//! entries that the node broadcasts as they become durable. If a push is not the next entry after the cursor, some were
//! missed, and it compares again.
//!
//! It runs as a task, so a consumer that stops reading holds one page and no connection to the store.

use super::filter;
use super::positions::checked_ends;
use crate::engine::EngineHandle;
use crate::shared::logs::{Push, READS_MAX, SubscriberGuard};
use crate::supervision::Role;
use futures::{StreamExt, stream};
use leasehold_backend::{LoggedEvent, Sleep};
use leasehold_contract::{
    EngineError, EngineResult, EventCursor, EventFeed, EventItem, EventView, Feed, SUBSCRIPTIONS_MAX, Subscribe,
};
use leasehold_core::event::EventId;
use leasehold_core::log::{CursorTooOld, EventKey, LogStart};
use leasehold_core::partition::Partition;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, broadcast, mpsc};

const OP: &str = "subscribe_events";

/// The entries of one read.
const PAGE: usize = 256;

/// The items that wait for the consumer.
const QUEUE: usize = 64;

/// A checkpoint, which carries the cursor, is sent after this many events.
const CHECKPOINT_EVENTS: u32 = 100;
/// A checkpoint is also sent this long after the cursor has moved.
const CHECKPOINT_TIME: Duration = Duration::from_secs(1);

/// A subscription survives this many consecutive failures, with a pause after each.
const RETRIES: u32 = 60;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

struct Subscriber {
    engine: EngineHandle,
    /// The filters, and the cursor behind the last item sent.
    args: Subscribe,
    tag: Option<(String, String)>,
    items: mpsc::Sender<EngineResult<EventItem>>,
    /// The entries of all partitions, as they become durable.
    pushes: broadcast::Receiver<Push>,
    /// The partitions to read from the store, each up to a head.
    behind: VecDeque<(Partition, EventId)>,
    /// True if a push did not continue the cursor, so entries may have been missed.
    must_compare: bool,
    /// True once the subscriber has first reached the end of all logs.
    caught_up: bool,
    /// The events since the last checkpoint.
    since_checkpoint: u32,
    /// The monotonic time of the next checkpoint, if the cursor has moved since the last one.
    checkpoint_at: Option<Duration>,
}

/// Checks the arguments and starts the task.
pub(crate) async fn open(engine: &EngineHandle, mut args: Subscribe) -> EngineResult<EventFeed> {
    let log = &engine.env.log;
    let tag = filter::tag(&args)?;
    let store = *log.store.get().ok_or(EngineError::Unavailable { op: OP })?;
    let permit = log.permits.clone().try_acquire_owned().map_err(|_| EngineError::ResourceExhausted {
        pool: "subscriptions",
        max: SUBSCRIPTIONS_MAX as u64,
        retry_after_ms: Some(1000),
    })?;

    // Subscribe to pushes before taking the heads, so that no entry falls between the two.
    let attending = log.audience.attend();
    crate::cluster::relay::learn_heads(engine).await?;
    let pushes = log.pushes.subscribe();
    let heads = heads(engine)?;

    // `bound` validates the cursor for this store, and turns `NOW` into real positions. A caller's own cursor is bound
    // first, so that `checked_ends` can check it. `NOW` is bound afterwards, to the ends that were found.
    let is_from_now = args.cursor == EventCursor::NOW;
    if !is_from_now {
        args.cursor = args.cursor.bound(store, &heads)?;
    }
    let heads = tokio::select! {
        biased;
        () = engine.node.stopped.cancelled() => return Err(disconnected(&args)),
        ends = checked_ends(engine, &args, heads) => ends?,
    };
    if is_from_now {
        args.cursor = args.cursor.bound(store, &heads)?;
    }

    // Reject a cursor that trimming has overtaken now, so that the call fails instead of the stream.
    let behind = behind(&mut args, heads);
    let known = behind.iter().filter_map(|(partition, _)| Some((*partition, args.cursor.after(*partition)?)));
    let checks: Vec<_> = known.map(|(partition, after)| start_before(engine, partition, Some(after))).collect();
    let mut checks = stream::iter(checks).buffered(READS_MAX);
    loop {
        tokio::select! {
            biased;
            () = engine.node.stopped.cancelled() => return Err(disconnected(&args)),
            check = checks.next() => if check.transpose()?.is_none() { break },
        }
    }

    // Start the task. The feed's first item is a checkpoint with the starting cursor.
    let (items, mut queue) = mpsc::channel(QUEUE);
    let engine = engine.clone();
    let caught_up = behind.is_empty();
    let first = Ok(EventItem::Checkpoint { cursor: args.cursor.clone(), caught_up });
    let subscriber = Subscriber {
        engine,
        args,
        tag,
        items,
        pushes,
        behind,
        must_compare: false,
        caught_up,
        since_checkpoint: 0,
        checkpoint_at: None,
    };
    let task = subscriber.engine.env.tasks.clone().hold(Role::Request, subscriber.run((permit, attending)));
    let later = stream::poll_fn(move |context| {
        // The feed owns the task.
        let _task = &task;
        queue.poll_recv(context)
    });
    Ok(Feed::new(stream::iter([first]).chain(later)))
}

fn disconnected(args: &Subscribe) -> EngineError {
    EngineError::StreamDisconnected { cursor: args.cursor.to_string().into_bytes() }
}

/// Returns the head of each log.
///
/// Outside a cluster, it fails if this node does not own every partition. No push would report another owner's entries.
fn heads(engine: &EngineHandle) -> EngineResult<BTreeMap<Partition, EventId>> {
    let tips = engine.env.log.tips();
    match tips.iter().find(|(_, tip)| tip.owners == 0 && engine.env.cluster.is_none()) {
        Some((partition, _)) => Err(crate::write::router::unserved(*partition)),
        None => Ok(tips.into_iter().map(|(partition, tip)| (partition, tip.head)).collect()),
    }
}

/// Returns the logs that the cursor has not reached the end of. Skips those that cannot hold a wanted event.
fn behind(args: &mut Subscribe, heads: BTreeMap<Partition, EventId>) -> VecDeque<(Partition, EventId)> {
    let mut behind = VecDeque::new();
    for (partition, head) in heads {
        if !filter::concerns(args, partition) {
            args.cursor.pass_entry(partition, head);
        } else if args.cursor.after(partition) < Some(head) {
            behind.push_back((partition, head));
        }
    }
    behind
}

/// Returns the last trimmed entry of a log. Fails with `CursorTooOld` if `after` is before that entry.
async fn start_before(
    engine: &EngineHandle,
    partition: Partition,
    after: Option<EventId>,
) -> EngineResult<Option<EventId>> {
    let _turn = engine.env.log.reads.acquire().await;
    let Some(start) = engine.load_named::<LogStart>(OP, partition, LogStart::only_key()).await? else {
        return Ok(None);
    };
    if after.is_some_and(|after| after < start.removed_through) {
        return Err(CursorTooOld { removed_until: start.removed_until }.into());
    }
    Ok(Some(start.removed_through))
}

impl Subscriber {
    /// Delivers events until an error or a shutdown, which becomes the stream's last item.
    async fn run(mut self, permit: (OwnedSemaphorePermit, SubscriberGuard)) {
        let items = self.items.clone();
        let stopped = self.engine.node.stopped.clone();
        let tasks = self.engine.env.tasks.clone();
        let refusal = tokio::select! {
            biased;
            () = stopped.cancelled() => None,
            refusal = tasks.catch(Role::Request, self.deliver()) => refusal.unwrap_or_default(),
        };
        let error = refusal.unwrap_or_else(|| disconnected(&self.args));
        // Release the permits first, because the last send may wait for a consumer that has stopped reading.
        drop((self, permit));
        // It fails only if the consumer has gone.
        drop(items.send(Err(error)).await);
    }

    /// Delivers until it fails. Returns `None` if a later subscription may succeed.
    async fn deliver(&mut self) -> Option<EngineError> {
        let mut failures = 0;
        let mut timer = None;
        loop {
            match self.step(&mut timer).await {
                Ok(()) => failures = 0,
                Err(error) if !error.is_retryable() => return Some(error),
                Err(error) if failures == RETRIES => {
                    tracing::debug!(%error, "a subscription has ended");
                    return None;
                }
                Err(_) => {
                    failures += 1;
                    self.engine.env.clock.sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Does one unit of work: sends a page from the store if the cursor is behind, and otherwise waits for a push.
    async fn step(&mut self, timer: &mut Option<Sleep>) -> EngineResult<()> {
        if self.must_compare {
            self.pushes = self.pushes.resubscribe();
            let ends = checked_ends(&self.engine, &self.args, heads(&self.engine)?).await?;
            self.behind = behind(&mut self.args, ends);
            self.must_compare = false;
        }

        let has_caught_up = self.behind.is_empty() && !std::mem::replace(&mut self.caught_up, true);
        if has_caught_up || self.checkpoint_at.is_some_and(|at| at <= self.engine.env.clock.monotonic()) {
            self.checkpoint().await;
        }

        if let Some(&(partition, head)) = self.behind.front() {
            self.read(partition, head).await?;
            // Finish one log before starting the next. A cursor that stayed near a log's old end would soon be trimmed
            // away.
            if self.args.cursor.after(partition) >= Some(head) {
                self.behind.pop_front();
            }
            return Ok(());
        }

        if timer.is_none() {
            *timer = self.checkpoint_at.map(|at| self.engine.env.clock.sleep_until(at));
        }
        let push = tokio::select! {
            biased;
            push = self.pushes.recv() => Some(push),
            Some(()) = futures::future::OptionFuture::from(timer.as_mut()) => None,
        };
        match push {
            None => *timer = None,
            Some(Ok(Some(new))) if new.continues(self.args.cursor.after(new.partition)) => {
                self.send_entry(new.partition, &new.logged).await;
            }
            // There is a gap, or the channel has overflowed.
            Some(_) => self.must_compare = true,
        }
        Ok(())
    }

    /// Sends one page. Entries beyond `head` may not be durable yet, and arrive as pushes.
    async fn read(&mut self, partition: Partition, head: EventId) -> EngineResult<()> {
        let engine = &self.engine;
        let after = self.args.cursor.after(partition);
        let turn = engine.env.log.reads.acquire().await;
        let page = engine.env.backend.read_events(partition, after, PAGE).await.map_err(engine.store_failed(OP))?;
        drop(turn);
        // This check comes after the read, so it notices a trim that removed part of the page.
        if let Some(removed) = start_before(engine, partition, after).await? {
            self.pass(partition, removed);
        }
        for logged in &page[..page.partition_point(|logged| logged.id <= head)] {
            self.send_entry(partition, logged).await;
        }
        if page.last().is_none_or(|last| last.id >= head) {
            self.pass(partition, head);
        }
        Ok(())
    }

    /// Sends the wanted events of an entry. The cursor may be inside the entry, so events that it has passed are
    /// skipped.
    async fn send_entry(&mut self, partition: Partition, logged: &LoggedEvent) {
        let notices: Vec<_> = logged.event.all_notices().collect();
        let count = notices.len();
        for (index, notice) in notices.into_iter().enumerate() {
            let key = EventKey::new(partition, logged.id, index, count);
            if !self.args.cursor.has_passed(key)
                && filter::accepts(&self.args, self.tag.as_ref(), &logged.event, &notice)
            {
                self.send(EventItem::Event(Box::new(EventView::new(key, &logged.event, notice)))).await;
                self.args.cursor.pass(key);
                self.since_checkpoint += 1;
            }
            if self.since_checkpoint == CHECKPOINT_EVENTS {
                self.checkpoint().await;
            }
        }
        self.pass(partition, logged.id);
    }

    /// Moves the cursor past an entry, and schedules a checkpoint.
    fn pass(&mut self, partition: Partition, entry: EventId) {
        self.args.cursor.pass_entry(partition, entry);
        self.checkpoint_at.get_or_insert_with(|| self.engine.env.clock.monotonic() + CHECKPOINT_TIME);
    }

    async fn checkpoint(&mut self) {
        self.since_checkpoint = 0;
        self.checkpoint_at = None;
        self.send(EventItem::Checkpoint { cursor: self.args.cursor.clone(), caught_up: self.caught_up }).await;
    }

    async fn send(&self, item: EventItem) {
        // If the consumer has gone, it has dropped the feed, which stops this task.
        drop(self.items.send(Ok(item)).await);
    }
}
