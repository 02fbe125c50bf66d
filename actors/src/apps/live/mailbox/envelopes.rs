//! Holds envelopes in their order, in a form that suits both a lone message and a burst.
//!
//! A lone envelope gets a box. That memory is usually still in the sender's cache, which a buffer of a quiet mailbox is
//! not. Further envelopes share one buffer, because a thousand boxes would be slow to allocate and to free.

use crate::apps::live::envelope::Envelope;
use std::collections::VecDeque;

#[derive(Default)]
pub(super) struct Envelopes {
    first: Option<Box<Envelope>>,
    rest: VecDeque<Envelope>,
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
    pub fn front(&self) -> Option<&Envelope> {
        self.first.as_deref().or_else(|| self.rest.front())
    }

    #[inline]
    pub fn push_back(&mut self, envelope: Envelope) {
        if self.is_empty() {
            self.first = Some(Box::new(envelope));
        } else {
            self.rest.push_back(envelope);
        }
    }

    #[inline]
    pub fn pop_front(&mut self) -> Option<Box<Envelope>> {
        self.first.take().or_else(|| self.rest.pop_front().map(Box::new))
    }

    pub fn take_all(&mut self) -> impl Iterator<Item = Envelope> + use<> {
        let Self { first, rest } = std::mem::take(self);
        first.map(|first| *first).into_iter().chain(rest)
    }
}

impl From<Vec<Envelope>> for Envelopes {
    fn from(envelopes: Vec<Envelope>) -> Self {
        Self { first: None, rest: envelopes.into() }
    }
}
