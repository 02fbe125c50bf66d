//! Defines the trait of a rule that is not bound to one execution.

use super::Subject;
use super::flow::{FlowView, Halt, On};
use super::rule::Yields;
use crate::record::RecordKey;

/// A rule on any records of one partition, of any family.
///
/// To end or move an execution, it runs that execution's rule through `member_step::decide`, so that flows follow.
pub(crate) trait Step: Yields {
    /// Returns the subject, which determines the partition.
    fn subject(&self) -> Subject;

    /// Returns records to load before the first try.
    fn keys(&self) -> Vec<RecordKey> {
        Vec::new()
    }

    /// Decides. A try that reads a record outside memory counts for nothing and is repeated after the load.
    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Self::Outcome, Halt>;
}
