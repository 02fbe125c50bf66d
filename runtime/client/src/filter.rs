//! Defines a hook that rewrites request and response bodies, for example so that a codec can encrypt payloads.

use bytes::Bytes;
use futures::future::BoxFuture;
use leasehold_contract::EngineResult;

/// Rewrites the bodies of an `HttpEngine`'s calls, given the operation's name. A worker's batched calls bypass it.
pub trait Filter: std::fmt::Debug + Send + Sync {
    /// Returns the body to send.
    fn request(&self, operation: &'static str, body: Bytes) -> BoxFuture<'_, EngineResult<Bytes>>;

    /// Returns the body, or the item of a feed, as the caller gets it.
    fn response(&self, operation: &'static str, body: Bytes) -> BoxFuture<'_, EngineResult<Bytes>>;
}
