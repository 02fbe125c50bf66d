//! Counts accepted work that did not run, such as an inbox entry whose create was refused, so that operators can see
//! it. `losses.rs` sends these losses here.
//!
//! The system partition has one counter per cause and kind, and deletes it a day after the latest loss.

use super::losses::NoteLoss;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::partition::Partition;
use crate::record::{Extensions, Loss, RecordKey, StoredCommand, Timer};

/// The time for which a counter is kept after its latest loss: one day.
const KEPT_MS: u64 = 86_400_000;

impl PartitionRule for NoteLoss {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let key = self.lost.key();
        // Name the timer after the counter. `kept` returns the kind and name under which a record is stored.
        let timer_name = key.kept().map_or_default(|(_, name)| name);

        // Add this loss to the counter, or start a new counter.
        let mut loss = Loss { last: self.lost.clone(), count: 1, extensions: Extensions::default() };
        let old = view.named::<Loss>(&key);
        if let Some(old) = &old {
            // An intent may be delivered more than once. Only a repeat of the latest loss is detected, so the count can
            // be too high.
            if old.last == self.lost {
                return Ok(());
            }
            loss.count += old.count;
            loss.last.at = loss.last.at.max(old.last.at);
        }

        // Move the timer that deletes the counter, if this loss is the latest.
        if old.as_ref().is_none_or(|old| old.last.at < loss.last.at) {
            if let Some(old) = old {
                view.cancel_timer(old.last.at.plus(KEPT_MS), &timer_name);
            }
            let forget = StoredCommand::of(&ForgetLoss { key })?;
            view.set_timer(Timer::new(loss.last.at.plus(KEPT_MS), &timer_name, forget));
        }
        view.put_named(loss);
        Ok(())
    }
}

/// Removes the record of some losses. Its timer holds this command, and each later loss replaces that timer.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ForgetLoss {
    /// The key of the record.
    pub key: RecordKey,
}

impl PartitionRule for ForgetLoss {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        if view.view.named::<Loss>(&self.key).is_some() {
            view.view.set(self.key.clone(), None);
        }
        Ok(())
    }
}
