//! Follows the output of an execution.

use super::Client;
use futures::TryStreamExt;
use leasehold_contract::{EngineResult, Feed, FollowExecution, FollowItem, Streams};
use leasehold_core::ids::ExecutionId;

impl Client {
    /// Yields the frames of all attempts as they become durable, and then the result.
    ///
    /// # Errors
    ///
    /// `execution_not_found`, and `resource_exhausted` beyond 10,000 tails.
    pub async fn follow(&self, id: ExecutionId) -> EngineResult<Feed<FollowItem>> {
        let feed = self.engine().follow_execution(FollowExecution::new(id)).await?;
        Ok(Feed::new(feed.map_ok(|followed| followed.item)))
    }
}
