//! Gives clients an operator's calls: reading an execution's status, changing its start time, and replaying a flow.

use super::Client;
use super::overload::retrying;
use leasehold_contract::{EngineResult, ExecutionStatus, ReplayFlow, ReplayedMember, RescheduleExecution, Rescheduled};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::time::TimestampMs;

impl Client {
    /// Returns an execution's state, its progress, and the reason for which it waits or has failed.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// if let Some(status) = client.status(id).await? {
    ///     println!("{:?}, {:?}", status.progress, status.reason);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn status(&self, id: ExecutionId) -> EngineResult<Option<ExecutionStatus>> {
        let found = retrying(&*self.target, || self.engine().read_execution_status(id)).await?;
        let Some(mut status) = found else { return Ok(None) };
        // The reasons may have been stored through a codec, for example encrypted, so decode them.
        self.target.codec().open_reason(&mut status.failure_reason).await;
        self.target.codec().open_reason(&mut status.reason).await;
        Ok(Some(status))
    }

    /// Gives a delayed or waiting execution another start time.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # use leasehold_sdk::time::TimestampMs;
    /// # async fn example(client: Client, id: ExecutionId, tomorrow: TimestampMs) -> anyhow::Result<()> {
    /// client.reschedule(id, tomorrow).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `execution_not_eligible` in any other state. `invalid_input` if `at` is evidently in another unit than
    /// milliseconds, such as seconds.
    pub async fn reschedule(&self, id: ExecutionId, at: TimestampMs) -> EngineResult<Rescheduled> {
        let delay_until = Some(leasehold_input::instant_ms(at.0)?);
        self.engine().reschedule_execution(RescheduleExecution { execution_id: id, delay_until }).await
    }

    /// Ends an execution's delay now.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::ExecutionId;
    /// # async fn example(client: Client, id: ExecutionId) -> anyhow::Result<()> {
    /// client.promote(id).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn promote(&self, id: ExecutionId) -> EngineResult<Rescheduled> {
        self.engine().reschedule_execution(RescheduleExecution { execution_id: id, delay_until: None }).await
    }

    /// Replays a flow's failed members and those skipped because of them, and returns them.
    /// With `from`, the replay starts at the member of that name.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::ids::FlowId;
    /// # async fn example(client: Client, flow_id: FlowId) -> anyhow::Result<()> {
    /// let replayed = client.replay_flow(flow_id, None, "the registry is back").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `unsafe_replay` if a member could rely on work that an undo has reversed. Replay that member by its id first.
    pub async fn replay_flow(
        &self,
        flow_id: FlowId,
        from: Option<&str>,
        reason: impl Into<String>,
    ) -> EngineResult<Vec<ReplayedMember>> {
        let requested_by = Some(super::CREATOR.to_owned());
        let reason = Some(reason.into());
        self.engine()
            .replay_flow(ReplayFlow { from: from.map(str::to_owned), requested_by, reason, ..ReplayFlow::new(flow_id) })
            .await
    }
}
