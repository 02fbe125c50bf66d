//! Holds queued messages in their order, in a form that suits both a lone message and a burst.
//!
//! A lone message is stored in the mailbox itself, so it needs no allocation. Only a burst has a buffer, which is
//! freed when the mailbox is empty again. The next burst, to whichever actor, then gets memory that is still in the cache.

use crate::apps::live::envelope::Queued;
use std::collections::VecDeque;
use std::mem;

/// The messages that a new buffer holds. A full one grows to four times its size.
const BUFFER_MIN: usize = 16;

#[derive(Default)]
#[repr(C)]
pub(super) struct Envelopes {
    rest: VecDeque<Queued>,
    first: Option<Queued>,
}

impl Envelopes {
    #[inline]
    pub fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.rest.len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    pub fn front(&self) -> Option<&Queued> {
        self.first.as_ref().or_else(|| self.rest.front())
    }

    #[inline(always)]
    pub fn push_back(&mut self, queued: Queued) {
        if self.is_empty() {
            self.first = Some(queued);
        } else {
            if self.rest.len() == self.rest.capacity() {
                self.rest.reserve(BUFFER_MIN.max(3 * self.rest.len()));
            }
            self.rest.push_back(queued);
        }
    }

    #[inline]
    pub fn pop_front(&mut self) -> Option<Queued> {
        if self.first.is_some() { self.first.take() } else { self.rest.pop_front() }
    }

    /// Must be called only while there is no message.
    #[inline]
    pub fn free_buffer(&mut self) {
        if self.rest.capacity() > 0 {
            self.rest = VecDeque::new();
        }
    }

    pub fn take_all(&mut self) -> impl Iterator<Item = Queued> + use<> {
        let Self { first, rest } = mem::take(self);
        first.into_iter().chain(rest)
    }
}

impl FromIterator<Queued> for Envelopes {
    fn from_iter<I: IntoIterator<Item = Queued>>(messages: I) -> Self {
        Self { first: None, rest: messages.into_iter().collect() }
    }
}
