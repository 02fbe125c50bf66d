//! Implements `cancel_group`, which cancels the open executions of a named group. Descendants inherit the name.
//!
//! It works in three stages:
//!
//! 1. It fixes the *cut-off* time. The cancellation covers the group's *roots*, the executions that callers submitted,
//!    up to that time, together with their descendants.
//! 2. It stores the cut-off in every partition. From then on, no covered member can add open work.
//! 3. It searches for the open members and cancels them. Because of stage 2, one pass finds them all.
//!
//! A call that runs out of time returns a cursor with the cut-off and the stage, and the next call continues there.

use super::bulk::unless_transient;
use super::search::scan;
use crate::engine::EngineHandle;
use futures::future::join_all;
use leasehold_backend::{INBOX_PAGE_BYTES, PAGE_MAX};
use leasehold_contract::{CancelGroup, EngineError, EngineResult, GROUP_WAIT_MS_MAX, GroupCancelled};
use leasehold_core::command::{Admit, CancelInGroup, Operation, PAYLOAD_BYTES_MAX, StoreCutOff};
use leasehold_core::ids::Namespace;
use leasehold_core::partition::Partition;
use leasehold_core::record::Named;
use leasehold_core::record::group::{GROUP_TAG, GroupCancel};
use leasehold_core::search::{Filter, SearchCursor};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use std::time::Duration;

const OP: &str = "cancel_group";

/// The members that are cancelled at once: a quarter of a partition's default permits.
const AT_ONCE: usize = 256;

/// The pause after a temporary error, so that a caller can safely call again without waiting.
const PAUSE: Duration = Duration::from_millis(200);

/// The work that is left once the cut-off is fixed.
#[derive(Clone, Copy)]
enum Stage {
    /// Stores the cut-off in every partition.
    Store,
    /// Cancels the open members, continuing after this cursor.
    Sweep(Option<SearchCursor>),
}

impl Stage {
    fn cursor(self, cut_off: TimestampMs) -> String {
        match self {
            Self::Store => format!("{cut_off}_store"),
            Self::Sweep(None) => format!("{cut_off}_sweep"),
            Self::Sweep(Some(place)) => format!("{cut_off}_{place}"),
        }
    }

    fn parse(cursor: &str) -> Option<(TimestampMs, Self)> {
        let (cut_off, stage) = cursor.trim().split_once('_')?;
        let stage = match stage {
            "store" => Self::Store,
            "sweep" => Self::Sweep(None),
            place => Self::Sweep(Some(place.parse().ok()?)),
        };
        Some((TimestampMs(cut_off.parse().ok()?), stage))
    }
}

pub(crate) async fn cancel_group(engine: &EngineHandle, args: CancelGroup) -> EngineResult<GroupCancelled> {
    let wait_ms = args.wait_ms.unwrap_or(GROUP_WAIT_MS_MAX);
    if wait_ms > GROUP_WAIT_MS_MAX {
        return Err(EngineError::invalid_input(format!(
            "wait_ms: must be at most {GROUP_WAIT_MS_MAX}, but is {wait_ms}"
        )));
    }
    let clock = &engine.env.clock;
    let end = clock.monotonic() + Duration::from_millis(wait_ms);

    let namespace = args.namespace.unwrap_or_else(|| Namespace::new("default"));
    let mut cancel = GroupCancel::new(namespace, args.group, args.reason, engine.env.time.now())?;
    let (cut_off, mut stage) = match &args.cursor {
        Some(cursor) => resume(engine, &cancel, cursor).await?,
        None => (fix_cut_off(engine, cancel.clone()).await?, Stage::Store),
    };
    cancel.cut_off = cut_off;
    let cancel = Arc::new(cancel);

    let mut answer = GroupCancelled::default();
    // Every call makes progress, even with `wait_ms: 0`. Without a cursor, fixing the cut-off was that progress.
    let mut must_advance = args.cursor.is_some();
    while std::mem::take(&mut must_advance) || clock.monotonic() < end {
        let advanced = match stage {
            Stage::Store => store(engine, &cancel).await,
            Stage::Sweep(place) => sweep(engine, &cancel, place, &mut answer.cancelled).await,
        };
        match unless_transient(advanced) {
            Ok(next) => match next? {
                Some(next) => stage = next,
                None => return Ok(answer),
            },
            Err(error) => {
                tracing::debug!(%error, "cancelling the group failed; the next call continues it");
                clock.sleep(PAUSE).await;
                break;
            }
        }
    }
    answer.next = Some(stage.cursor(cut_off));
    Ok(answer)
}

