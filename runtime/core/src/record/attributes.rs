//! Defines the attributes that tell the stores, the cache and retention how to treat each kind of record that a store
//! holds as opaque bytes. A new kind thus needs only a line in `any.rs`, and no code in any of those.

use super::Execution;

/// The attributes of one kind of record. The table in `any.rs` sets them.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Attributes {
    /// True if stores can scan the records of this kind. On Redis that costs an index entry for each record.
    pub listed: bool,
    /// Set if its keys begin with an execution's uuid, so that retention deletes it with that execution.
    ///
    /// The function returns true if an execution may have such records. Other executions are deleted without a scan.
    pub under_execution: Option<fn(&Execution) -> bool>,
    /// True if writes bypass the partition's cache. No rule may read such a record, because a load would miss staged
    /// changes.
    pub uncached: bool,
    /// True if a record leaves the partition's cache once it is durable. Rules may still read it.
    pub cold: bool,
    /// True if a new record counts as new work, which a full store rejects.
    pub grows: bool,
}

/// The attributes of a kind that is cached, and is read only by its key.
pub(super) const PLAIN: Attributes =
    Attributes { listed: false, under_execution: None, uncached: false, cold: false, grows: false };

impl Attributes {
    pub(super) const fn listed(self) -> Self {
        Self { listed: true, ..self }
    }

    /// Lets retention delete the records with their execution. That also makes the kind listed, because retention scans
    /// for them.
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
