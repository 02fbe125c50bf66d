//! Loads the data for an execution's timeline: its attempts, its suspension, and the journals of the execution and of
//! the children that the viewer has expanded.
//!
//! The page polls for updates. Journals are append-only, so they are cached and each poll reads only the new entries.

use super::Subject;
use super::journal::Journal;
use super::rows::{Branch, History};
use crate::prelude::*;
use leasehold_contract::{ListSteps, StepEntry};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::Mutex;

/// A timeline shows at most this many of the latest attempts.
const ATTEMPTS_MAX: u32 = 200;

/// The maximum number of journal entries in a timeline. It shows the latest, unless the URL has `from`.
const ENTRIES_MAX: u64 = 30_000;

/// The maximum number of journal pages (about 4 MiB each) that one request reads. The next poll continues from there.
const PAGES_MAX: usize = 16;

/// The maximum number of children that can be expanded at once.
pub(super) const CHILDREN_MAX: usize = 12;

/// The time that a journal stays in the cache.
const CACHE_MS: u64 = 300_000;

/// The position of the displayed entries in a journal. Entries are numbered from 1.
#[derive(Clone, Copy, Default)]
struct Window {
    /// The first entry since the handler's last restart.
    floor: u64,
    /// The first displayed entry.
    from: u64,
    /// The last entry of the journal.
    length: u64,
}

/// Returns the keys of the rows (children and groups) that the viewer has toggled, from the URL's `open` parameter.
pub(super) fn toggled(cx: &Cx) -> BTreeSet<String> {
    cx.query.get("open").into_iter().flat_map(|keys| keys.split('-')).map(str::to_owned).collect()
}

/// Returns the history, and the HTML notices that say what was omitted or could not be read.
pub(super) async fn read(cx: &Cx, subject: &Subject) -> EngineResult<(History, Html)> {
    let id = subject.id;
    let left_out = subject.snapshot.total_attempt_count.saturating_sub(ATTEMPTS_MAX);
    let (attempts, wait, own) = tokio::join!(
        cx.engine.list_attempts(id, left_out.checked_sub(1).map(AttemptIndex), ATTEMPTS_MAX as usize),
        cx.engine.read_suspension(id),
        journal(cx, id, cx.query.parse("from")?),
    );

    // If the journal cannot be read, still show the attempts, together with the error.
    let (own, window, mut error) = match own {
        Ok((journal, window)) => (journal, window, None),
        Err(error) => (Arc::default(), Window::default(), Some(error)),
    };
    let Window { floor, from, length } = window;
    let read_to = own.read_to;
    let is_partial = from > floor || read_to < length;
    let own = Branch { id, path: String::new(), journal: own };
    let mut history = History { attempts: attempts?.attempts, wait: wait?, own, is_partial, children: BTreeMap::new() };

    // Keys are sorted paths, so each child is loaded before its own children are looked up.
    for key in toggled(cx) {
        let child = history.find(&key).and_then(|(_, step)| step.child_id);
        let Some(id) = child.filter(|_| history.children.len() < CHILDREN_MAX) else { continue };
        match journal(cx, id, None).await {
            Ok((journal, _)) => {
                history.children.insert(key.clone(), Branch { id, path: key + ".", journal });
            }
            Err(cause) => error = Some(cause),
        }
    }

    let to = |from: u64| cx.links.execution(id).with("from", from);
    let notices = html! {
        @if let Some(error) = error { (failed(&error)) }
        @if left_out > 0 {
            (notice(Tone::Idle, html! { "This view omits the first " (plural(left_out.into(), "attempt")) "." }))
        }
        @if floor > 1 { (notice(Tone::Idle, html! { "The workflow restarted, which deleted its earlier steps." })) }
        @if is_partial {
            (notice(Tone::Idle, html! {
                "Showing journal entries " (grouped(from)) " to " (grouped(read_to)) " of " (grouped(length)) ". "
                @if from > floor { a.link href=(to(from.saturating_sub(ENTRIES_MAX))) { "Earlier entries" } " " }
                @if read_to < length { a.link href=(to(read_to + 1)) { "Later entries" } }
            }))
        }
    };
    Ok((history, notices))
}

/// Returns one journal entry. It includes the value if the caller is allowed to see it.
pub(super) async fn entry(cx: &Cx, id: ExecutionId, seq: u64) -> EngineResult<Option<StepEntry>> {
    let page = cx.engine.list_steps(page_request(id, seq.saturating_sub(1), 1)).await?;
    Ok(page.items.into_iter().find(|entry| entry.seq == seq))
}

fn page_request(id: ExecutionId, after: u64, limit: u64) -> ListSteps {
    let mut args = ListSteps::new(id);
    args.after = Some(after);
    args.limit = Some(limit.min(10_000) as u32);
    args
}

/// Returns up to [`ENTRIES_MAX`] entries starting at `from`, and reads only those that are not cached yet.
async fn journal(cx: &Cx, id: ExecutionId, from: Option<u64>) -> EngineResult<(Arc<Journal>, Window)> {
    let head = cx.engine.list_steps(page_request(id, 0, 1)).await?;
    let Some(first) = head.items.first() else { return Ok(Default::default()) };
    let floor = head.floor;
    let length = head.length;

    // The default start advances by a third of the window at a time, because each new start misses the cache.
    let latest = floor + length.saturating_sub(floor + ENTRIES_MAX - 1).next_multiple_of(ENTRIES_MAX / 3);
    let from = from.unwrap_or(latest).min(length).max(floor);
    let end = length.min(from + ENTRIES_MAX - 1);

    // A deleted execution's id can be reused, so the cache key includes the time of the first entry.
    let key = format!("{id} {} {floor} {from}", first.at);
    let slot = cx.cached(&key, CACHE_MS, async { Ok(Mutex::new(Arc::new(Journal::default()))) }).await?;
    let mut journal = slot.lock().await;
    // The journal can only be shorter than the cached copy if a backup was restored.
    if journal.read_to > length {
        *journal = Arc::default();
    }

    for _ in 0..PAGES_MAX {
        let after = journal.read_to.max(from - 1);
        if after >= end {
            break;
        }
        let page = cx.engine.list_steps(page_request(id, after, end - after)).await?;
        let growing = Arc::make_mut(&mut journal);
        page.items.iter().for_each(|entry| growing.push(entry));
    }
    Ok((journal.clone(), Window { floor, from, length }))
}
