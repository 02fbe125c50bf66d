//! Defines the records of flow work that one commit leaves for later commits.
//!
//! A change of one member (an execution of the flow) can affect all others, but the size of a commit is bounded. So the
//! same commit stores whatever does not fit for later commits to work through. A crash in between thus loses nothing.
//!
//! Most of that work resolves dependencies: it counts a finished member's outcome in the [joins](crate::flow) of those
//! that wait for it. Members are identified by their ordinal, which numbers them in the order in which they were added.

use crate::ids::{ExecutionId, FlowId};
use crate::state::TerminalOutcome;
use crate::time::TimestampMs;

/// One thing that is left to do.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Work {
    /// Resolve the dependencies that leave a member that ended.
    Resolve {
        /// The member.
        upstream: ExecutionId,
        /// The first dependency that is left, in the order of staging.
        next: u32,
        /// The member's outcome. It is stored because the member may be replayed before its end is propagated, and a
        /// replay reopens nothing downstream.
        outcome: TerminalOutcome,
    },
    /// Resolve dependencies of a replayed member whose upstream has ended.
    Recheck {
        /// The member.
        downstream: ExecutionId,
        /// The first dependency that is left, by its slot.
        next: u32,
    },
    /// Start a flow whose last part has arrived: unblock the members without dependencies, and resolve the dependencies
    /// on members that have already finished.
    Release {
        /// The first member that is left, in the order of joining.
        next: u32,
    },
    /// Cancel the upstreams that are still unfinished after a member's join has fired.
    CancelSiblings {
        /// The member.
        downstream: ExecutionId,
    },
    /// Replay members of the flow.
    Replay(Box<Replays>),
}

/// The remaining steps of the replay of a flow.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Replays {
    /// Upstreams before their downstreams.
    pub steps: Vec<ReplayStep>,
    /// The caller, as it named itself.
    pub requested_by: Option<String>,
    /// The caller's reason.
    pub reason: Option<String>,
}

/// The part of one member in the replay of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct ReplayStep {
    /// The member.
    pub execution_id: ExecutionId,
    /// The member's replay count when the replay was planned. `None` if it had not ended, so that only its join is
    /// reset.
    pub replay_count: Option<u32>,
    /// True when it waits for its dependencies anew.
    pub resets_join: bool,
    /// True if an upstream has ended and is not replayed, so its outcome must be counted again after the reset.
    pub rechecks: bool,
}

/// The deferred work of a flow. The last item of the list is done first.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Continuation {
    /// The flow.
    pub flow_id: FlowId,
    /// The items that are left. The list is never empty.
    pub work: Vec<Work>,
}

/// The unfinished upstreams that a member's join still has to cancel, now that it has fired.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct SiblingCancels {
    /// The flow.
    pub flow_id: FlowId,
    /// The member whose join fired.
    pub downstream: ExecutionId,
    /// `sibling_quorum_satisfied` or `sibling_quorum_impossible`.
    pub reason: String,
    /// Upstreams that had not ended when it fired, each once.
    pub members: Vec<ExecutionId>,
}

/// Members that the cancellation of a flow still has to end.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct PendingCancels {
    /// The flow.
    pub flow_id: FlowId,
    /// The ordinals of the members. The set is never empty.
    pub members: Ordinals,
    /// The time from which the engine cancels these members itself, in case the caller's request has not finished the
    /// job.
    pub due_at: TimestampMs,
}

/// A set of ordinals, one bit each.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Ordinals {
    bits: Vec<u8>,
}

impl Ordinals {
    /// Adds an ordinal.
    pub fn insert(&mut self, ordinal: u32) {
        let byte = ordinal as usize / 8;
        if byte >= self.bits.len() {
            self.bits.resize(byte + 1, 0);
        }
        self.bits[byte] |= 1 << (ordinal % 8);
    }

    /// Removes an ordinal, if the set has it.
    pub fn remove(&mut self, ordinal: u32) {
        if let Some(byte) = self.bits.get_mut(ordinal as usize / 8) {
            *byte &= !(1 << (ordinal % 8));
        }
    }

    /// Returns true if the set contains the ordinal.
    pub fn contains(&self, ordinal: u32) -> bool {
        self.bits.get(ordinal as usize / 8).is_some_and(|byte| byte >> (ordinal % 8) & 1 == 1)
    }

    /// Returns true if the set is empty.
    pub fn is_empty(&self) -> bool {
        self.bits.iter().all(|byte| *byte == 0)
    }

    /// Returns the number of ordinals in the set.
    pub fn len(&self) -> u32 {
        self.bits.iter().map(|byte| byte.count_ones()).sum()
    }

    /// Iterates over the ordinals in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        let bits = |(index, byte): (usize, &u8)| {
            let index = index as u32 * 8;
            let byte = *byte;
            (0..8).filter(move |bit| byte >> bit & 1 == 1).map(move |bit| index + bit)
        };
        self.bits.iter().enumerate().flat_map(bits)
    }
}
