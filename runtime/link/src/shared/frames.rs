//! Writes the messages of a [shared stream](super) as frames, and puts them together again.
//!
//! A frame has a head of 14 bytes, a route and some bytes of the message. Numbers are big-endian.
//!
//! | Bytes | Field |
//! |---:|---|
//! | 1 | The type of the frame |
//! | 1 | The length of the route. Only a call has one, and a piece has the number of bytes left in its place |
//! | 8 | The number of the call |
//! | 4 | The length of the message's bytes in this frame |
//!
//! A message over [`PIECE_BYTES`] travels as several frames. All but its last have the type [`PIECE`].
//! The receiver confirms each of those, and only [`UNCONFIRMED_MAX`] may be on their way. Otherwise they would fill
//! the sockets' buffers with megabytes, behind which every small message would wait.

use crate::MESSAGE_BYTES_MAX;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::io::{self, ErrorKind};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

/// The type of a call. An answer has the byte of its [`Kind`](crate::message::Kind) as its type.
pub(super) const CALL: u8 = 16;
/// Says that the sender has given up a call, or the rest of an answer.
pub(super) const CANCEL: u8 = 17;
/// Carries a part of a message that a later frame completes.
const PIECE: u8 = 18;
/// Says that the sender has read one more piece. Its number is 0, which no call has.
const CONFIRM: u8 = 19;
/// Says that the server starts no further call. It has the numbers of the calls whose answers may still follow.
pub(super) const GOODBYE: u8 = 20;

const HEAD_BYTES: usize = 14;
/// The most bytes of a message in one frame.
pub(super) const PIECE_BYTES: usize = 32 << 10;
/// The most pieces that the other side has yet to confirm.
const UNCONFIRMED_MAX: usize = 16;
/// The bytes that one read or write aims for.
const TRANSFER_BYTES: usize = 64 << 10;

/// A message that waits for the writer.
struct Unwritten {
    frame_type: u8,
    route: &'static str,
    number: u64,
    rest: Bytes,
    /// True once a piece of it has been written.
    has_begun: bool,
}

/// The messages that one side has yet to write.
#[derive(Default)]
pub(super) struct Outgoing {
    queue: Mutex<Queue>,
    /// Wakes the writer.
    filled: Notify,
}

#[derive(Default)]
struct Queue {
    ready: VecDeque<Unwritten>,
    /// The large messages that wait for a confirmation.
    paused: VecDeque<Unwritten>,
    unconfirmed: usize,
}

impl Outgoing {
    pub fn push(&self, frame_type: u8, route: &'static str, number: u64, body: Bytes) {
        let mut queue = self.queue.lock();
        queue.ready.push_back(Unwritten { frame_type, route, number, rest: body, has_begun: false });
        if queue.ready.len() == 1 {
            drop(queue);
            self.filled.notify_one();
        }
    }

    /// Takes back a message that is not completely written. Returns false if there is none with this number.
    pub fn withdraw(&self, number: u64) -> bool {
        let mut queue = self.queue.lock();
        let remove = |list: &mut VecDeque<Unwritten>| list.remove(list.iter().position(|one| one.number == number)?);
        let Some(withdrawn) = remove(&mut queue.ready).or_else(|| remove(&mut queue.paused)) else { return false };
        drop(queue);

        // The other side must drop the pieces that it has.
        if withdrawn.has_begun {
            self.push(CANCEL, "", number, Bytes::new());
        }
        true
    }

    /// Returns the numbers of the messages that are not completely written.
    pub fn numbers(&self) -> Vec<u64> {
        let queue = self.queue.lock();
        queue.ready.iter().chain(&queue.paused).map(|message| message.number).collect()
    }

    /// Drops all messages, and returns their numbers. The other side has received none of them completely.
    pub fn clear(&self) -> Vec<u64> {
        let Queue { ready, paused, .. } = std::mem::take(&mut *self.queue.lock());
        ready.into_iter().chain(paused).map(|message| message.number).collect()
    }

    /// Lets the large messages continue, because the other side has read a piece.
    fn note_confirmation(&self) {
        let Queue { ready, paused, unconfirmed } = &mut *self.queue.lock();
        *unconfirmed = unconfirmed.saturating_sub(1);
        if !paused.is_empty() {
            ready.append(paused);
            self.filled.notify_one();
        }
    }

    /// Writes messages until the stream fails.
    ///
    /// A task that also reads must poll this first, because a busy [`Reader`] uses up the task's Tokio budget.
    pub async fn write_to(&self, mut writer: impl AsyncWrite + Unpin) -> io::Result<Infallible> {
        let mut buffer = Vec::new();
        loop {
            self.filled.notified().await;
            loop {
                while self.fill(&mut buffer) {
                    writer.write_all(&buffer).await?;
                    // A large message must not keep this task from reading, nor other tasks from running.
                    if buffer.len() >= TRANSFER_BYTES {
                        tokio::task::yield_now().await;
                    }
                }
                // A flush first lets other tasks run. Their messages then share its system call.
                tokio::select! {
                    biased;
                    () = self.filled.notified() => {}
                    flushed = writer.flush() => break flushed?,
                }
            }
        }
    }

