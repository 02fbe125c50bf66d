//! The fast path of a message: straight into an open mailbox on this node, without looking for the key's owner.

use super::delivery::Mode;
use super::envelope::{Envelope, LaterSlot, MessagePermit, Receipt, ReplyChannel};
use super::mailbox::Mailbox;
use super::payload::Message;
use crate::engine::EngineHandle;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

/// Queues a message that the mailbox [admits directly](Mailbox::admits_directly), and returns the number
/// of its incoming messages. Returns the message instead if it needs a wait or an error.
#[inline]
pub(super) fn post(mailbox: &Arc<Mailbox>, message: Message, reply_to: Option<ReplyChannel>) -> Result<usize, Message> {
    let later = message.may_reply_late.then(|| LaterSlot::try_take(mailbox)).flatten();
    if message.may_reply_late && later.is_none() {
        return Err(message);
    }
    let Ok(permit) = MessagePermit::take(mailbox.clone()) else { return Err(message) };

    let span = mailbox.target.message_span(if reply_to.is_some() { Mode::Ask } else { Mode::Tell });
    mailbox.push(None, Envelope { message, span, receipt: Receipt { reply_to, permit, later } })
}

/// The first mailbox on this node that a sender has found. For as long as it is open, that saves looking it up.
#[derive(Default)]
pub(super) struct FirstMailbox(OnceLock<Arc<Mailbox>>);

impl FirstMailbox {
    /// Returns a key's mailbox if it is on this node, for a sender that always sends to this key.
    #[inline]
    pub fn or_find(&self, engine: &EngineHandle, kind: &str, key: &str) -> Option<Cow<'_, Arc<Mailbox>>> {
        let find = || engine.node.kinds.activity.find(kind, key);
        Some(match self.0.get() {
            Some(first) if !first.is_closed() => Cow::Borrowed(first),
            Some(_) => Cow::Owned(find()?),
            None => Cow::Borrowed(find().map(|found| self.0.get_or_init(|| found))?),
        })
    }

    /// The same for a sender that sends to any key.
    #[inline]
    pub fn or_find_any(&self, engine: &EngineHandle, kind: &str, key: &str) -> Option<Cow<'_, Arc<Mailbox>>> {
        if let Some(first) = self.0.get().filter(|first| first.target.is(kind, key) && !first.is_closed()) {
            return Some(Cow::Borrowed(first));
        }
        let found = engine.node.kinds.activity.find(kind, key)?;
        self.0.get_or_init(|| found.clone());
        Some(Cow::Owned(found))
    }
}
