//! Reads and writes one end of a connection in memory.
//!
//! A connection consists of two *wires*, one for each direction, whose numbers differ only in the lowest bit. A wire
//! queues each write as a chunk with the time at which it was sent. `World` holds all wires and the injected faults,
//! which decide when a chunk arrives.

use super::Pipes;
use crate::Duplex;
use bytes::Bytes;
use leasehold_platform::Sleep;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most unread bytes on a wire. Beyond that the writer waits, as it would on a full socket buffer.
const WIRE_BYTES_MAX: usize = 1 << 20;

pub(super) struct End {
    pipes: Pipes,
    /// The wire that this end reads. It writes to `wire ^ 1`.
    wire: u64,
    /// The wait for a delayed chunk, with its time of arrival.
    delayed: Option<(Duration, Sleep)>,
}

impl End {
    pub fn new(pipes: Pipes, wire: u64) -> Self {
        Self { pipes, wire, delayed: None }
    }
}

impl Duplex for End {
    fn session(&self) -> [u8; 32] {
        [0; 32]
    }
}

impl AsyncRead for End {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { pipes, wire: id, delayed } = self.get_mut();
        loop {
            let now = pipes.0.clock.monotonic();
            let mut world = pipes.0.world.lock();
            // The wires of a broken connection are removed.
            let wire = world.wires.get(id).ok_or(ErrorKind::ConnectionReset)?;
            let arrival = wire.chunks.front().and_then(|(sent, _)| world.arrival(&wire.from, &wire.to, *sent));
            let wire = world.wires.get_mut(id).ok_or(ErrorKind::ConnectionReset)?;
            if arrival.is_some_and(|at| at <= now) {
                let chunk = &mut wire.chunks[0].1;
                let taken = chunk.split_to(chunk.len().min(buffer.remaining()));
                // An empty chunk marks the end of the stream, and stays in place for later reads.
                if chunk.is_empty() && !taken.is_empty() {
                    wire.chunks.pop_front();
                }
                buffer.put_slice(&taken);
                wire.bytes -= taken.len();
                wire.wake();
                *delayed = None;
                return Poll::Ready(Ok(()));
            }

            // Nothing has arrived. Wait for a write or a changed fault, and for the first chunk's arrival if it is
            // delayed.
            wire.reader = Some(cx.waker().clone());
            drop(world);
            delayed.take_if(|(until, _)| Some(*until) != arrival);
            let Some(at) = arrival else { return Poll::Pending };
            ready!(delayed.get_or_insert_with(|| (at, pipes.0.clock.sleep_until(at))).1.as_mut().poll(cx));
            *delayed = None;
        }
    }
}

impl AsyncWrite for End {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let now = self.pipes.0.clock.monotonic();
        let mut world = self.pipes.0.world.lock();
        let wire = world.wires.get_mut(&(self.wire ^ 1)).filter(|wire| !wire.ended).ok_or(ErrorKind::BrokenPipe)?;
        // Writes to an end that has closed are discarded without an error. The writer learns of the close only by
        // reading, so that a cut network hides the close too.
        if wire.reader_gone || bytes.is_empty() {
            return Poll::Ready(Ok(bytes.len()));
        }
        let length = bytes.len().min(WIRE_BYTES_MAX - wire.bytes);
        if length == 0 {
            wire.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        wire.chunks.push_back((now, Bytes::copy_from_slice(&bytes[..length])));
        wire.bytes += length;
        wire.wake();
        world.writes += 1;
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let now = self.pipes.0.clock.monotonic();
        if let Some(wire) = self.pipes.0.world.lock().wires.get_mut(&(self.wire ^ 1)) {
            wire.end(now);
        }
        Poll::Ready(Ok(()))
    }
}

impl Drop for End {
    fn drop(&mut self) {
        let now = self.pipes.0.clock.monotonic();
        let mut world = self.pipes.0.world.lock();
        let Some(out) = world.wires.get_mut(&(self.wire ^ 1)) else { return };
        out.end(now);
        // The second end to close removes both wires. The first only discards what it has not read.
        if out.reader_gone {
            world.disconnect(self.wire);
        } else if let Some(wire) = world.wires.get_mut(&self.wire) {
            wire.reader_gone = true;
            wire.chunks.clear();
            wire.wake();
        }
    }
}