    /// Replaces the buffer's content with the next frames. Returns false if there are none.
    fn fill(&self, buffer: &mut Vec<u8>) -> bool {
        buffer.clear();
        let mut queue = self.queue.lock();
        while buffer.len() < TRANSFER_BYTES
            && let Some(mut message) = queue.ready.pop_front()
        {
            let length = message.rest.len().min(PIECE_BYTES);
            let is_last = length == message.rest.len();
            if !is_last && queue.unconfirmed >= UNCONFIRMED_MAX {
                queue.paused.push_back(message);
                continue;
            }
            let left = (message.rest.len() as u32).to_be_bytes();
            let (frame_type, route) =
                if is_last { (message.frame_type, message.route.as_bytes()) } else { (PIECE, &left[..]) };

            buffer.put_u8(frame_type);
            buffer.put_u8(route.len() as u8);
            buffer.put_u64(message.number);
            buffer.put_u32(length as u32);
            buffer.put_slice(route);
            buffer.put_slice(&message.rest[..length]);

            if !is_last {
                message.rest.advance(length);
                queue.unconfirmed += 1;
                queue.ready.push_back(Unwritten { has_begun: true, ..message });
            }
        }
        !buffer.is_empty()
    }
}

/// A complete message.
pub(super) struct Received {
    pub frame_type: u8,
    pub number: u64,
    pub route: Bytes,
    pub body: Bytes,
}

/// Reads the messages of the other side.
pub(super) struct Reader<R> {
    stream: R,
    unread: BytesMut,
    /// The pieces so far of each incomplete message.
    incomplete: BTreeMap<u64, Vec<u8>>,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    pub fn new(stream: R) -> Self {
        Self { stream, unread: BytesMut::new(), incomplete: BTreeMap::new() }
    }

    /// Returns the next message. The end of the stream is an error. It is cancel-safe.
    ///
    /// `outgoing` is this side's queue, which sends the confirmations and learns of those that arrive.
    pub async fn next(&mut self, outgoing: &Outgoing) -> io::Result<Received> {
        loop {
            // One read can hold a thousand messages, which must not keep other tasks from running.
            tokio::task::coop::consume_budget().await;
            if let Some(frame) = self.take_frame() {
                if frame.frame_type == CONFIRM {
                    outgoing.note_confirmation();
                } else if let Some(message) = self.complete(frame)? {
                    return Ok(message);
                } else {
                    outgoing.push(CONFIRM, "", 0, Bytes::new());
                    // As in writing, the pieces of a large message leave time for other work.
                    tokio::task::yield_now().await;
                }
                continue;
            }

            if self.unread.capacity() - self.unread.len() < TRANSFER_BYTES / 8 {
                self.unread.reserve(TRANSFER_BYTES);
            }
            if self.stream.read_buf(&mut self.unread).await? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Removes the first frame if all of it has arrived.
    fn take_frame(&mut self) -> Option<Received> {
        let mut head = self.unread.get(..HEAD_BYTES)?;
        let frame_type = head.get_u8();
        let route_length = usize::from(head.get_u8());
        let number = head.get_u64();
        let length = head.get_u32() as usize;
        if self.unread.len() < HEAD_BYTES + route_length + length {
            return None;
        }

        self.unread.advance(HEAD_BYTES);
        let mut body = self.unread.split_to(route_length + length).freeze();
        Some(Received { frame_type, number, route: body.split_to(route_length), body })
    }

    /// Adds a frame to the earlier pieces of its message. Returns the message if this was its last frame.
    fn complete(&mut self, mut frame: Received) -> io::Result<Option<Received>> {
        if frame.frame_type == PIECE {
            // Growing the buffer would copy megabytes at once, and hold up the other messages meanwhile.
            let left = frame.route.try_get_u32().map_err(io::Error::other)? as usize;
            let pieces =
                self.incomplete.entry(frame.number).or_insert_with(|| Vec::with_capacity(left.min(MESSAGE_BYTES_MAX)));
            pieces.extend_from_slice(&frame.body);
            let fits = pieces.len() <= MESSAGE_BYTES_MAX;
            return if fits { Ok(None) } else { Err(io::Error::other(crate::message::too_large("message"))) };
        }

        if let Some(mut pieces) = self.incomplete.remove(&frame.number) {
            pieces.extend_from_slice(&frame.body);
            frame.body = pieces.into();
        }
        Ok(Some(frame))
    }
}
