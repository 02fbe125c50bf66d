//! Reads the answers to a request to another node that stays open and may receive many answers.
//!
//! The answers share one HTTP/2 response body. Each is framed as an item: one byte for its kind, four bytes for its
//! length, and its content.

use crate::capacity::Permit;
use crate::message::{self, ITEM_HEAD_BYTES, Kind};
use crate::{Failure, MESSAGE_BYTES_MAX};
use bytes::{Buf, Bytes, BytesMut};
use h2::RecvStream;
use std::fmt;

/// The answers to a *standing question*, a request that stays open. Dropping them resets the stream.
///
/// Unread answers pause their own handler's stream after about 1 MiB, and no other.
pub struct Answers {
    /// The response body, and the permit that counts this question against its channel's limit. It is `None` after the
    /// end, which releases both.
    stream: Option<(RecvStream, Permit)>,
    /// The bytes that have arrived, but have not been returned as an answer yet.
    unread: BytesMut,
}

impl Answers {
    pub(crate) fn new(body: RecvStream, permit: Permit) -> Self {
        Self { stream: Some((body, permit)), unread: BytesMut::new() }
    }

    /// Returns the next answer, or `None` after a clean end or a failure. It is cancel-safe.
    pub async fn next(&mut self) -> Option<Result<Bytes, Failure>> {
        let next = self.read().await.transpose();
        if !matches!(next, Some(Ok(_))) {
            self.stream = None;
        }
        next
    }

    /// Receives until one item is complete. Returns `None` if the stream ends between two items.
    async fn read(&mut self) -> Result<Option<Bytes>, Failure> {
        let Some((body, _)) = &mut self.stream else { return Ok(None) };
        loop {
            if let Some(answer) = take_item(&mut self.unread)? {
                return Ok(Some(answer));
            }
            match message::read_chunk(body).await.map_err(Failure::broken)? {
                Some(chunk) => self.unread.extend_from_slice(&chunk),
                None if self.unread.is_empty() => return Ok(None),
                None => {
                    return Err(Failure::Broken("the other node closed the stream in the middle of a response".into()));
                }
            }
        }
    }
}

impl fmt::Debug for Answers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answers").field("ended", &self.stream.is_none()).finish_non_exhaustive()
    }
}

/// Removes the first item if it is complete.
fn take_item(unread: &mut BytesMut) -> Result<Option<Bytes>, Failure> {
    let Some(&[kind, length @ ..]) = unread.first_chunk::<ITEM_HEAD_BYTES>() else { return Ok(None) };
    let length = u32::from_be_bytes(length) as usize;
    if length > MESSAGE_BYTES_MAX {
        return Err(Failure::Broken(message::too_large("answer")));
    }
    if unread.len() < ITEM_HEAD_BYTES + length {
        return Ok(None);
    }
    unread.advance(ITEM_HEAD_BYTES);
    let content = unread.split_to(length).freeze();
    if unread.is_empty() {
        // An idle question must not keep the buffer of its largest answer.
        *unread = BytesMut::new();
    }
    Kind::of_byte(kind).outcome(content).map(Some)
}
