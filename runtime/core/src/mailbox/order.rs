//! Records the order in which a mailbox's messages arrived. A bulk job that replays failed messages needs it, so that
//! they run again in their original order.

use super::Mailbox;
use crate::error::EngineError;
use crate::record::{Execution, Extension, Tag};
use crate::search::SearchCursor;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// Numbers the messages that arrive while a mailbox is busy. Creation times are not enough, because a batch shares one.
///
/// A message stores its own number, and the mailbox stores the last number. A missing number is 0.
#[derive(Default, Encode, Decode)]
struct Arrival(u64);

impl Extension for Arrival {
    const TAG: u16 = Tag::Arrival as u16;
}

impl Mailbox {
    /// Numbers a new message. Call it before the message is added to the queue.
    pub(crate) fn number_arrival(&mut self, message: &mut Execution) -> Result<(), EngineError> {
        // An empty mailbox starts again at 0, so the messages of an idle actor store no number.
        if self.count == 0 {
            self.extensions.remove::<Arrival>();
            return Ok(());
        }

        let Arrival(last) = self.extensions.get()?.unwrap_or_default();
        self.extensions.set(&Arrival(last + 1))?;
        message.set_extension(&Arrival(last + 1))
    }
}

/// Sorts ended messages so that those of one mailbox are in their order of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize)]
pub struct MessageOrder {
    /// The creation time.
    pub created_at: TimestampMs,
    /// The number that the mailbox gave to the message.
    pub arrival: u64,
    /// The end time and the id. They order the messages from before format 7, which have no number.
    pub end: SearchCursor,
}

impl MessageOrder {
    /// Sorts after every message.
    pub const MAX: Self =
        Self { created_at: TimestampMs(i64::MAX), arrival: 0, end: SearchCursor::first_at(TimestampMs(0)) };

    /// Returns the position of a message. An unreadable number counts as missing.
    pub fn of(message: &Execution) -> Self {
        let Arrival(arrival) = message.extension().ok().flatten().unwrap_or_default();
        Self { created_at: message.spec.created_at, arrival, end: SearchCursor::of(message) }
    }
}

impl Execution {
    /// Returns true if this message is known to be older than another one of its mailbox. A replay does not change that.
    pub(crate) fn arrived_before(&self, other: &Self) -> bool {
        let [own, other] = [self, other].map(MessageOrder::of);
        (own.created_at, own.arrival) < (other.created_at, other.arrival)
    }
}
