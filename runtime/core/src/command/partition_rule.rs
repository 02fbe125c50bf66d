//! Defines `PartitionRule`, the trait of a command that is not limited to one execution.

use super::Subject;
use super::execution_rule::HasOutcome;
use super::flow::{FlowView, Halt, On};
use crate::record::RecordKey;

/// A rule on any records of one partition, whether that holds executions, limits or global records. `HasOutcome`
/// only supplies its `Outcome` type.
///
/// To change an execution's state, call its rule through `member_rule::decide`, so that its flow is updated too.
pub(crate) trait PartitionRule: HasOutcome {
    /// Returns the subject, which determines the partition.
    fn subject(&self) -> Subject;

    /// Returns the records to load before `decide` is first called.
    fn keys(&self) -> Vec<RecordKey> {
        Vec::new()
    }

    /// Stages the changes and returns the outcome. If it reads a record that is not loaded, the result is discarded
    /// and it is called again after the load.
    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Self::Outcome, Halt>;
}
