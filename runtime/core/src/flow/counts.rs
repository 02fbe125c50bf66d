//! Counts a flow's members (its executions) by state, and derives the state of the flow from those counts. A flow can
//! have 10,000 members, so showing its state must not require reading them.

use crate::state::PublicState;

/// The state of a flow as users see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PublicFlowState {
    /// Nothing runs, nothing is blocked, not everything has ended.
    Open,
    /// A member runs.
    Running,
    /// Nothing runs, and a member waits for something else than a worker.
    Blocked,
    /// Every member ended, and every wanted one succeeded.
    Completed,
    /// Every member ended, and a wanted one did not succeed.
    Failed,
    /// The flow was cancelled.
    Cancelled,
}

impl PublicFlowState {
    /// The wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Running => "running",
            Self::Blocked => "blocked",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }

    /// The coarser label lists show.
    pub const fn status(self) -> &'static str {
        match self {
            Self::Open | Self::Running | Self::Blocked => "Active",
            Self::Completed => "Completed",
            Self::Failed => "Failed",
            Self::Cancelled => "Cancelled",
        }
    }
}

/// The number of members in each public state. Each commit that changes a member's state updates these counts, so they
/// are not computed from the members.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct StateCounts {
    counts: [u32; 12],
}

const _: () = assert!(PublicState::ALL.len() == 12, "one counter per public state");

impl StateCounts {
    /// Builds the counts from the number of members in each state.
    pub fn from_fn(count: impl Fn(PublicState) -> u32) -> Self {
        Self { counts: std::array::from_fn(|index| count(PublicState::ALL[index])) }
    }

    /// Returns the number of members in one state.
    pub const fn of(&self, state: PublicState) -> u32 {
        self.counts[state as usize]
    }

    /// Returns the number of members that wait for a worker, to start or to resume.
    pub const fn waiting(&self) -> u32 {
        self.of(PublicState::Waiting) + self.of(PublicState::Resumable)
    }

    /// All members.
    pub fn total(&self) -> u32 {
        self.counts.iter().sum()
    }

    /// Members that have ended.
    pub const fn ended(&self) -> u32 {
        self.of(PublicState::Completed) + self.of(PublicState::Skipped) + self.ended_badly()
    }

    /// Returns the number of members that failed, were cancelled or expired.
    const fn ended_badly(&self) -> u32 {
        self.of(PublicState::Failed) + self.of(PublicState::Cancelled) + self.of(PublicState::Expired)
    }

    /// Updates the counts for a member that changed its state. `from` is `None` if it has just joined the flow, and
    /// `to` if it leaves.
    pub fn moved(&mut self, from: Option<PublicState>, to: Option<PublicState>) {
        if let Some(from) = from {
            self.counts[from as usize] = self.counts[from as usize].saturating_sub(1);
        }
        if let Some(to) = to {
            self.counts[to as usize] += 1;
        }
    }

    /// Returns the state of a flow that was not cancelled. A flow without members is open.
    ///
    /// This counts every unsuccessful member as a failure of the flow. [`Graph::state`](super::Graph::state) corrects
    /// that for members whose results nobody needs, such as the loser of a race.
    pub fn public_flow_state(&self) -> PublicFlowState {
        let blocked = self.of(PublicState::Suspended)
            + self.of(PublicState::Delayed)
            + self.of(PublicState::RateLimited)
            + self.of(PublicState::WaitingChildren);
        let total = self.total();
        if total > 0 && self.ended() == total {
            return if self.of(PublicState::Completed) < total {
                PublicFlowState::Failed
            } else {
                PublicFlowState::Completed
            };
        }
        if self.of(PublicState::Active) > 0 {
            PublicFlowState::Running
        } else if blocked > 0 {
            PublicFlowState::Blocked
        } else {
            PublicFlowState::Open
        }
    }
}
