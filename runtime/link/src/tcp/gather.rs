//! Lets the messages of concurrent calls share one write.
//!
//! A connection flushes as soon as it has one frame, and a system call for each small message costs more than the message.

use crate::Duplex;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

/// Wraps a socket so that a flush first lets the other ready tasks run, and add their messages.
/// `session` becomes its [`Duplex::session`].
pub(super) fn gathering(socket: impl Socket, session: [u8; 32]) -> Box<dyn Duplex> {
    Box::new(Gathering { socket: BufWriter::new(socket), session, has_paused: false })
}

/// The stream under a [`Duplex`].
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for T {}

struct Gathering<T> {
    socket: BufWriter<T>,
    session: [u8; 32],
    /// True from the first poll of a flush until its end, so that each flush pauses only once.
    has_paused: bool,
}

impl<T: Socket> Duplex for Gathering<T> {
    fn session(&self) -> [u8; 32] {
        self.session
    }
}

impl<T: Socket> AsyncRead for Gathering<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl<T: Socket> AsyncWrite for Gathering<T> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.has_paused && !self.socket.buffer().is_empty() {
            self.has_paused = true;
            // Its first poll schedules this task behind all others.
            ready!(pin!(tokio::task::yield_now()).poll(context));
        }
        let flushed = ready!(Pin::new(&mut self.socket).poll_flush(context));
        self.has_paused = false;
        Poll::Ready(flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn each_flush_pauses_once_and_sends_what_was_written_meanwhile() {
        let (near, mut far) = tokio::io::duplex(64);
        let (mut socket, mut received) = (gathering(near, [0; 32]), [0; 64]);
        for _ in 0..2 {
            socket.write_all(b"one ").await.unwrap();
            assert!(socket.flush().now_or_never().is_none());
            assert!(far.read(&mut received).now_or_never().is_none());

            socket.write_all(b"two").await.unwrap();
            socket.flush().now_or_never().unwrap().unwrap();
            let length = far.read(&mut received).await.unwrap();
            assert_eq!(&received[..length], b"one two");
        }
    }
}
