//! Gathers the changes of [several messages](super::serve) into one commit.
//!
//! A worker can run several queued messages of one actor in a row, and store their results and the final state with one
//! call. The engine limits the size of that call, so each message is checked before it joins.

use super::me::Changes;
use crate::codec::Codec;
use leasehold_core::mailbox::{
    ActorSnapshot, FINISH_BYTES_MAX, FINISH_ITEMS_MAX, FinishMessages, STATE_BYTES_MAX, TELL_BYTES_MIN,
};
use leasehold_core::steps::JsonText;

/// The changes of the messages that will be finished together.
#[derive(Clone)]
pub(super) struct Batch {
    /// The arguments of the call that commits the batch.
    pub finish: FinishMessages,
    /// The state after its messages.
    pub stored: ActorSnapshot,
    /// True if no further message may join. That is so after a tell to the actor itself, which must run before the
    /// other queued messages.
    pub is_closed: bool,
    /// The number of reminder changes so far.
    reminders: usize,
    /// The bytes of the results, tells and reminders so far.
    bytes: usize,
}

/// Returns the most bytes that a value has after encoding.
pub(super) fn size(json: Option<&JsonText>, codec: &Codec) -> usize {
    json.map_or(0, |json| codec.size(json.bytes().len()))
}

impl Batch {
    pub const fn new(finish: FinishMessages, stored: ActorSnapshot) -> Self {
        Self { finish, stored, is_closed: false, reminders: 0, bytes: 0 }
    }

    /// Makes the commit store the state even if it is unchanged, so that it gets the codec's current key. A state that
    /// would then be too large is left alone, because a refusal would block the mailbox.
    pub fn rewrite(&mut self, codec: &Codec) {
        let bytes = size(self.stored.state.as_ref(), codec);
        let fits = bytes <= STATE_BYTES_MAX && self.bytes + bytes <= FINISH_BYTES_MAX;
        // The engine accepts no state from a batch in which every message was rejected.
        if fits && self.finish.messages.iter().any(|message| message.rejected.is_none()) && self.stored.state.is_some()
        {
            self.finish.state.clone_from(&self.stored.state);
            self.finish.schema = self.stored.schema;
        }
    }

    /// Adds the changes of a message. If they would exceed a limit, returns the reason and leaves the batch unchanged.
    pub fn add(&mut self, changes: Changes, codec: &Codec) -> Result<(), String> {
        let Changes { message, stored, tells_itself } = changes;
        // Work out the batch's totals with this message. The state counts once, in its latest version.
        let reminders = self.reminders + message.reminders.len();
        let bytes = self.bytes
            + size(message.result.as_ref(), codec)
            + message.requests().map(|one| codec.size(one.size()).max(TELL_BYTES_MIN)).sum::<usize>();
        let total = bytes + size(stored.as_ref().map_or(&self.finish.state, |stored| &stored.state).as_ref(), codec);

        if reminders > FINISH_ITEMS_MAX {
            let remedy = "split the changes across several messages";
            return Err(format!("{reminders} reminder changes exceed the limit of {FINISH_ITEMS_MAX}; {remedy}"));
        }
        if total > FINISH_BYTES_MAX {
            let remedy = "send the rest from a later method call";
            return Err(format!(
                "the state, results and outgoing messages total {total} bytes, but the limit is {FINISH_BYTES_MAX}; \
                 {remedy}"
            ));
        }

        self.reminders = reminders;
        self.bytes = bytes;
        self.is_closed = tells_itself;
        self.finish.messages.push(message);
        if let Some(stored) = stored {
            self.finish.schema = stored.schema;
            self.finish.delete = stored.state.is_none();
            self.finish.state.clone_from(&stored.state);
            self.stored = stored;
        }
        Ok(())
    }
}
