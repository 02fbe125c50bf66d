//! Lists the executions with one tag, from the tag index of all partitions.
//!
//! The order is the same as in a scan of all executions, so a search can switch between the two with the same cursor.
//! Like that scan, the index has two lists, one of open executions and one of finished ones. A *place*
//! is an execution's position in that order, a [`SearchCursor`].

use super::build;
use super::messages::{self, Messages};
use crate::engine::EngineHandle;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_backend::{Loaded, PAGE_MAX, StoreResult, Wanted};
use leasehold_contract::{EngineResult, SEARCH_READ_MAX};
use leasehold_core::mailbox::ADDRESS_TAG;
use leasehold_core::partition::Partition;
use leasehold_core::record::tag_index::{TagEntry, TagList};
use leasehold_core::record::{Execution, Record, RecordKey};
use leasehold_core::search::{ANY_KEY, Filter, SearchCursor};
use std::collections::BTreeMap;
use std::sync::Arc;

const OP: &str = "search_executions";

/// The loads in flight on a store that reads each partition alone.
const LOADS_AT_ONCE: usize = 8;

/// Reads the index for one page of a search. Each array has the value for the open list, and then for the ended list.
pub(crate) struct TagLookup<'a> {
    engine: &'a EngineHandle,
    filter: &'a Filter,
    lists: [TagList; 2],
    /// For the tag `mailbox.address`, the matches that are not in the index.
    messages: Messages,
    /// The entries of other namespaces that were passed over.
    skipped: [usize; 2],
}

impl<'a> TagLookup<'a> {
    /// Returns `None` if only a scan finds all matches of the filter.
    pub async fn new(
        engine: &'a EngineHandle,
        filter: &'a Filter,
        cursor: Option<SearchCursor>,
    ) -> EngineResult<Option<Self>> {
        let tag = filter.tag.as_deref().and_then(|tag| tag.split_once('='));
        let Some((key, value)) = tag.filter(|(key, _)| *key != ANY_KEY) else { return Ok(None) };
        let [Some(open), Some(ended)] = [false, true].map(|ended| TagList::new(key, value, ended)) else {
            return Ok(None);
        };
        if !build::is_complete(engine, OP).await? {
            return Ok(None);
        }

        let messages = match key {
            ADDRESS_TAG => messages::read(engine, filter, value, cursor).await?,
            _ => Some(Messages::default()),
        };
        Ok(messages.map(|messages| Self { engine, filter, lists: [open, ended], messages, skipped: [0; 2] }))
    }

    /// Returns the executions that were read to prepare it.
    pub const fn examined(&self) -> usize {
        self.messages.examined
    }

    /// Returns true if the page must end, because a list has had too many entries of other namespaces.
    pub fn is_exhausted(&self, ended: bool) -> bool {
        self.skipped[usize::from(ended)] >= SEARCH_READ_MAX
    }

    /// Returns the next `wanted` places, newest first. There are fewer at the end of the list, or once it is exhausted.
    ///
    /// A place has no execution if that has left the list since its entry was read.
    pub async fn read(
        &mut self,
        ended: bool,
        before: Option<SearchCursor>,
        wanted: usize,
    ) -> EngineResult<Vec<(SearchCursor, Option<Arc<Execution>>)>> {
        let places = self.own_places(ended, before, wanted).await?;
        let messages = &self.messages.lists[usize::from(ended)];
        let unread: Vec<_> = places.iter().copied().filter(|place| !messages.contains_key(place)).collect();
        let loaded = self.engine.env.search.read(self.load(&unread)).await.map_err(self.engine.store_failed(OP))?;

        let records = loaded.iter().flat_map(|loaded| loaded.records.iter().flatten());
        // An execution belongs to the list only if it is still open, or still finished, as its entry says.
        let is_listed = |one: &&Arc<Execution>| one.vector().is_terminal() == ended;
        let executions: BTreeMap<_, _> = records
            .filter_map(Record::as_execution)
            .filter(is_listed)
            .map(|one| (SearchCursor::of(one), one.clone()))
            .collect();
        Ok(places.into_iter().map(|place| (place, executions.get(&place).or(messages.get(&place)).cloned())).collect())
    }

