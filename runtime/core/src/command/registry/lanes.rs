//! `set_lane_state`: changes a lane's state in every partition, and blocks claims in paused or disabled lanes.
//!
//! The system partition stores the requested settings as a versioned [`LaneOrder`] (an instruction, not a sort
//! order). [`ApplyLaneOrder`] copies it to each partition, and [`SettleLaneOrder`] marks it as complete. A partition
//! ignores older versions, so concurrent and retried changes end in the same state everywhere.
//!
//! A draining lane rejects new submits, while workers finish its queue. It still accepts replays and duplicate submits.

use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject, text};
use crate::decision::Rejection;
use crate::error::ContentionKind;
use crate::ids::LaneId;
use crate::log::Notice;
use crate::partition::Partition;
use crate::record::{Execution, Extensions, Lane, LaneOrder, LaneShares, LaneVersion, OwesRounds, Record, RecordKey};
use crate::state::LaneState;
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

#[expect(clippy::derivable_impls, reason = "a macro declares the enum")]
impl Default for LaneState {
    fn default() -> Self {
        Self::Active
    }
}

impl LaneState {
    /// Returns true if workers get the lane's executions.
    pub const fn hands_out(self) -> bool {
        matches!(self, Self::Active | Self::Draining)
    }
}

/// Returns true if an execution of the lane may get a grant or a lease.
pub(crate) fn hands_out(view: &mut View<'_>, lane: &LaneId) -> bool {
    view.lane(lane).is_none_or(|lane| lane.state.hands_out())
}

/// Refuses a grant or a lease in a paused or disabled lane.
pub(crate) fn require_open(view: &mut View<'_>, execution: &Execution) -> Result<(), Rejection> {
    if hands_out(view, &execution.lane_id) { Ok(()) } else { Err(ContentionKind::ExecutionNotEligible.into()) }
}

/// Arguments of `set_lane_state`. Refused with `invalid_input` for a malformed reason.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SetLaneState {
    /// The lane. It need not exist yet.
    pub lane_id: LaneId,
    /// The new state.
    pub state: LaneState,
    /// The reason that readers see, at most 256 bytes on one line.
    pub reason: Option<String>,
}

impl SetLaneState {
    /// Returns arguments without a reason.
    pub const fn new(lane_id: LaneId, state: LaneState) -> Self {
        Self { lane_id, state, reason: None }
    }
}

/// The stored order, and the state before it.
pub type LaneOrdered = (Arc<LaneOrder>, LaneState);

impl PartitionRule for SetLaneState {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<LaneOrdered, Halt> {
        text::optional(text::line, "reason", self.reason.as_deref())?;

        let old = view.view.named::<LaneOrder>(&LaneOrder::key_of(&self.lane_id));
        let old = old.as_deref();
        let order = match old {
            Some(old) if old.state == self.state => {
                LaneOrder { reason: self.reason.clone().or_else(|| old.reason.clone()), ..old.clone() }
            }
            _ => LaneOrder {
                state: self.state,
                reason: self.reason.clone(),
                set_at: on.context.now,
                ..LaneOrder::after(old, &self.lane_id, on.context.now)
            },
        };
        if old != Some(&order) {
            view.view.put_named(order.clone());
        }

        let previous = old.map_or(LaneState::Active, |old| old.state);
        if previous != self.state {
            let lane_id = self.lane_id.clone();
            let state = self.state.to_string();
            let reason = self.reason.clone();
            view.view.notify(on.context.now, Notice::LaneStateChanged { lane_id, state, reason });
        }
        Ok((Arc::new(order), previous))
    }
}

/// Stores an order's state in one partition. The outcome is true if the order was new there.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ApplyLaneOrder {
    /// The partition.
    pub partition: Partition,
    /// The order.
    pub order: Arc<LaneOrder>,
}

impl PartitionRule for ApplyLaneOrder {
    fn subject(&self) -> Subject {
        Subject::Partition(self.partition)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Lane(self.order.lane_id.clone()), LaneVersion::key_of(&self.order.lane_id)]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<bool, Halt> {
        let LaneOrder { ref lane_id, state, version, .. } = *self.order;
        let view = &mut view.view;
        if view.named::<LaneVersion>(&LaneVersion::key_of(lane_id)).is_some_and(|known| known.version >= version) {
            return Ok(false);
        }

        let registered_at = view.lane(lane_id).map_or(on.context.now, |lane| lane.registered_at);
        view.put(Record::Lane(Arc::new(Lane { lane_id: lane_id.clone(), state, registered_at })));
        view.put_named(LaneVersion { lane_id: lane_id.clone(), version });
        if let Some(fairness) = self.order.extensions.get()? {
            let extensions = Extensions::default();
            view.put_named(LaneShares { lane_id: lane_id.clone(), version, fairness, extensions });
        }
        Ok(true)
    }
}

/// Notes that every partition has stored an order. The outcome is false if a later order has replaced it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SettleLaneOrder(pub Arc<LaneOrder>);

impl PartitionRule for SettleLaneOrder {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<bool, Halt> {
        let stored = view.view.named::<LaneOrder>(&LaneOrder::key_of(&self.0.lane_id));
        let Some(order) = stored.filter(|order| order.version == self.0.version) else { return Ok(false) };
        if !order.settled {
            let mut settled = LaneOrder { settled: true, ..(*order).clone() };
            settled.extensions.remove::<OwesRounds>();
            view.view.put_named(settled);
        }
        Ok(true)
    }
}
