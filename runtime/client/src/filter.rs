//! Lets a codec change the bodies of an engine's calls.

use bytes::Bytes;
use futures::future::BoxFuture;
use leasehold_contract::EngineResult;

/// Changes bodies, by the name of their operation. The batches of a worker pass no filter.
pub trait Filter: std::fmt::Debug + Send + Sync {
    /// Returns the body to send.
    fn request(&self, operation: &'static str, body: Bytes) -> BoxFuture<'_, EngineResult<Bytes>>;

    /// Returns the body, or the item of a feed, as the caller gets it.
    fn response(&self, operation: &'static str, body: Bytes) -> BoxFuture<'_, EngineResult<Bytes>>;
}