    /// Returns the next places in the filter's namespace. Other namespaces are skipped here, so that a page's counts
    /// and cursor do not reveal which tags they have.
    async fn own_places(
        &mut self,
        ended: bool,
        mut before: Option<SearchCursor>,
        wanted: usize,
    ) -> EngineResult<Vec<SearchCursor>> {
        let mut places = Vec::new();
        let mut limit = wanted;
        loop {
            let newest = self.merge(ended, before, limit).await?;
            for (&place, &is_own) in newest.iter().rev() {
                if self.filter.since.is_some_and(|since| place.0 < since) {
                    return Ok(places);
                }
                self.skipped[usize::from(ended)] += usize::from(!is_own);
                // The last skipped place becomes the cursor. The search's filter rejects its execution.
                if is_own || self.is_exhausted(ended) {
                    places.push(place);
                }
                if places.len() == wanted || self.is_exhausted(ended) {
                    return Ok(places);
                }
                before = Some(place);
            }

            if newest.len() < limit {
                return Ok(places);
            }
            limit = PAGE_MAX;
        }
    }

    /// Returns the newest `limit` places of all partitions, each with true if it is in the filter's namespace.
    ///
    /// Each partition is first asked for a small share. Only those that may hold more of the result are asked again.
    async fn merge(
        &self,
        ended: bool,
        before: Option<SearchCursor>,
        limit: usize,
    ) -> EngineResult<BTreeMap<SearchCursor, bool>> {
        let env = &self.engine.env;
        let list = self.lists[usize::from(ended)];
        let messages = self.messages.lists[usize::from(ended)].keys();
        let mut newest: BTreeMap<_, _> =
            messages.filter(|place| before.is_none_or(|end| **place < end)).map(|place| (*place, true)).collect();

        let after = before.map(|place| list.key_at(place));
        let mut partitions: Vec<_> = env.options.partitions.flows().collect();
        let mut share = 0;
        while !partitions.is_empty() && share < limit {
            // Ask for twice an even share, and at least twice as many as in the previous round.
            share = (2 * limit).div_ceil(partitions.len()).max(2 * share).min(limit);
            let read = env.backend.scan_kept_many(&partitions, list.range(), after.as_ref(), share);
            let records = env.search.read(read).await.map_err(self.engine.store_failed(OP))?;

            let mut pages = BTreeMap::<Partition, Vec<SearchCursor>>::new();
            for entry in records.iter().filter_map(Record::named::<TagEntry>) {
                newest.insert(entry.place, self.filter.namespace.as_ref().is_none_or(|own| *own == entry.namespace));
                pages.entry(entry.place.1.home()).or_default().push(entry.place);
            }

            // Keep the newest `limit`. A partition may have more of those if its page was full and was kept completely.
            let oldest = newest.keys().nth_back(limit - 1).copied();
            if let Some(oldest) = oldest {
                newest = newest.split_off(&oldest);
            }
            pages.retain(|_, page| page.len() == share && page.iter().min().copied() > oldest);
            partitions = pages.into_keys().collect();
        }
        Ok(newest)
    }

    /// Loads the executions at these places, in one call if the store can read several partitions together.
    async fn load(&self, places: &[SearchCursor]) -> StoreResult<Vec<Loaded>> {
        let mut keys = BTreeMap::<_, Vec<_>>::new();
        for SearchCursor(_, id) in places {
            keys.entry(id.home()).or_default().push(RecordKey::Execution(id.uuid()));
        }
        let wanted: Vec<_> = keys.into_iter().map(|(home, keys)| Wanted::new(home, keys, Vec::new())).collect();

        let store = &self.engine.env.backend;
        if store.joint_reads().is_some() && !wanted.is_empty() {
            return store.load_many(&wanted).await;
        }
        let loads: Vec<_> = wanted.iter().map(|one| store.load(one.partition, &one.keys, &[])).collect();
        stream::iter(loads).buffered(LOADS_AT_ONCE).try_collect().await
    }
}
