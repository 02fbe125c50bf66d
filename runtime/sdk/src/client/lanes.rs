//! Lets a client pause, drain, disable or resume a lane.

use super::Client;
use leasehold_contract::{EngineResult, LaneChange, SetLaneState};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;

impl Client {
    /// Pauses, drains, disables or resumes a lane. Returns once every partition has stored the state.
    ///
    /// While a lane is paused, queued tasks keep their order. Retries and the tasks of a crashed worker also wait
    /// until you resume the lane. A draining or disabled lane rejects submits with `invalid_input`. A disabled lane
    /// also hands out no tasks.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::state::LaneState;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// client.set_lane_state("mail", LaneState::Paused, Some("the provider is down")).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_lane_state(&self, lane: &str, state: LaneState, reason: Option<&str>) -> EngineResult<LaneChange> {
        let args = SetLaneState { lane_id: LaneId::try_new(lane)?, state, reason: reason.map(str::to_owned) };
        self.engine().set_lane_state(args).await
    }
}
