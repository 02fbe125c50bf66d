//! Lets the keys of a quota policy share the records in which their slots are stored.
//!
//! A [quota policy](crate::record::limits) can have many keys, such as one per customer, and writing a record for each
//! would be expensive. So a key below its limit has no record. Its slots are [pooled](crate::record::limits) in one
//! record, a *page*, for each partition of the executions.
//!
//! `Pool` holds working copies of the pages that one command edits. A `KeyRange` is the id prefix that all keys of a
//! policy share.

use crate::error::EngineError;
use crate::ids::{ExecutionId, QuotaPolicyId};
use crate::record::Kinded;
use crate::record::limits::{KeyRange, LimitId, PooledSlot, PooledSlots, Quota};
use crate::view::View;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum number of slots in a page. With the longest keys, that is a third of the record size limit.
const PAGE_SLOTS_MAX: usize = 1024;

/// A page as (original, working copy). Both share one allocation until the first change.
type Page = (Arc<PooledSlots>, Arc<PooledSlots>);

/// The pages that a command has opened for one policy, each as (partition, whether the page has any slots).
type Listing = Vec<(u16, bool)>;

/// The pages that the current command has opened.
#[derive(Default)]
pub(super) struct Pool {
    /// The open pages, by their policy's range and their executions' partition.
    pages: BTreeMap<(KeyRange, u16), Page>,
    /// The policies whose pages are all open.
    whole: BTreeMap<QuotaPolicyId, KeyRange>,
}

impl Pool {
    /// Returns the working copy of a page, which is empty if none is stored.
    fn page(&mut self, view: &mut View<'_>, policy_id: QuotaPolicyId, at: (KeyRange, u16)) -> &mut Arc<PooledSlots> {
        let (range, partition) = at;
        let open = || {
            let empty = || Arc::new(PooledSlots { policy_id, partition, held: Vec::new() });
            let page = view.named(&PooledSlots::key_of(range, partition)).unwrap_or_else(empty);
            (Arc::clone(&page), page)
        };
        &mut self.pages.entry(at).or_insert_with(open).1
    }

    /// Opens all pages of a policy.
    pub fn open(&mut self, view: &mut View<'_>, policy_id: QuotaPolicyId) -> Result<KeyRange, EngineError> {
        if let Some(range) = self.whole.get(&policy_id) {
            return Ok(*range);
        }

        let range = KeyRange::of(policy_id);
        if let Some(policy) = view.named::<Quota>(&LimitId::Quota(policy_id).key()) {
            for partition in policy.pooled_partitions()? {
                self.page(view, policy_id, (range, partition));
            }
        }
        self.whole.insert(policy_id, range);
        Ok(range)
    }

    /// Counts the slots of a key in the open pages.
    pub fn count(&self, range: KeyRange, id: QuotaPolicyId) -> u64 {
        self.pages.range((range, 0)..=(range, u16::MAX)).map(|(_, (_, page))| page.of(id).len() as u64).sum()
    }

    /// Counts the slots of all keys in the open pages.
    pub fn count_all(&self, range: KeyRange) -> u64 {
        self.pages.range((range, 0)..=(range, u16::MAX)).map(|(_, (_, page))| page.held.len() as u64).sum()
    }

    /// Takes the slots of a key out of the open pages.
    pub fn take(&mut self, range: KeyRange, id: QuotaPolicyId) -> Vec<PooledSlot> {
        let mut taken = Vec::new();
        for (_, (_, page)) in self.pages.range_mut((range, 0)..=(range, u16::MAX)) {
            // A key's slots are adjacent in a page, and `places` returns the range of their indexes.
            let places = page.places(id);
            if !places.is_empty() {
                taken.extend(Arc::make_mut(page).held.drain(places));
            }
        }
        taken
    }

    /// Adds a slot. Returns false if its execution has one, or if its page is full or belongs to another policy.
    pub fn add(&mut self, view: &mut View<'_>, policy_id: QuotaPolicyId, new: PooledSlot) -> bool {
        let page = self.page(view, policy_id, (KeyRange::around(new.quota_id), new.execution_id.partition()));
        let places = page.places(new.quota_id);
        let is_new = page.held[places.clone()].iter().all(|held| held.execution_id != new.execution_id);
        let fits = is_new && page.held.len() < PAGE_SLOTS_MAX && page.policy_id == policy_id;
        if fits {
            Arc::make_mut(page).held.insert(places.end, new);
        }
        fits
    }

    /// Returns the page and the index of an execution's slot, if the slot is pooled.
    pub fn find(
        &mut self,
        view: &mut View<'_>,
        id: QuotaPolicyId,
        execution_id: ExecutionId,
    ) -> Option<(&mut PooledSlots, usize)> {
        // A policy, or a key with its own record, keeps its slots in `Slots` records instead.
        if view.named::<Quota>(&LimitId::Quota(id).key()).is_some_and(|quota| quota.head.created_at.is_some()) {
            return None;
        }

        let at = (KeyRange::around(id), execution_id.partition());
        let policy_id = view.named::<PooledSlots>(&PooledSlots::key_of(at.0, at.1))?.policy_id;
        let page = self.page(view, policy_id, at);
        let place = page.places(id).find(|place| page.held[*place].execution_id == execution_id)?;
        Some((Arc::make_mut(page), place))
    }

    /// Stages the changed pages. Returns which pages have slots, so each policy can update its list of pages.
    pub fn close(self, view: &mut View<'_>) -> BTreeMap<QuotaPolicyId, Listing> {
        let mut listings = BTreeMap::<_, Listing>::new();
        for ((range, partition), (old, new)) in self.pages {
            let has_slots = !new.held.is_empty();
            listings.entry(new.policy_id).or_default().push((partition, has_slots));
            if !Arc::ptr_eq(&old, &new) && old != new {
                view.set(PooledSlots::key_of(range, partition), has_slots.then(|| new.into_record()));
            }
        }
        listings
    }
}
