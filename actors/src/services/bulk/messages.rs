//! Takes the messages of a bulk replay oldest first, so that each mailbox runs them in their original order.
//!
//! The search goes newest first. When it meets a message, the job's cursor stays where it is, and this module reads the
//! remaining matches, sorts the messages and hands them out. The search then continues, and skips messages.
//!
//! Only the position of the last message is stored, so a restart reads the matches again.
//!
//! Replayed messages normally queue behind the waiting ones. But if one of the failed messages has paused its mailbox,
//! they run in this order:
//!
//! 1. Up to 256 failed messages that are older than that one.
//! 2. The message that caused the pause.
//! 3. The waiting messages.
//!
//! Any older messages beyond those 256 would run out of order, so the bulk job reports them as rejected. If the pause
//! was caused by an actor method that uses steps, all older messages are rejected. To replay rejected messages
//! regardless of order, run the bulk replay again.

use crate::engine::EngineHandle;
use crate::services::search::scan;
use leasehold_contract::{EngineResult, SEARCH_READ_MAX};
use leasehold_core::bulk::{BulkJob, ReplayProgress, Target};
use leasehold_core::mailbox::MessageOrder;
use leasehold_core::record::Execution;
use leasehold_core::search::{Filter, SearchCursor};
use std::collections::BTreeMap;

/// The most messages that a job holds in memory. It reads the matches again for each further window.
const WINDOW: usize = 100_000;

/// The progress of one job through its messages. It outlives a failed turn, which may repeat any call.
#[derive(Default)]
pub(super) struct Messages {
    /// The last message that has been handled, or `MessageOrder::MAX` once all have been.
    pub last: Option<MessageOrder>,
    window: Option<Window>,
}

/// The oldest messages after the last one.
struct Window {
    oldest: BTreeMap<MessageOrder, Target>,
    /// True if newer messages were dropped to stay within `WINDOW`, so another window must follow.
    is_truncated: bool,
    /// The place where reading continues, or `None` once all matches are read.
    cursor: Option<SearchCursor>,
    /// The number of further matches within the job's limit, which selects the newest matches.
    room: u64,
}

impl Messages {
    pub fn is_done(&self) -> bool {
        self.last == Some(MessageOrder::MAX)
    }

    pub const fn is_active(&self) -> bool {
        self.window.is_some()
    }

    /// Moves past the job's stored targets, which the current turn has dealt with.
    pub fn advance(&mut self, job: &BulkJob) -> EngineResult<()> {
        let stored = job.extensions.get()?.map(|ReplayProgress(last)| last);
        self.last = self.last.max(stored);

        let Some(window) = &mut self.window else { return Ok(()) };
        while let Some(first) = window.oldest.first_entry()
            && (Some(*first.key()) <= self.last || job.targets.contains(first.get()))
        {
            self.last = self.last.max(Some(first.remove_entry().0));
        }
        Ok(())
    }

    /// Returns the next messages in order. Returns none while there is more to read, so that a turn stays short.
    pub async fn next(
        &mut self,
        engine: &EngineHandle,
        job: &BulkJob,
        limit: usize,
    ) -> EngineResult<Vec<(MessageOrder, Target)>> {
        let unread = || Window { oldest: BTreeMap::new(), is_truncated: false, cursor: job.next, room: job.room() };
        let window = self.window.get_or_insert_with(unread);
        if window.cursor.is_some() {
            window.read(engine, job, self.last).await?;
        }
        if window.cursor.is_some() {
            return Ok(Vec::new());
        }

        let next: Vec<_> = window.oldest.iter().take(limit).map(|(order, target)| (*order, *target)).collect();
        if next.is_empty() {
            if !window.is_truncated {
                self.last = Some(MessageOrder::MAX);
            }
            self.window = None;
        }
        Ok(next)
    }
}

impl Window {
    /// Reads one page of matches.
    async fn read(&mut self, engine: &EngineHandle, job: &BulkJob, last: Option<MessageOrder>) -> EngineResult<()> {
        let convert = |found: &Execution| {
            let order = found.is_message().then(|| MessageOrder::of(found));
            // Skip the messages that were already handled. One whose replay was refused still matches the filter.
            let is_new = order.is_none() || order > last;
            job.target(found).filter(|_| is_new).map(|target| (order, target))
        };
        let limit = self.room.min(SEARCH_READ_MAX as u64) as usize;
        let found = scan(engine, &job.order.filter, Filter::matches, self.cursor, limit, convert).await?;

        self.room -= found.items.len() as u64;
        self.cursor = found.next.filter(|_| self.room > 0);
        self.oldest.extend(found.items.into_iter().filter_map(|(order, target)| Some((order?, target))));
        while self.oldest.len() > WINDOW {
            self.oldest.pop_last();
            self.is_truncated = true;
        }
        Ok(())
    }
}
