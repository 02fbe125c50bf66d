//! Lets a request to another node carry the tells that wait behind its first, the *followers*.
//!
//! That node accepts them in order, and stops at the first that it cannot take at once. So a long queue needs few round
//! trips, and a message that must be retried is never overtaken. An outbox sends its tells this way, and so does a
//! previous owner that forwards its queue.

use crate::apps::live::payload::{LARGE_BYTES, Message, Payload, unpack};
use crate::cluster::protocol::MethodCall;
use leasehold_contract::EngineResult;
use tracing::Span;

/// The most followers in one request, and the bytes after which it takes no more.
const FOLLOWERS_MAX: usize = 256;
const FOLLOWER_BYTES: usize = 256 << 10;

/// The number of followers that a sender may put into its next request.
pub(in crate::apps::live) struct FollowerLimit(pub usize);

impl FollowerLimit {
    pub const fn new() -> Self {
        Self(FOLLOWERS_MAX)
    }

    /// Returns the number of the `sent` followers that an answer has accepted, which are the first ones.
    pub fn note_answer(&mut self, sent: usize, answer: Option<Payload>) -> EngineResult<usize> {
        let accepted = answer.map_or(Ok(0), unpack::<usize>)?;
        // Followers that a slow receiver does not take are encoded again, so send it fewer.
        self.0 = if accepted == sent { self.0 * 2 + 1 } else { accepted }.min(FOLLOWERS_MAX);
        Ok(accepted)
    }
}

/// Encodes the first messages, each in its span, until a request is full.
///
/// It stops at one that is large or has no encoding. That one goes alone, so that it cannot fail the others.
pub(in crate::apps::live) fn encode_followers<'a>(
    messages: impl Iterator<Item = (Span, &'a Message)>,
) -> Vec<MethodCall> {
    let mut bytes = 0;
    let encode = |(span, message): (Span, &Message)| {
        let call = (bytes < FOLLOWER_BYTES).then(|| span.in_scope(|| message.encode_within(LARGE_BYTES)))?.ok()?;
        bytes += call.argument.len();
        Some(call)
    };
    messages.map_while(encode).collect()
}
