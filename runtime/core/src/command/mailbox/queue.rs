//! Stores the queue of a mailbox.
//!
//! The first ids are in the mailbox's own record, and the rest in a doubly linked list of pages. Each message remembers
//! the page that it joined, so it can be removed without a search.
//!
//! Paging keeps the mailbox's record small, however long the queue is. `Mailbox::first` has the ids in the record.
//! Pages are numbered from 1, and `Mailbox::pages` holds the first and the last number.
//!
//! The last two functions order replayed messages relative to the [poison message](crate::mailbox).

use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::mailbox::{FOLLOWERS_MAX, Mailbox, MailboxPage};
use crate::record::{Execution, Extensions, Kinded, Named};
use crate::view::View;
use std::sync::Arc;

/// The number of ids that fill a page, or the mailbox's own record.
const PAGE_IDS: usize = 128;

impl Mailbox {
    fn page(&self, view: &mut View<'_>, number: u64) -> Result<MailboxPage, EngineError> {
        let missing = || EngineError::corruption("mailbox", "page", &format!("{} lacks page {number}", self.address));
        view.named(&MailboxPage::key_of(&self.address, number)).map(Arc::unwrap_or_clone).ok_or_else(missing)
    }

    /// Appends a message. Returns its page number, or 0 if it fits in the mailbox's own record.
    pub(super) fn push(&mut self, view: &mut View<'_>, id: ExecutionId) -> Result<u64, EngineError> {
        self.count += 1;

        // Use the record or the last page if it has room. Otherwise find the numbers of the first page and of the page
        // before the new one, which is 0 if there is none.
        let (first, previous) = match self.pages {
            None if self.first.len() < PAGE_IDS => {
                self.first.push(id);
                return Ok(0);
            }
            None => (1, 0),
            Some((first, last)) => {
                let mut page = self.page(view, last)?;
                if page.ids.len() < PAGE_IDS {
                    page.ids.push(id);
                    view.put_named(page);
                    return Ok(last);
                }
                view.put_named(MailboxPage { next: last + 1, ..page });
                (first, last)
            }
        };

        let address = self.address.clone();
        let number = previous + 1;
        let extensions = Extensions::default();
        let page = MailboxPage { address, number, previous, next: 0, ids: vec![id], extensions };
        view.put_new(Arc::new(page).into_record());
        self.pages = Some((first, number));
        Ok(number)
    }

    /// Inserts a message among the ids in the mailbox's own record.
    pub(super) fn insert(&mut self, at: usize, id: ExecutionId) {
        self.count += 1;
        self.first.insert(at.min(self.first.len()), id);
    }

    /// Removes a message. `page` is the page that it joined; it may have moved into the mailbox's record since.
    pub(super) fn remove(&mut self, view: &mut View<'_>, id: ExecutionId, page: u64) -> Result<(), EngineError> {
        self.count = self.count.saturating_sub(1);
        if let Some(at) = self.first.iter().position(|listed| *listed == id) {
            self.first.remove(at);
            // Refill from the next page. The record must always list the first message, and all that a worker may run
            // in one batch with it.
            if let Some((number, _)) = self.pages.filter(|_| self.first.len() <= FOLLOWERS_MAX) {
                let mut page = self.page(view, number)?;
                self.first.append(&mut page.ids);
                self.unlink(view, &page)?;
            }
            return Ok(());
        }

        let mut page = self.page(view, page)?;
        page.ids.retain(|listed| *listed != id);
        if page.ids.is_empty() {
            return self.unlink(view, &page);
        }
        view.put_named(page);
        Ok(())
    }

    /// Deletes a page, and links its neighbours to each other.
    fn unlink(&mut self, view: &mut View<'_>, page: &MailboxPage) -> Result<(), EngineError> {
        view.set(page.key(), None);
        // The cases are: the only page, the first page, the last page, and a page in between.
        self.pages = match self.pages.filter(|(first, last)| first != last) {
            None => None,
            Some((first, last)) if first == page.number => Some((page.next, last)),
            Some((first, last)) if last == page.number => Some((first, page.previous)),
            pages => {
                // Read both before either `?`, so that they load together.
                let before = self.page(view, page.previous);
                let after = self.page(view, page.next);
                view.put_named(MailboxPage { next: page.next, ..before? });
                view.put_named(MailboxPage { previous: page.previous, ..after? });
                pages
            }
        };
        Ok(())
    }
}

/// Returns true if the finished steps of a message are valid only while no other message changes the actor's state.
///
/// An unreadable message may have such steps, so no other message may overtake it.
pub(super) fn must_run_first(poison: &Execution) -> bool {
    !poison.message().is_ok_and(|message| message.is_none_or(|message| message.version.is_none()))
}

/// Counts the messages at the start of the queue that run before the replayed poison: those that a bulk job has
/// replayed, and that first arrived before the poison did.
pub(super) fn replayed_ahead(view: &mut View<'_>, mailbox: &Mailbox, poison: &Execution) -> usize {
    if must_run_first(poison) {
        return 0;
    }

    let is_ahead = |message: &Execution| {
        let is_from_job = message.extras.get().is_some_and(|extras| extras.bulk_id.is_some());
        is_from_job && message.replay_count > 0 && message.arrived_before(poison)
    };
    // A record that is not loaded yet does not end the count, so that one load fetches them all.
    mailbox.first.iter().take_while(|id| view.find_execution(**id).is_none_or(|message| is_ahead(&message))).count()
}
