//! `set_lane_shares`: turns fair scheduling between a lane's keys on or off, and sets their weights.
//!
//! In a fair lane, the executions of different keys, such as tenants, take turns, so that one key's backlog cannot
//! starve the others. A key's weight sets its share of those turns.
//!
//! The settings are part of the [`LaneOrder`], the versioned record of a lane's requested settings, which
//! `lanes.rs` distributes to every partition.

use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject, text};
use crate::error::EngineError;
use crate::ids::{ExecutionId, LaneId};
use crate::partition::Partition;
use crate::record::{Fairness, LaneOrder, OwesRounds, RecordKey};
use std::collections::BTreeMap;
use std::sync::Arc;

const WEIGHT_MAX: u32 = 100;

/// The most keys of a lane with a weight above 1.
const KEYS_MAX: usize = 1000;

/// Changes a lane's fairness settings, and returns the resulting [`LaneOrder`].
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct OrderShares {
    /// The lane.
    pub lane_id: LaneId,
    /// True turns fair scheduling off, false turns it on, and `None` leaves it unchanged.
    pub off: Option<bool>,
    /// The weights to change.
    pub weights: BTreeMap<String, u32>,
}

impl OrderShares {
    fn change(&self, mut fairness: Fairness) -> Result<Fairness, EngineError> {
        fairness.is_off = self.off.unwrap_or(fairness.is_off);
        for (key, &weight) in &self.weights {
            text::name("weights", key)?;
            if !(1..=WEIGHT_MAX).contains(&weight) {
                return Err(EngineError::invalid_input(format!(
                    "weights: the weight of {key:?} must be from 1 to {WEIGHT_MAX}, but is {weight}"
                )));
            }
            fairness.weights.insert(key.clone(), weight);
        }

        // The default weight of 1 is not stored.
        fairness.weights.retain(|_, weight| *weight > 1);
        let count = fairness.weights.len();
        if count > KEYS_MAX {
            let detail =
                format!("weights: {count} keys would have a weight, but the limit is {KEYS_MAX}; set some back to 1");
            return Err(EngineError::invalid_input(detail));
        }
        Ok(fairness)
    }
}

impl PartitionRule for OrderShares {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Arc<LaneOrder>, Halt> {
        let old = view.view.named::<LaneOrder>(&LaneOrder::key_of(&self.lane_id));
        let mut order = LaneOrder::after(old.as_deref(), &self.lane_id, on.context.now);
        let before = order.extensions.get::<Fairness>()?;
        let fairness = self.change(before.clone().unwrap_or_default())?;
        if let Some(old) = old.filter(|_| before.as_ref() == Some(&fairness)) {
            return Ok(old);
        }

        // Executions that were queued while fairness was off still need a round; see `GiveRound`.
        let owes_rounds = !fairness.is_off && (order.owes_rounds() || before.is_none_or(|before| before.is_off));
        order.extensions.keep(owes_rounds.then_some(&OwesRounds))?;
        order.extensions.set(&fairness)?;
        view.view.put_named(order.clone());
        Ok(Arc::new(order))
    }
}

/// Gives a round, its position in a fair lane, to an execution that became ready while fairness was off.
///
/// The rule only writes the execution again. The partition assigns a round to every ready execution that it writes.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct GiveRound(pub ExecutionId);

impl PartitionRule for GiveRound {
    fn subject(&self) -> Subject {
        Subject::Execution(self.0)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.0.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        let found = view.view.find_execution(self.0);
        if let Some(execution) = found.filter(|found| found.vector().is_eligible() && !found.is_fair()) {
            view.view.put_execution(execution);
        }
        Ok(())
    }
}
