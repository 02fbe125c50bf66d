//! `trim_log`: removes the oldest entries of a partition's event log.
//!
//! Retention sends this command. The record `LogStart` stores how far the log has been trimmed, so that a reader
//! can tell that it has missed entries.
//!
//! Its `removed_through` is the id of the last removed entry, and `removed_until` is the latest time of any.

use crate::command::Subject;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::partition_rule::PartitionRule;
use crate::log::LogStart;
use crate::partition::Partition;
use crate::record::RecordKey;

/// Arguments of `trim_log`. The outcome is false if the log already starts there or later.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct TrimLog {
    /// The partition.
    pub partition: Partition,
    /// The new start, which names a stored entry.
    pub start: LogStart,
}

impl PartitionRule for TrimLog {
    fn subject(&self) -> Subject {
        Subject::Partition(self.partition)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![LogStart::only_key()]
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<bool, Halt> {
        let mut start = self.start;
        if let Some(old) = view.view.named::<LogStart>(&LogStart::only_key()) {
            if old.removed_through >= start.removed_through {
                return Ok(false);
            }
            start.removed_until = start.removed_until.max(old.removed_until);
        }
        view.view.put_named(start);
        view.view.trim_log(start.removed_through);
        Ok(true)
    }
}
