//! Defines the request ids of a worker's polls for tasks.
//!
//! If the response to a poll is lost, its retry must return the tasks that were already claimed. Looking for those on
//! every poll would be wasted work, so the id itself says whether the request is a first try or a retry:
//!
//! ```text
//! 706f6c6c-xxxx-xxxx-xxxx-xxxx00000001
//! "poll"   64 random bits     part
//! ```
//!
//! A worker chooses new random bits for each poll's `request_id` (or `idempotency_key`), and keeps them for retries.
//!
//! * Part 1 marks the first try. The server does not look it up, so never send it twice.
//! * Part 0 marks a retry, which must have at least as many credits as the first try. It returns the tasks of all
//!   earlier tries with renewed leases, or claims new tasks if there are none. If its response is lost, send it again.
//! * A node uses a higher part for each claim at another node, so that it can give that claim back separately.

use super::RequestId;
use uuid::Uuid;

/// The ASCII bytes of `poll`, which are the first 32 bits of such an id.
const PREFIX: u128 = 0x706f_6c6c;
// The values of the part, which is the last 32 bits of the id.
const REPEAT: u32 = 0;
const FIRST: u32 = 1;

/// The bits that all request ids of one poll share.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PollId(pub u64);

impl PollId {
    /// Returns the poll of a request id, or `None` for an id of another form.
    pub fn of(request: RequestId) -> Option<Self> {
        let bits = request.as_uuid().as_u128();
        (bits >> 96 == PREFIX).then_some(Self((bits >> 32) as u64))
    }

    /// Returns the id under which the poll is sent first.
    pub fn first(self) -> RequestId {
        self.part(FIRST)
    }

    /// Returns the id under which it is repeated.
    pub fn repeat(self) -> RequestId {
        self.part(REPEAT)
    }

    /// Returns the id of one claim at another node.
    pub fn claim(self, random: u64) -> RequestId {
        // Parts 0 and 1 are reserved for the worker's own tries.
        self.part((random as u32).max(FIRST + 1))
    }

    fn part(self, part: u32) -> RequestId {
        Uuid::from_u128(PREFIX << 96 | u128::from(self.0) << 32 | u128::from(part)).into()
    }
}

#[doc(hidden)]
impl RequestId {
    /// Returns false if the id shows that its request was never sent before.
    pub fn may_be_repeat(self) -> bool {
        PollId::of(self).is_none_or(|poll| self == poll.repeat())
    }

    /// Returns true if a request with this id is entitled to a lease that was claimed under the id `held`. That is so
    /// for the same id, and for a retry of the same poll.
    pub fn covers(self, held: Option<Self>) -> bool {
        held == Some(self) || held.and_then(PollId::of).is_some_and(|poll| self == poll.repeat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_repeat_covers_the_other_ids_of_its_poll() {
        let poll = PollId(7);
        assert_eq!(poll.first().to_string(), "706f6c6c-0000-0000-0000-000700000001");
        let held = [poll.repeat(), poll.first(), poll.claim(0), PollId(8).first(), Uuid::from_u128(7 << 32).into()];
        assert_eq!(held.map(|id| poll.repeat().covers(Some(id))), [true, true, true, false, false]);
        assert_eq!(held.map(|id| poll.claim(0).covers(Some(id))), [false, false, true, false, false]);
        assert_eq!(held.map(RequestId::may_be_repeat), [true, false, false, false, true]);
    }
}
