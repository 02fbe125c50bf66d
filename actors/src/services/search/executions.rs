//! Scans the executions that match a filter, newest first. Searches, bulk jobs and group cancellations all use this.
//!
//! It merges two lists: open executions by creation time, and finished ones by completion time. The lists come from the
//! tag index if that can serve the filter. Otherwise they contain every execution of the store.
//!
//! The store's index by creation time omits claimed executions, which are few enough to sort. Redis also omits ready
//! ones, whose queue position contains that time, so its search slows with the number of priorities.

use crate::engine::EngineHandle;
use crate::services::tag_index::TagLookup;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{EngineResult, SEARCH_READ_MAX};
use leasehold_core::record::Execution;
use leasehold_core::search::{Filter, SearchCursor};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// The matches of one bounded scan.
pub(crate) struct Found<T> {
    pub items: Vec<T>,
    /// The position at which the scan continues, or `None` at its end.
    pub next: Option<SearchCursor>,
    pub examined: usize,
}

/// One of the two lists.
struct List {
    ended: bool,
    /// The place at which the next read starts.
    before: Option<SearchCursor>,
    /// The entries that have been read but not merged yet. A stale entry of the tag index has no execution.
    read: VecDeque<(SearchCursor, Option<Arc<Execution>>)>,
    /// The size of the next read, or `None` at the end of the list. `Some(0)` ends this scan, but not the list.
    read_size: Option<usize>,
}

impl List {
    /// Reads the next `wanted` entries. Reads grow eightfold, so that a rare match needs few round trips.
    async fn refill(
        &mut self,
        engine: &EngineHandle,
        lookup: Option<&mut TagLookup<'_>>,
        wanted: usize,
    ) -> EngineResult<()> {
        let is_exhausted = if let Some(lookup) = lookup {
            self.read = lookup.read(self.ended, self.before, wanted).await?.into();
            lookup.is_exhausted(self.ended)
        } else {
            let read =
                engine.env.backend.list_newest(self.ended, self.before.map(|SearchCursor(at, id)| (at, id)), wanted);
            let page = engine.env.search.read(read).await.map_err(engine.store_failed("search_executions"))?;
            self.read = page.into_iter().map(|execution| (SearchCursor::of(&execution), Some(execution))).collect();
            false
        };

        self.before = self.read.back().map(|(place, _)| *place);
        self.read_size =
            if is_exhausted { Some(0) } else { (self.read.len() >= wanted).then(|| PAGE_MAX.min(wanted * 8)) };
        Ok(())
    }
}

/// Returns up to `limit` executions after the cursor that `fits` accepts and `convert` maps to a value.
///
/// It stops early, with a cursor, once it has read [`SEARCH_READ_MAX`] executions.
pub(crate) async fn scan<T>(
    engine: &EngineHandle,
    filter: &Filter,
    fits: fn(&Filter, &Execution) -> bool,
    cursor: Option<SearchCursor>,
    limit: usize,
    convert: impl Fn(&Execution) -> Option<T>,
) -> EngineResult<Found<T>> {
    // Start at the cursor or at `until`, whichever is older.
    let before = cursor.into_iter().chain(filter.until.map(SearchCursor::first_at)).min();
    let mut lookup = TagLookup::new(engine, filter, before).await?;
    // The open ones are read first, so one that ends between the first two reads is not missed.
    let mut lists = [false, true].map(|ended| {
        let read_size = filter.admits(ended).then(|| PAGE_MAX.min(limit + 1));
        List { ended, before, read: VecDeque::new(), read_size }
    });

    let mut found = Found { items: Vec::new(), next: before, examined: lookup.as_ref().map_or(0, TagLookup::examined) };
    let examined_max = found.examined + SEARCH_READ_MAX;
    let mut seen = BTreeSet::new();
    loop {
        // The merge needs the next entry of both lists.
        for list in &mut lists {
            // Skip a list that still has entries, or that has reached its end.
            let Some(read_size) = list.read_size.filter(|_| list.read.is_empty()) else { continue };
            let wanted = read_size.min(examined_max.saturating_sub(found.examined));
            if wanted == 0 || found.items.len() == limit {
                return Ok(found);
            }
            list.refill(engine, lookup.as_mut(), wanted).await?;
            found.examined += list.read.len();
        }

        let newest = lists.iter_mut().max_by_key(|list| list.read.front().map(|(place, _)| *place));
        let next = newest.and_then(|list| list.read.pop_front());
        // The scan is complete once both lists are empty, or their newest entry is older than `since`.
        let Some((place, execution)) = next.filter(|(place, _)| filter.since.is_none_or(|since| place.0 >= since))
        else {
            return Ok(Found { next: None, ..found });
        };
        // An execution that finishes during the scan can appear in both lists.
        if let Some(execution) = execution.filter(|execution| fits(filter, execution) && seen.insert(execution.id)) {
            if found.items.len() == limit {
                return Ok(found);
            }
            found.items.extend(convert(&execution));
        }
        found.next = Some(place);
    }
}
