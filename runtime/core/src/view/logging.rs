//! Lets a rule stage entries for its partition's event log, which are committed together with the changes that they
//! report.
//!
//! An event is stored in one of two forms. A [fact](crate::event) is something that happened to an execution, such as
//! the release of its lease. A [notice](crate::log) is any other event.

use super::View;
use crate::event::{Event, EventId, Fact};
use crate::ids::ExecutionId;
use crate::log::{LogEntry, Notice};
use crate::record::{Record, RecordKey};
use crate::time::TimestampMs;
use uuid::Uuid;

impl View<'_> {
    /// Logs a fact. All that a command logs about one execution shares an entry.
    pub fn emit(&mut self, execution_id: ExecutionId, at: TimestampMs, fact: Fact) {
        self.entry(execution_id, at).facts.push(fact);
    }

    /// Logs a notice about an execution that is in memory.
    pub fn notify_of(&mut self, execution_id: ExecutionId, at: TimestampMs, notice: Notice) {
        self.entry(execution_id, at).notices.push(notice);
    }

    /// Logs a notice that is not about an execution, such as one about a lane or a budget. Any partition can log one.
    pub fn notify(&mut self, at: TimestampMs, notice: Notice) {
        // An entry needs an execution id, so use one in a partition that no store has.
        let execution_id = ExecutionId::from_parts(u16::MAX, Uuid::nil());
        let mut entry = LogEntry::from(Event { execution_id, at, facts: Vec::new() });
        entry.notices.push(notice);
        self.set.events.push(entry);
    }

    /// Returns the staged entry about an execution, and adds one if there is none.
    fn entry(&mut self, execution_id: ExecutionId, at: TimestampMs) -> &mut LogEntry {
        let entries = &mut self.set.events;
        let known = entries.iter().rposition(|entry| entry.execution_id == execution_id);
        let index = known.unwrap_or_else(|| {
            entries.push(Event { execution_id, at, facts: Vec::new() }.into());
            entries.len() - 1
        });
        &mut entries[index]
    }

    /// Copies each execution's namespace, lane, kind and tags into its staged entry, so that subscribers can filter by
    /// them.
    pub(crate) fn label_entries(&mut self) {
        for index in 0..self.set.events.len() {
            let id = self.set.events[index].execution_id;
            let key = RecordKey::Execution(id.uuid());
            let record = match self.change_of(&key) {
                Some(at) => self.set.changes[at].new.clone(),
                None => self.source.find(&key).flatten(),
            };
            if let Some(execution) = record.as_ref().and_then(Record::as_execution).filter(|found| found.id == id) {
                self.set.events[index].label(execution);
            }
        }
    }

    /// Stages the removal of all entries up to and including `through`.
    pub(crate) const fn trim_log(&mut self, through: EventId) {
        self.set.trim_log = Some(through);
    }
}
