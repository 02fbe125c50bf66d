//! Writes the rules and the progress of retention to the system partition.
//!
//! These rules are settings that say how long finished executions or events are kept. The retention duty applies them
//! in its sweeps.

use crate::command::Subject;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::partition_rule::PartitionRule;
use crate::error::EngineError;
use crate::ids::LaneId;
use crate::partition::Partition;
use crate::retention::{Keep, KeptFailures, LANE_RULES_MAX, RetentionRules, SweepProgress, check_age};
use std::sync::Arc;

/// One rule and its new limits.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub enum RuleChange {
    /// The rule of the store.
    Executions(Keep),
    /// The rule of a lane; none deletes it.
    Lane(LaneId, Option<Keep>),
    /// The rule of the event log.
    Events(Keep),
}

/// Replaces one rule and returns all.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ChangeRetention {
    /// The format in which the store was made.
    pub born_format: u32,
    /// The change.
    pub change: RuleChange,
    /// The minimum time for which the changed rule keeps failed executions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_failed_ms: Option<u64>,
}

impl ChangeRetention {
    /// Returns the rules after the change.
    pub fn apply(&self, old: &RetentionRules) -> Result<RetentionRules, EngineError> {
        let mut new = old.clone();
        match &self.change {
            RuleChange::Executions(keep) => new.executions = *keep,
            RuleChange::Events(keep) => new.events = *keep,
            RuleChange::Lane(lane, Some(keep)) => _ = new.lanes.insert(lane.clone(), *keep),
            RuleChange::Lane(lane, None) => _ = new.lanes.remove(lane),
        }
        match &self.change {
            RuleChange::Executions(_) => self.keep_failures(&mut new, None)?,
            RuleChange::Lane(lane, _) => self.keep_failures(&mut new, Some(lane.clone()))?,
            RuleChange::Events(_) => {}
        }

        new.classes().chain([&new.events]).try_for_each(Keep::check)?;
        if new.lanes.len() > LANE_RULES_MAX {
            let detail = format!(
                "lane_id: at most {LANE_RULES_MAX} lanes can have their own retention rule; \
                 make another lane inherit the store's rule first"
            );
            return Err(EngineError::invalid_input(detail));
        }

        let is_changed = new.executions != old.executions || new.lanes != old.lanes || new.extensions != old.extensions;
        // The revision covers only the rules for executions, so a change to the event log's rule leaves it alone.
        new.revision += u64::from(is_changed);
        Ok(new)
    }

    /// Sets or clears the minimum retention of failures for a lane, or for the whole store if `lane` is `None`.
    fn keep_failures(&self, rules: &mut RetentionRules, lane: Option<LaneId>) -> Result<(), EngineError> {
        check_age("keep_failed_ms", self.keep_failed_ms)?;
        let mut failures = rules.kept_failures()?;
        failures.0.remove(&lane);
        failures.0.extend(self.keep_failed_ms.map(|ms| (lane, ms)));
        rules.extensions.remove::<KeptFailures>();
        if failures.0.is_empty() { Ok(()) } else { rules.extensions.set(&failures) }
    }
}

impl PartitionRule for ChangeRetention {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, _on: &On<'_>) -> Result<Arc<RetentionRules>, Halt> {
        let stored = view.view.named::<RetentionRules>(&RetentionRules::record_key());
        // The default rules depend on the format in which the store was created.
        let old = stored.map_or_else(|| RetentionRules::initial(self.born_format), Arc::unwrap_or_clone);
        let new = self.apply(&old)?;
        view.view.put_named(new.clone());
        Ok(Arc::new(new))
    }
}

/// Stores the progress of the sweep.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SaveSweep(pub SweepProgress);

impl PartitionRule for SaveSweep {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, _on: &On<'_>) -> Result<(), Halt> {
        view.view.put_named(self.0.clone());
        Ok(())
    }
}
