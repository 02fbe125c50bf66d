//! Follows the output of an execution, and the log of events.

use super::Client;
use leasehold_contract::{EngineResult, EventStream, Feed, FollowExecution, FollowItem, Subscribe};
use leasehold_core::ids::ExecutionId;

impl Client {
    /// Streams the output (*frames*) of all attempts as it becomes durable, and then the result.
    ///
    /// If the store or the partition is unavailable, it keeps trying for about 30 s, and then fails with that
    /// error.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, Transcript};
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// let mut output = client.follow(id).await?;
    /// let mut transcript = Transcript::default();
    /// while let Some(item) = output.next().await {
    ///     transcript.add(&item?)?;
    /// }
    /// println!("{}", transcript.text());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `execution_not_found`, and `resource_exhausted` if 10,000 readers are already following output.
    pub async fn follow(&self, id: ExecutionId) -> EngineResult<Feed<FollowItem>> {
        let feed = self.engine().follow_execution(FollowExecution::new(id)).await?;
        Ok(self.target.codec().open_feed(feed))
    }

    /// Streams the durable event log of all partitions. It has no gaps, however slow the reader is.
    ///
    /// ```no_run
    /// # use leasehold_sdk::{Client, Notice, Subscribe};
    /// # async fn example(client: Client, saved: &mut String) -> Result<(), leasehold_contract::EngineError> {
    /// let mut events = client.events(Subscribe::after(saved.parse()?)).await?;
    /// while let Some(event) = events.next().await {
    ///     if let Notice::Completed { outcome, .. } = event?.notice {
    ///         println!("{outcome}");
    ///     }
    ///     *saved = events.cursor().to_string();
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn events(&self, args: Subscribe) -> EngineResult<EventStream> {
        EventStream::new(self.engine().subscribe_events(args).await?).await
    }
}
