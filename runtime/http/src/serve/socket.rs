//! Wraps the TCP stream of a connection.
//!
//! A write fails if the client reads nothing for too long. [`Socket::linger`] closes the connection in a way that lets
//! the client still receive the last response.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep_until};

/// The most that is read and dropped before a close.
const LINGER_BYTES_MAX: u64 = 256 << 20;

pub(super) struct Socket {
    stream: TcpStream,
    /// The longest that a write may be blocked, and that [`Self::linger`] may take.
    patience: Duration,
    /// The timer for `patience`, which runs while a write is blocked.
    blocked: Option<Pin<Box<Sleep>>>,
}

impl Socket {
    pub fn new(stream: TcpStream, patience: Duration) -> Self {
        Self { stream, patience, blocked: None }
    }

    /// Returns the client's first byte without taking it, or nothing if the client has closed.
    pub async fn peek(&self) -> io::Result<Option<u8>> {
        let mut first = [0];
        Ok((self.stream.peek(&mut first).await? > 0).then_some(first[0]))
    }

    /// Drops what the client still sends, then closes.
    ///
    /// A close with unread bytes resets the connection. A client that sends its
    /// whole body before it reads would then never see the refusal.
    pub async fn linger(self) {
        let mut rest = self.stream.take(LINGER_BYTES_MAX);
        let mut sink = tokio::io::sink();
        let dropped = tokio::time::timeout(self.patience, tokio::io::copy(&mut rest, &mut sink)).await;
        tracing::debug!(?dropped, "closed a connection with an unread request");
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { stream, patience, blocked } = self.get_mut();
        let written = Pin::new(stream).poll_write_vectored(context, slices);
        if written.is_ready() {
            *blocked = None;
            return written;
        }
        let timer = blocked.get_or_insert_with(|| Box::pin(sleep_until(Instant::now() + *patience)));
        timer
            .as_mut()
            .poll(context)
            .map(|()| Err(io::Error::new(ErrorKind::TimedOut, "the client is not reading the response")))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
