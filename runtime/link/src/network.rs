//! Defines the byte streams over which nodes call each other.
//!
//! The network is a trait so that the same code runs on TCP in production, and on in-memory pipes with injected faults
//! in tests.

use async_trait::async_trait;
use futures::future::BoxFuture;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite};

/// A byte stream in both directions. Dropping it closes it.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin + 'static {
    /// Returns a value that only the two ends of this TLS session have. It is all zeros for a stream in memory.
    fn session(&self) -> [u8; 32];
}

/// An accepted connection. Awaiting it finishes the TLS handshake, so that a slow handshake does not block the accept
/// loop.
pub type Incoming = BoxFuture<'static, io::Result<Box<dyn Duplex>>>;

/// One node's access to the others.
#[async_trait]
pub trait Network: Send + Sync + 'static {
    /// Opens a connection. The caller sets the time limit.
    async fn connect(&self, address: &str) -> io::Result<Box<dyn Duplex>>;

    /// Waits for the next connection. It is cancel-safe, so a later [`serve`](crate::serve) keeps accepting.
    async fn accept(&self) -> io::Result<Incoming>;
}
