//! Reads attempts and journals. A journal only grows, so each poll reads just its new entries.

use super::Subject;
use super::journal::Journal;
use super::rows::{Branch, History};
use crate::prelude::*;
use leasehold_contract::{ListSteps, StepEntry};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::Mutex;

/// The most attempts of a timeline: the latest.
const ATTEMPTS_MAX: u32 = 200;

/// The most entries of a journal that a timeline covers: the latest, unless the viewer asks for others.
const ENTRIES_MAX: u64 = 30_000;

/// The most pages of a journal that one request reads, each of about 4 MiB. The next poll goes on.
const PAGES_MAX: usize = 16;

/// The most children that are open in place.
pub(super) const CHILDREN_MAX: usize = 12;

const KEPT_MS: u64 = 300_000;

/// The part of a journal that was read.
#[derive(Clone, Copy, Default)]
struct Window {
    floor: u64,
    from: u64,
    length: u64,
}

/// Returns the keys of the children and the groups that the viewer has opened or closed.
pub(super) fn turned(cx: &Cx) -> BTreeSet<String> {
    cx.query.get("open").into_iter().flat_map(|keys| keys.split('-')).map(str::to_owned).collect()
}

/// Returns the history, with notices on all that it leaves out.
pub(super) async fn read(cx: &Cx, subject: &Subject) -> EngineResult<(History, Markup)> {
    let (id, left_out) = (subject.id, subject.snapshot.total_attempt_count.saturating_sub(ATTEMPTS_MAX));
    let (attempts, wait, own) = tokio::join!(
        cx.engine.list_attempts(id, left_out.checked_sub(1).map(AttemptIndex), ATTEMPTS_MAX as usize),
        cx.engine.read_suspension(id),
        journal(cx, id, cx.query.parse("from")?),
    );
    let (own, window, mut error) = match own {
        Ok((journal, window)) => (journal, window, None),
        Err(error) => (Arc::default(), Window::default(), Some(error)),
    };
    let (Window { floor, from, length }, read_to) = (window, own.read_to);
    let is_partial = from > floor || read_to < length;
    let own = Branch { id, path: String::new(), journal: own };
    let mut history = History { attempts: attempts?.attempts, wait: wait?, own, is_partial, children: BTreeMap::new() };
    // A child's key sorts before those of its own children.
    for key in turned(cx) {
        let child = history.find(&key).and_then(|(_, step)| step.child_id);
        let Some(id) = child.filter(|_| history.children.len() < CHILDREN_MAX) else { continue };
        match journal(cx, id, None).await {
            Ok((journal, _)) => drop(history.children.insert(key.clone(), Branch { id, path: key + ".", journal })),
            Err(cause) => error = Some(cause),
        }
    }
    let to = |from: u64| cx.links.execution(id).with("from", from);
    let notices = html! {
        @if let Some(error) = error { (failed(&error)) }
        @if left_out > 0 {
            (notice(Tone::Idle, html! { "This leaves out the first " (plural(left_out.into(), "attempt")) "." }))
        }
        @if floor > 1 { (notice(Tone::Idle, html! { "It has restarted, which deleted its earlier steps." })) }
        @if is_partial {
            (notice(Tone::Idle, html! {
                "This covers the entries " (grouped(from)) " to " (grouped(read_to)) " of " (grouped(length)) ". "
                @if from > floor { a.link href=(to(from.saturating_sub(ENTRIES_MAX))) { "Earlier entries" } " " }
                @if read_to < length { a.link href=(to(read_to + 1)) { "Later entries" } }
            }))
        }
    };
    Ok((history, notices))
}

/// Returns one entry with its value, if the caller may see that.
pub(super) async fn entry(cx: &Cx, id: ExecutionId, seq: u64) -> EngineResult<Option<StepEntry>> {
    let page = cx.engine.list_steps(steps(id, seq.saturating_sub(1), 1)).await?;
    Ok(page.items.into_iter().find(|entry| entry.seq == seq))
}

fn steps(id: ExecutionId, after: u64, limit: u64) -> ListSteps {
    let mut args = ListSteps::new(id);
    (args.after, args.limit) = (Some(after), Some(limit.min(10_000) as u32));
    args
}

async fn journal(cx: &Cx, id: ExecutionId, from: Option<u64>) -> EngineResult<(Arc<Journal>, Window)> {
    let head = match cx.engine.list_steps(steps(id, 0, 1)).await {
        // A store of an older format has no steps.
        Err(error) if matches!(error.root(), EngineError::Unavailable { .. }) => return Ok(Default::default()),
        head => head?,
    };
    let Some(first) = head.items.first() else { return Ok(Default::default()) };
    let (floor, length) = (head.floor, head.length);
    // The default moves in large strides, because each move reads the window again.
    let latest = floor + length.saturating_sub(floor + ENTRIES_MAX - 1).next_multiple_of(ENTRIES_MAX / 3);
    let from = from.unwrap_or(latest).min(length).max(floor);
    let end = length.min(from + ENTRIES_MAX - 1);
    // An id may return after its removal; the time of its first entry then differs.
    let key = format!("{id} {} {floor} {from}", first.at);
    let slot = cx.cached(&key, KEPT_MS, async { Ok(Mutex::new(Arc::new(Journal::default()))) }).await?;
    let mut journal = slot.lock().await;
    // A restored backup may have fewer entries.
    if journal.read_to > length {
        *journal = Arc::default();
    }
    for _ in 0..PAGES_MAX {
        let after = journal.read_to.max(from - 1);
        if after >= end {
            break;
        }
        let page = cx.engine.list_steps(steps(id, after, end - after)).await?;
        let growing = Arc::make_mut(&mut journal);
        page.items.iter().for_each(|entry| growing.push(entry));
    }
    Ok((journal.clone(), Window { floor, from, length }))
}