/// Parses a cursor, and rejects a cut-off that is later than the stored one.
///
/// Otherwise a made-up cursor could store a future cut-off, which later cancellations of the group would not exceed.
async fn resume(engine: &EngineHandle, cancel: &GroupCancel, cursor: &str) -> EngineResult<(TimestampMs, Stage)> {
    let last = engine.load_named::<GroupCancel>(OP, Partition::SYSTEM, cancel.key()).await?;
    let known = Stage::parse(cursor).filter(|(cut_off, _)| last.is_some_and(|last| *cut_off <= last.cut_off));
    known.ok_or_else(|| {
        EngineError::invalid_input(
            "cursor: invalid or older than a day; pass the `next` value of this group's last call, or omit it \
             to start again",
        )
    })
}

/// Chooses and stores a cut-off that is no earlier than any acknowledged root of the group.
async fn fix_cut_off(engine: &EngineHandle, mut cancel: GroupCancel) -> EngineResult<TimestampMs> {
    if engine.env.outside_writers {
        admit_roots(engine, &cancel).await?;
    }
    // Move the cut-off up to the store's newest execution. That may be later than this node's time, because another
    // node's clock may be ahead, or the store's may have jumped back.
    let newest =
        scan(engine, &Filter::default(), |_, _| true, None, 1, |found| Some(SearchCursor::of(found).0)).await?;
    cancel.cut_off = newest.items.into_iter().fold(cancel.cut_off, TimestampMs::max);
    engine.router.submit(StoreCutOff { partition: Partition::SYSTEM, cancel: Arc::new(cancel) }).await
}

/// Admits the group's roots that are still in the store's inbox. Admitted later, they would be newer than the cut-off.
async fn admit_roots(engine: &EngineHandle, cancel: &GroupCancel) -> EngineResult<()> {
    let mut after = None;
    loop {
        let page = engine.env.backend.inbox(after, PAGE_MAX).await.map_err(engine.store_failed(OP))?;
        for entry in &page {
            let admit = Admit::new(entry.number, entry.execution, &entry.create);
            // An unreadable entry can be skipped, because the inbox will reject it.
            let root = admit.create().ok().and_then(|create| create.preview(cancel.cut_off).ok());
            if root.map_or(Ok(false), |root| cancel.covers(&root))? {
                engine.admit_from_inbox(OP, entry.execution).await?;
            }
        }

        // A page that had room for another entry was the last. Waiting for an empty page could follow a busy writer for
        // ever.
        let bytes: usize = page.iter().map(|entry| entry.create.len()).sum();
        if page.len() < PAGE_MAX && bytes + 2 * PAYLOAD_BYTES_MAX < INBOX_PAGE_BYTES {
            return Ok(());
        }
        after = page.last().map(|last| last.number);
    }
}

async fn store(engine: &EngineHandle, cancel: &Arc<GroupCancel>) -> EngineResult<Option<Stage>> {
    let command = |partition| (StoreCutOff { partition, cancel: cancel.clone() }.into_command(), false);
    for reply in engine.router.submit_bulk(engine.env.options.partitions.flows().map(command).collect()).await {
        reply?;
    }
    Ok(Some(Stage::Sweep(None)))
}

/// Cancels one page of members, and counts the successes even if some fail. Each partition checks the cut-off itself.
async fn sweep(
    engine: &EngineHandle,
    cancel: &GroupCancel,
    below: Option<SearchCursor>,
    cancelled: &mut u64,
) -> EngineResult<Option<Stage>> {
    let filter = Filter {
        states: Filter::parse_states("open")?,
        namespace: Some(cancel.namespace.clone()),
        tag: Some(format!("{GROUP_TAG}={}", cancel.name)),
        ..Filter::default()
    };
    let found = scan(engine, &filter, Filter::matches, below, AT_ONCE, |member| Some(member.id)).await?;
    // Parents come first, so that their handlers do not see a child fail.
    let calls = found.items.into_iter().rev().map(|execution_id| engine.router.submit(CancelInGroup { execution_id }));
    let answers = join_all(calls).await;
    *cancelled += answers.iter().filter(|answer| matches!(answer, Ok(true))).count() as u64;
    answers.into_iter().try_for_each(|answer| answer.map(drop))?;
    Ok(found.next.map(|place| Stage::Sweep(Some(place))))
}
