//! The byte streams that links run on.

use async_trait::async_trait;
use futures::future::BoxFuture;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite};

/// A byte stream in both directions. Dropping it closes it.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Duplex for T {}

/// An accepted connection. Awaiting it finishes a TLS handshake apart from the accept loop.
pub type Incoming = BoxFuture<'static, io::Result<Box<dyn Duplex>>>;

/// One node's access to the others.
#[async_trait]
pub trait Network: Send + Sync + 'static {
    /// Opens a connection. The caller sets the time limit.
    async fn connect(&self, address: &str) -> io::Result<Box<dyn Duplex>>;

    /// Waits for the next connection. It is cancel-safe, so a later [`serve`](crate::serve) goes on accepting.
    async fn accept(&self) -> io::Result<Incoming>;
}
