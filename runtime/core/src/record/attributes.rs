//! Defines the properties in which kinds of kept records differ.

use super::Execution;
use crate::format::Format;

/// The properties of one kind. The list of kinds sets them.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Attributes {
    /// The first store format that may hold this kind.
    pub since: Format,
    /// Stores can scan it. On Redis that costs an index entry for each record.
    pub listed: bool,
    /// Set if its keys begin with an execution's uuid, so that retention deletes it with that execution.
    ///
    /// The function returns true if an execution may have such records. Other executions are deleted without a scan.
    pub under_execution: Option<fn(&Execution) -> bool>,
    /// Writes bypass the partition's cache. No rule may read it, because a load would miss staged changes.
    pub uncached: bool,
    /// It leaves the partition's cache once it is durable. Rules may read it.
    pub cold: bool,
    /// A new record adds work, which a full store refuses.
    pub grows: bool,
}

/// Starts the attributes of a kind.
pub(super) const fn since(format: u32) -> Attributes {
    let since = Format::new(format);
    Attributes { since, listed: false, under_execution: None, uncached: false, cold: false, grows: false }
}

impl Attributes {
    pub(super) const fn listed(self) -> Self {
        Self { listed: true, ..self }
    }

    /// Also lists it, because retention scans for it.
    pub(super) const fn under_execution(self, may_have: fn(&Execution) -> bool) -> Self {
        Self { under_execution: Some(may_have), ..self.listed() }
    }

    pub(super) const fn uncached(self) -> Self {
        Self { uncached: true, ..self }
    }

    pub(super) const fn cold(self) -> Self {
        Self { cold: true, ..self }
    }

    pub(super) const fn grows(self) -> Self {
        Self { grows: true, ..self }
    }
}
