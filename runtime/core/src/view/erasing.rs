//! Keeps new values out of an execution whose personal data has been [erased](crate::erasure). It checks what every
//! rule has staged, so that no rule can bring such data back.
//!
//! For example, a detached child may finish after its parent was erased, and a replayed upstream passes its result on
//! again.

use super::View;
use crate::error::EngineError;
use crate::record::{Record, RecordKey};

impl View<'_> {
    /// Removes the user's values from the records, events and blobs (payloads and other bytes that are stored beside a
    /// record) that are staged for erased executions.
    pub(crate) fn keep_erased_blank(&mut self) -> Result<(), EngineError> {
        let staged = self.staged().filter_map(|change| change.new.as_ref()?.as_execution());
        let erased: Vec<_> = staged.filter(|execution| execution.is_erased()).map(|execution| execution.id).collect();
        for id in erased {
            // The keys of an execution's steps and stream records begin with its uuid.
            let is_own = |key: &RecordKey| match key {
                RecordKey::Named(key) => key.name.starts_with(id.uuid().as_bytes()),
                _ => false,
            };
            for change in self.set.changes.iter_mut().filter(|change| is_own(&change.key)) {
                change.new = change.new.as_ref().map_or(Ok(None), |record| record.erased(id))?;
            }
            for entry in self.set.events.iter_mut().filter(|entry| entry.execution_id == id) {
                entry.blank();
            }
        }

        // Check the owner of every staged blob, even if this command has not changed that execution.
        for index in 0..self.set.blobs.len() {
            let owner = self.peek(&RecordKey::Execution(self.set.blobs[index].key.execution));
            if owner.as_ref().and_then(Record::as_execution).is_some_and(|owner| owner.is_erased()) {
                self.set.blobs[index].bytes = None;
            }
        }
        Ok(())
    }
}
