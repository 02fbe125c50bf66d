//! Merges the lists of open and of ended executions, newest first, and filters them.
//!
//! The lists come from the tag index if that can serve the filter. Otherwise they hold every execution of the store.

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
    pub next: Option<SearchCursor>,
    pub examined: usize,
}

/// One of the two lists.
struct List {
    ended: bool,
    before: Option<SearchCursor>,
    read: VecDeque<(SearchCursor, Option<Arc<Execution>>)>,
    /// The length of the next read; `None` after the last. With 0 the list continues on the next page.
    chunk: Option<usize>,
}

impl List {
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
        self.chunk = if is_exhausted { Some(0) } else { (self.read.len() >= wanted).then(|| PAGE_MAX.min(wanted * 8)) };
        Ok(())
    }
}

/// Converts at most `limit` executions below the cursor that fit the filter. Stops early after [`SEARCH_READ_MAX`] executions.
pub(crate) async fn scan<T>(
    engine: &EngineHandle,
    filter: &Filter,
    fits: fn(&Filter, &Execution) -> bool,
    cursor: Option<SearchCursor>,
    limit: usize,
    convert: impl Fn(&Execution) -> Option<T>,
) -> EngineResult<Found<T>> {
    let before = cursor.into_iter().chain(filter.until.map(SearchCursor::first_at)).min();
    let mut lookup = TagLookup::new(engine, filter, before).await?;
    // The open ones are read first, so one that ends between the first two reads is not missed.
    let mut lists = [false, true].map(|ended| {
        let chunk = filter.admits(ended).then(|| PAGE_MAX.min(limit + 1));
        List { ended, before, read: VecDeque::new(), chunk }
    });

    let mut found = Found { items: Vec::new(), next: before, examined: lookup.as_ref().map_or(0, TagLookup::examined) };
    let examined_max = found.examined + SEARCH_READ_MAX;
    let mut seen = BTreeSet::new();
    loop {
        for list in &mut lists {
            let Some(chunk) = list.chunk.filter(|_| list.read.is_empty()) else { continue };
            let wanted = chunk.min(examined_max.saturating_sub(found.examined));
            if wanted == 0 || found.items.len() == limit {
                return Ok(found);
            }
            list.refill(engine, lookup.as_mut(), wanted).await?;
            found.examined += list.read.len();
        }

        let newest = lists.iter_mut().max_by_key(|list| list.read.front().map(|(place, _)| *place));
        let next = newest.and_then(|list| list.read.pop_front());
        let Some((place, execution)) = next.filter(|(place, _)| filter.since.is_none_or(|since| place.0 >= since))
        else {
            return Ok(Found { next: None, ..found });
        };
        if let Some(execution) = execution.filter(|execution| fits(filter, execution) && seen.insert(execution.id)) {
            if found.items.len() == limit {
                return Ok(found);
            }
            found.items.extend(convert(&execution));
        }
        found.next = Some(place);
    }
}
