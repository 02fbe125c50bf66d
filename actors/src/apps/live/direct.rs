//! The fast path of a message: straight into an open mailbox on this node, without looking for the key's owner.

use super::delivery::Mode;
use super::envelope::{MessageCount, ReplyChannel, Reserved};
use super::mailbox::Mailbox;
use super::payload::Message;
use crate::engine::EngineHandle;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

/// Queues a message that the mailbox [admits directly](Mailbox::admits_directly), and returns the number
/// of its incoming messages. Returns the message instead if it needs a wait or an error.
#[inline(always)]
pub(super) fn post(mailbox: &Mailbox, message: Message, reply_to: Option<ReplyChannel>) -> Result<usize, Message> {
    let may_reply_late = mailbox.kind.method_of(&message).may_reply_late;
    let later = may_reply_late.then(|| mailbox.later_room.try_acquire().ok()).flatten();
    if may_reply_late && later.is_none() {
        return Err(message);
    }
    let Some(count) = MessageCount::take(mailbox) else { return Err(message) };

    let span = mailbox.target.message_span(if reply_to.is_some() { Mode::Ask } else { Mode::Tell });
    mailbox.push(Reserved { count, room: None, later }, message, span, reply_to)
}

/// The first mailbox on this node that a sender has found. For as long as it is open, that saves looking it up.
#[derive(Default)]
pub(super) struct FirstMailbox(OnceLock<Arc<Mailbox>>);

impl FirstMailbox {
    /// Returns that mailbox, even if it has closed. Until there is one, it calls `find`.
    #[inline]
    pub fn or_set(&self, find: impl FnOnce() -> Option<Arc<Mailbox>>) -> Option<&Arc<Mailbox>> {
        self.0.get().or_else(|| find().map(|found| self.0.get_or_init(|| found)))
    }

    /// Returns a key's mailbox if it is on this node, for a sender that sends to any key.
    #[inline]
    pub fn or_find(&self, engine: &EngineHandle, kind: &str, key: &str) -> Option<Cow<'_, Arc<Mailbox>>> {
        if let Some(first) = self.0.get().filter(|first| first.target.is(kind, key) && !first.is_closed()) {
            return Some(Cow::Borrowed(first));
        }
        let found = engine.node.kinds.activity.find(kind, key)?;
        self.0.get_or_init(|| found.clone());
        Some(Cow::Owned(found))
    }
}
